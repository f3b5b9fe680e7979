//! `init --output` over a file that exists.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::mpsc;
use std::thread;

use serde_json::{Value, json};

use crate::support::{self, Folder};

const PROGRAM: &str = env!("CARGO_BIN_EXE_picored");
const SITE: &str = "www.a.test --dns nsupdate --dns-server 192.0.2.53 --mail me@a.test";
const BEFORE: &str = "--nodes fra1=192.0.2.1,par1=192.0.2.2";
const AFTER: &str = "--nodes par1=192.0.2.2+2001:db8::2,osa1=2001:db8::3 -o file";

fn init(program: impl AsRef<Path>, folder: &Folder, words: &str) -> Output {
    let mut command = Command::new(program.as_ref());
    command.current_dir(&folder.path).arg("init").args(words.split_whitespace()).output().expect("it starts")
}

fn read(folder: &Folder) -> Value {
    serde_json::from_str(&folder.read("file")).expect("JSON")
}

#[test]
fn an_unedited_file_of_this_or_the_last_version_takes_other_servers() {
    for program in [Some(PROGRAM.into()), support::released()].iter().flatten() {
        for site in [SITE, "http://www.a.co.uk/up --dns gandi", ""] {
            let folder = Folder::new();
            let printed = init(program, &folder, &format!("{site} {BEFORE}")).stdout;
            folder.write("file", &String::from_utf8_lossy(&printed));
            let old = read(&folder);

            let output = init(PROGRAM, &folder, &format!("{site} {AFTER}"));
            let new = read(&folder);
            assert!(
                new["keys"] == old["keys"] && new["nodes"]["osa1"].is_object(),
                "{program:?}: {output:?}"
            );
        }
    }
}

#[test]
fn each_edit_is_listed_and_the_file_stays() {
    for (path, value) in [
        ("sites.blog", json!("blog.a.test")),
        ("sites.a-test", json!("www.a.test shop.a.test")),
        ("// why", json!("secret")),
        ("nodes.par1.ssh", json!("secret@par1")),
        ("nodes.nyc1", json!({ "publish": ["192.0.2.9"] })),
        ("apps.{site}.min_up", json!(2)),
        ("handlers.chat", json!({ "run": ["/secret"] })),
        ("handlers.mail.group", json!("1m")),
        ("handlers.dns-{site}.env.DNS_TYPES", json!("AAAA")),
        ("safety.witness", json!(["tcp://192.0.2.53:53"])),
    ] {
        let folder = Folder::new();
        init(PROGRAM, &folder, &format!("{SITE} --each {BEFORE} -o file"));
        let mut edited = read(&folder);
        *path.split('.').fold(&mut edited, |part, key| &mut part[key]) = value;
        folder.write("file", &edited.to_string());

        let output = init(PROGRAM, &folder, &format!("{SITE} --each {BEFORE},osa1=192.0.2.3 -o file"));
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(said.contains(path) && said.lines().count() == 3 && !said.contains("secret"), "{said}");
        assert_eq!((output.status.code(), read(&folder)), (Some(64), edited));
    }
}

#[test]
fn a_site_keeps_its_name_when_others_come() {
    let folder = Folder::new();
    init(PROGRAM, &folder, &format!("{SITE} {BEFORE} -o file"));
    init(PROGRAM, &folder, &format!("b.test {SITE} --each {BEFORE} -o file"));
    init(PROGRAM, &folder, &format!("{SITE} a.test c.test b.test --each {BEFORE} -o file"));

    let sites = json!({ "web": "www.a.test a.test", "b-test": "b.test", "c-test": "c.test" });
    assert_eq!(read(&folder)["sites"], sites);
}

#[test]
fn a_keys_file_is_kept_and_is_no_edit() {
    let folder = Folder::new();
    init(PROGRAM, &folder, &format!("{SITE} {BEFORE} -o file"));
    let mut edited = read(&folder);
    edited.as_object_mut().expect("an object").remove("keys");
    edited["keys_file"] = json!("/etc/picored/gossip.keys");
    folder.write("file", &edited.to_string());

    let output = init(PROGRAM, &folder, &format!("b.test --dns gandi {AFTER}"));
    let new = read(&folder);
    assert!(
        output.status.success() && new["keys_file"] == edited["keys_file"] && new["keys"].is_null(),
        "{output:?}"
    );
}

#[test]
fn a_chats_url_goes_only_into_a_private_file_that_keeps_its_edits() {
    let folder = Folder::new();
    let words = format!("{SITE} {AFTER} --chat https://hooks.slack.com/services/hush");
    let output = init(PROGRAM, &folder, &words);
    assert!(!format!("{output:?}{}", read(&folder)).contains("hush"));
    assert_eq!(read(&folder)["handlers"]["chat"]["env"]["WEBHOOK_TEMPLATE"], "slack");
    assert_eq!(folder.read("chat.env"), "WEBHOOK_URL=https://hooks.slack.com/services/hush\n");
    assert_eq!(folder.file("chat.env").metadata().expect("it is there").mode() & 0o777, 0o600);

    let edited = folder.read("chat.env") + "WEBHOOK_TOKEN=mine\n";
    folder.write("chat.env", &edited);
    assert!(init(PROGRAM, &folder, &words).status.success());
    assert_eq!(folder.read("chat.env"), edited);
}

#[test]
fn ntfy_is_recognized_under_any_name_and_the_question_has_no_secret() {
    for (answer, template) in [(r#"{"healthy":true}"#, "ntfy"), (r#"{"status":"ok"}"#, "json"), ("", "json")]
    {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let server = listener.local_addr().expect("an address");
        let (sender, requests) = mpsc::channel();
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let _ = sender.send(Vec::from_iter(lines.take_while(|line| !line.is_empty())).join("\n"));
                let _ = write!(stream, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{answer}", answer.len());
            }
        });

        let folder = Folder::new();
        let output =
            init(PROGRAM, &folder, &format!("{SITE} {AFTER} --chat http://me:hush@{server}/hush?auth=hush"));
        assert_eq!(read(&folder)["handlers"]["chat"]["env"]["WEBHOOK_TEMPLATE"], template, "{output:?}");
        assert_eq!(format!("{output:?}").contains("WEBHOOK_TEMPLATE"), template == "json", "{output:?}");

        let [request] = &Vec::from_iter(requests.try_iter())[..] else { panic!("not one request") };
        assert!(request.starts_with("GET /v1/health "), "{request}");
        assert!(!request.contains("hush") && !request.contains("Authorization"), "{request}");
    }
}

#[test]
fn a_forgotten_primary_does_not_make_the_standby_writable() {
    let folder = Folder::new();
    for (primary, succeeds) in
        [("--primary fra1", true), ("", false), ("--primary nyc1", false), ("--primary par1", true)]
    {
        let output = init(PROGRAM, &folder, &format!("{SITE} {BEFORE} {primary} -o file"));
        assert_eq!(output.status.success(), succeeds, "{output:?}");
        assert_eq!(read(&folder)["apps"]["web"]["standby"], "read-only");
    }
}
