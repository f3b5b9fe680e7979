//! The examples of handlers and checks in `etc/docs/` work as printed.
//!
//! A real picored runs each DNS example against a real BIND, Knot or PowerDNS that is configured from the
//! page, or against the mock of the cloud APIs. Only addresses, paths, secrets and the zone's name are
//! replaced.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::support::{Folder, Server, bind, code, executable, free_port, soon, text, which, within};
use picored::config::Config;
use serde_json::{Value, json};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const DNS: &str = include_str!("../../etc/docs/dns.md");
const HANDLERS: &str = include_str!("../../etc/docs/handlers.md");
const IPV6: &str = include_str!("../../etc/docs/ipv6.md");
const OTHERS: [&str; 3] = [
    include_str!("../../etc/docs/alerts.md"),
    include_str!("../../etc/docs/checks.md"),
    include_str!("../../etc/docs/refuse.md"),
];
const SECRET: &str = "cGljb3JlZCB0ZXN0IGtleSBvZiAzMiBieXRlcyE9PT0=";
const PUBLISHED: &str = "203.0.113.10";
/// The zone before picored's first run.
const ZONE: &str = "$ORIGIN example.test.\n$TTL 3600\n@ SOA ns hostmaster 1 3600 600 86400 60\n@ NS ns\n\
                    ns A 127.0.0.1\nwww A 192.0.2.99\nwww AAAA 2001:db8::99\nwww TXT \"kept\"\n";

#[test]
fn every_json_example_is_valid_configuration() {
    for page in [DNS, HANDLERS].into_iter().chain(OTHERS) {
        assert!(!blocks(page, "json").is_empty());
        for section in page.split("\n## ") {
            for example in blocks(section, "json") {
                let apps = json!({"web": {"checks": [{"tcp": "127.0.0.1:80"}]}});
                let base = json!({"keys": [SECRET], "publish": [PUBLISHED], "apps": apps});
                let mut env_file = |path: &str| {
                    let name = path.trim_start_matches("/etc/picored/");
                    assert!(page.contains(&format!("`{name}`")), "the text does not mention {name}");
                    Ok(String::new())
                };
                let parsed = Config::parse(&merge(base, example).to_string(), "fra1", Ok(()), &mut env_file);
                assert!(parsed.is_ok(), "{example}: {:#?}", parsed.err());
            }
        }
    }
}

#[test]
fn the_other_examples_use_scripts_and_settings_that_exist() {
    let examples = [HANDLERS].into_iter().chain(OTHERS).flat_map(|page| blocks(page, "json"));
    for example in examples.flat_map(|example| example.split("\"/etc/picored/").skip(1)) {
        let mut strings = example.split('"');
        let path = strings.next().expect("a path");
        if path.ends_with(".env") || path.ends_with("my-dns") {
            continue;
        }
        let script = fs::read_to_string(format!("{ROOT}/etc/{path}")).expect(path);
        for setting in strings.filter(|word| word.contains('_') && *word == word.to_uppercase()) {
            let is_read = ["-", ":-"].iter().any(|rest| script.contains(&format!("${{{setting}{rest}")));
            assert!(is_read, "{path} does not read {setting}");
        }
    }
}

#[test]
fn init_writes_the_lines_that_the_page_on_ipv6_shows() {
    let (commands, excerpts) = (blocks(IPV6, "sh"), blocks(IPV6, "text"));
    assert_eq!((commands.len(), excerpts.len()), (2, 2));

    for (command, excerpt) in commands.into_iter().zip(excerpts) {
        let arguments = command.split_whitespace().skip(1);
        let written = succeeds(Command::new(env!("CARGO_BIN_EXE_picored")).args(arguments));
        for shown in excerpt.lines() {
            assert!(written.lines().any(|line| line.trim() == shown), "{shown} is not in {written}");
        }
    }
}

#[test]
fn the_bind_example_and_the_manual_dry_run_work() {
    if !installed(&["named", "dig", "nsupdate"]) {
        return;
    }
    let example = Example::of_provider("nsupdate", "BIND and Knot", SECRET);
    let port = example.port;
    let _named = example.serve(&mut bind::command(
        &example.dir,
        ([127, 0, 0, 1], port).into(),
        &example.block("conf"),
    ));
    example.replaces_the_records(port, &[("DNS_SERVER", "127.0.0.1".into()), ("DNS_PORT", port.to_string())]);

    let before = records(port);
    let by_hand = example.localize(blocks(section(DNS, "How picored knows that it works"), "sh")[0]);
    let mut shell = Command::new("sh");
    shell.args(["-c", &by_hand]).env("DNS_PORT", port.to_string());
    let output = succeeds(shell.env("PICORED_DNS_PROGRAM", crate::support::picored_dns()));
    assert!(output.ends_with("www.example.test: would add A 198.51.100.7\n"), "{output}");
    let shown = example.localize(blocks(section(DNS, "How picored knows that it works"), "text")[0]);
    assert!(output.ends_with(&shown), "{output}");
    assert_eq!(records(port), before);
}

#[test]
fn the_knot_example_works() {
    if !installed(&["knotd", "dig", "nsupdate"]) {
        return;
    }
    let example = Example::of_provider("nsupdate", "BIND and Knot", SECRET);
    let (dir, port) = (example.dir.path.display(), example.port);
    let options =
        format!("server:\n  rundir: {dir}\n  listen: 127.0.0.1@{port}\ndatabase:\n  storage: {dir}\n");
    let config = example.dir.write("knot.conf", &(options + &example.block("yaml")));
    let _knotd = example.serve(program("knotd").arg("-c").arg(config));
    example.replaces_the_records(port, &[("DNS_SERVER", "127.0.0.1".into()), ("DNS_PORT", port.to_string())]);
}

#[test]
fn the_powerdns_example_works() {
    if !installed(&["pdns_server", "pdnsutil", "sqlite3", "dig", "curl"]) {
        return;
    }
    let Ok(schema) = fs::File::open("/usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql") else {
        return crate::support::skip(
            "PowerDNS's sqlite3 backend is not installed; scripts/dev/setup installs it",
        );
    };
    let example = Example::of_provider("powerdns", "PowerDNS", SECRET);
    let (dir, port) = (example.dir.path.display(), free_port());
    let options = format!(
        "launch=gsqlite3\ngsqlite3-database={dir}/db\nsocket-dir={dir}\nsecurity-poll-suffix=\n\
         local-address=127.0.0.1\nlocal-port={port}\n"
    );
    example.dir.write("pdns.conf", &(options + &example.block("conf")));
    let (config, zone) = (format!("--config-dir={dir}"), format!("{dir}/example.test"));
    succeeds(program("sqlite3").arg(format!("{dir}/db")).stdin(schema));
    succeeds(program("pdnsutil").args([&config, "load-zone", "example.test", &zone]));
    let _pdns = example.serve(program("pdns_server").arg(config));
    let url = example.section.split_whitespace().find(|word| word.starts_with("http://")).expect("a URL");
    example.replaces_the_records(port, &[("POWERDNS_URL", example.localize(url))]);
}

#[test]
fn the_cloudflare_example_works() {
    let old = json!({"name": "www.example.test", "type": "AAAA", "content": "2001:db8::99"});
    cloud_example_works("Cloudflare", "client/v4", &old);
}

#[test]
fn the_hetzner_example_works() {
    let records = json!([{"value": "2001:db8::99", "comment": ""}]);
    cloud_example_works(
        "Hetzner",
        "v1",
        &json!({"name": "www", "type": "AAAA", "ttl": 60, "records": records, "protection": {"change": false}}),
    );
}

#[test]
fn the_desec_digitalocean_and_gandi_examples_work() {
    let old = json!({"name": "www", "type": "AAAA", "ttl": 3600, "values": ["2001:db8::99"]});
    std::thread::scope(|scope| {
        let old = &old;
        for (heading, api_path) in [("deSEC", "api/v1"), ("DigitalOcean", "v2"), ("Gandi", "v5/livedns")] {
            scope.spawn(move || cloud_example_works(heading, api_path, old));
        }
    });
}

fn cloud_example_works(heading: &str, api_path: &str, old_record: &Value) {
    if !installed(&["python3", "curl"]) {
        return;
    }
    let cloud = heading.to_lowercase();
    let example = Example::of_provider(&cloud, "Common settings", &format!("{cloud}-token-of-the-tests"));
    example.dir.write("seed.json", &json!({&cloud: [old_record]}).to_string());
    example.dir.write("plan.json", "{}");
    let (script, port) = (format!("{ROOT}/tests/handlers/api/clouds.py"), example.port.to_string());
    let _api = example.serve(program("python3").args(["-B", &script, &port]).arg(&example.dir.path));

    let url = format!("http://127.0.0.1:{port}/{api_path}");
    let node = example.start(&[(&format!("{}_URL", heading.to_uppercase()), url)]);
    node.reports("www.example.test: added A 203.0.113.10, removed AAAA 2001:db8::99");
    let state: Value = serde_json::from_str(&example.read("state.json")).unwrap();
    assert_eq!(state["published"][format!("{cloud} www.example.test")], json!(["A 203.0.113.10"]));
    node.dry_run_notices_a_wrong_secret();
}

#[test]
fn the_own_handler_example_works_and_the_manual_lists_its_variables() {
    if !installed(&["curl"]) {
        return;
    }
    let own = section(HANDLERS, "Your own handler");
    let example = Example::new(own, blocks(own, "json")[0].into(), own, SECRET);
    let script = example.dir.path.join("handlers/my-dns");
    executable(&script, &example.block("sh"));
    let stored = imaginary_api(example.port);
    let node = example.start(&[]);
    node.reports("published 203.0.113.10");
    assert_eq!(*stored.lock().unwrap(), PUBLISHED);
    assert_eq!(node.dry_run()["output"].as_str().map(str::trim), Some("unchanged"));

    *stored.lock().unwrap() = "192.0.2.99".into();
    let dry_run = node.dry_run();
    assert_eq!(dry_run["output"].as_str().map(str::trim), Some("would publish 203.0.113.10"));
    let empty = Command::new(script).env("PICORED_UP_ADDRS", "").output().unwrap();
    assert!(code(&empty) == 1 && text(&empty).contains("refusing"), "{}", text(&empty));
    assert_eq!(*stored.lock().unwrap(), "192.0.2.99");

    let shown = dry_run.to_string();
    let variables: Vec<_> = shown.split(['"', '=']).filter(|word| word.starts_with("PICORED_")).collect();
    assert!(!variables.is_empty(), "{shown}");
    for variable in variables {
        assert!(
            include_str!("../../etc/man/picored.json.5").contains(&format!("\\fB{variable}\\fR")),
            "{variable} is not documented"
        );
    }
    node.dry_run_notices_a_wrong_secret();
}

/// Starts the API that the section "Your own handler" assumes, and returns the addresses that it stores.
fn imaginary_api(port: u16) -> Arc<Mutex<String>> {
    let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let stored = Arc::new(Mutex::new(String::new()));
    let shared = Arc::clone(&stored);
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = BufReader::new(stream.unwrap());
            let lines = stream.by_ref().lines().map(Result::unwrap);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
            let body = std::io::read_to_string(stream.by_ref().take(length.unwrap_or(0))).unwrap();
            let status = if head.contains(&format!("Authorization: Bearer {SECRET}")) { 200 } else { 401 };
            let mut stored = shared.lock().unwrap();
            if status == 200 && head[0].starts_with("PUT ") {
                *stored = body;
            }
            stream.get_mut().write_all(format!("HTTP/1.0 {status} -\r\n\r\n{stored}").as_bytes()).unwrap();
        }
    });
    stored
}

/// One section of a page, with a directory that stands for `/etc/picored` and a port for the provider.
struct Example {
    section: &'static str,
    json: String,
    env_line: &'static str,
    secret: String,
    dir: Folder,
    port: u16,
}

impl Example {
    /// The handler in dns.md, changed to this provider, with its line for `dns.env` from the table.
    fn of_provider(provider: &str, heading: &str, secret: &str) -> Example {
        let row = DNS.lines().find(|line| line.starts_with(&format!("| `{provider}` |"))).expect(provider);
        Self::new(section(DNS, heading), blocks(DNS, "json")[0].replace("cloudflare", provider), row, secret)
    }

    /// `about_secret` has the line for `dns.env`, as code.
    fn new(section: &'static str, json: String, about_secret: &'static str, secret: &str) -> Example {
        let env_line = about_secret.split('`').find(|code| code.ends_with("SECRET")).expect("a secret");
        let example = Example {
            section,
            json,
            env_line,
            secret: secret.into(),
            dir: Folder::public(),
            port: free_port(),
        };
        succeeds(
            Command::new("cp").arg("-r").arg(Path::new(ROOT).join("etc/handlers")).arg(&example.dir.path),
        );
        example.dir.write("example.test", ZONE);
        let env_file = example.dir.write("dns.env", &example.localize(env_line));
        fs::set_permissions(env_file, fs::Permissions::from_mode(0o600)).unwrap();
        example
    }

    fn block(&self, language: &str) -> String {
        self.localize(blocks(self.section, language)[0])
    }

    fn localize(&self, block: &str) -> String {
        let dir = self.dir.path.to_str().unwrap();
        block
            .replace("8081", &self.port.to_string())
            .replace("https://dns.example.net", &format!("http://127.0.0.1:{}", self.port))
            .replace("192.0.2.53", "127.0.0.1")
            .replace("10.0.0.53", "127.0.0.1")
            .replace("10.0.0.0", "127.0.0.0")
            .replace("example.com", "example.test")
            .replace("SECRET", &self.secret)
            .replace("/etc/picored", dir)
            .replace("/var/lib/bind", dir)
            .replace("/var/lib/knot", dir)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.dir.path.join(name)).unwrap()
    }

    fn spawn(&self, command: &mut Command, log: &str) -> Server {
        let log = fs::File::create(self.dir.path.join(log)).unwrap();
        Server(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn().unwrap())
    }

    /// Starts the provider and waits until it listens.
    fn serve(&self, command: &mut Command) -> Server {
        let server = self.spawn(command, "provider.log");
        assert!(
            soon(|| TcpStream::connect(("127.0.0.1", self.port)).is_ok()),
            "{}",
            self.read("provider.log")
        );
        server
    }

    /// Starts picored with the section's JSON. `local` has the settings that point the handler to our
    /// provider.
    fn start(&self, local: &[(&str, String)]) -> Node<'_> {
        let web = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = web.local_addr().unwrap().to_string();
        let base = json!({
            "node": "fra1", "bind": format!("127.0.0.1:{}", free_port()), "publish": [PUBLISHED],
            "state": self.dir.path.join("picored.state"), "control": self.dir.path.join("socket"),
            "apps": {"web": {"checks": [{"tcp": address}], "rise": 1}},
        });
        let mut config = merge(base, &self.localize(&self.json));
        for (name, value) in local {
            config["handlers"]["dns"]["env"][name] = json!(value);
        }
        self.dir.write("picored.json", &config.to_string());
        succeeds(&mut self.picored(&["check-config"]));
        Node { example: self, _daemon: self.spawn(&mut self.picored(&["run"]), "picored.log"), _web: web }
    }

    fn picored(&self, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_picored"));
        command.args(args).arg("-c").arg(self.dir.path.join("picored.json"));
        command
    }

    /// Checks what the page says about existing records: A is replaced, AAAA is deleted, and TXT stays.
    fn replaces_the_records(&self, dns_port: u16, local: &[(&str, String)]) {
        let before = ["3600 IN A 192.0.2.99", "3600 IN AAAA 2001:db8::99", "3600 IN TXT \"kept\""];
        assert!(soon(|| records(dns_port) == before), "{}", self.read("provider.log"));
        let node = self.start(local);
        node.reports("added A 203.0.113.10, removed A 192.0.2.99, removed AAAA 2001:db8::99");
        assert_eq!(records(dns_port), ["60 IN A 203.0.113.10", "3600 IN TXT \"kept\""]);
        node.dry_run_notices_a_wrong_secret();
    }
}

/// A running picored whose app is up.
struct Node<'a> {
    example: &'a Example,
    _daemon: Server,
    _web: TcpListener,
}

impl Node<'_> {
    /// Waits until the handler's last line is in the log.
    fn reports(&self, last_line: &str) {
        let log = || self.example.read("picored.log");
        assert!(within(Duration::from_secs(90), || log().contains(last_line)), "{}", log());
    }

    fn test_handler(&self) -> Output {
        self.example.picored(&["test-handler", "dns", "--json"]).output().unwrap()
    }

    fn dry_run(&self) -> Value {
        let output = self.test_handler();
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output)))
    }

    fn dry_run_notices_a_wrong_secret(&self) {
        let right = self.example.localize(self.example.env_line);
        let wrong = right.replace(&self.example.secret, "d3Jvbmcgd3Jvbmcgd3Jvbmc=");
        for (env_file, succeeded) in [(wrong, false), (right, true)] {
            self.example.dir.write("dns.env", &env_file);
            let result = self.dry_run();
            assert_eq!(result["succeeded"], succeeded, "{result}");
        }
    }
}

fn section(page: &'static str, heading: &str) -> &'static str {
    page.split("\n## ").find(|section| section.lines().next() == Some(heading)).expect(heading)
}

/// The contents of the code blocks in one language.
fn blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let fenced = page.split("```").skip(1).step_by(2);
    fenced.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

fn merge(mut base: Value, example: &str) -> Value {
    base.as_object_mut().unwrap().append(&mut serde_json::from_str(example).expect(example));
    base
}

/// The A, AAAA and TXT records of www.example.test, without the name.
fn records(port: u16) -> Vec<String> {
    let mut dig = program("dig");
    dig.args(["-r", "@127.0.0.1", "-p", &port.to_string(), "+norecurse", "+noall", "+answer"]);
    dig.args(["A", "AAAA", "TXT"].into_iter().flat_map(|kind| ["www.example.test", kind]));
    let answer = text(&dig.output().unwrap());
    answer.lines().map(|line| line.split_whitespace().skip(1).collect::<Vec<_>>().join(" ")).collect()
}

fn installed(programs: &[&str]) -> bool {
    let missing = programs.iter().find(|name| which(name).is_none());
    missing
        .inspect(|name| {
            crate::support::skip(&format!("{name} is not installed; scripts/dev/setup installs it"))
        })
        .is_none()
}

fn program(name: &str) -> Command {
    Command::new(which(name).expect(name))
}

#[track_caller]
fn succeeds(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", text(&output));
    text(&output)
}
