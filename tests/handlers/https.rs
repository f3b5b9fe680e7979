//! The shipped check for HTTPS (`etc/checks/https`) with a real nginx and certificates of its own.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::support::{
    Daemon, Folder, Server, Shell, code, executable, free_addr, run, shells, skip, soon, text, wait_for,
    which,
};
use serde_json::json;

const CHECK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/etc/checks/https");
const PAGE: &str = "https://www.example.com/health";

/// The web servers of one machine; each port has another certificate.
struct Site {
    folder: Folder,
    _nginx: Server,
    good: u16,
    other_name: u16,
    ended: u16,
    own: u16,
    /// Asks for a client certificate.
    asks: u16,
    plain: u16,
}

impl Site {
    /// Returns `None` if a program is missing. The test is then skipped, or fails in CI.
    fn start() -> Option<Site> {
        let nginx = which("nginx");
        if nginx.is_none() || which("openssl").is_none() || which("curl").is_none() {
            skip("nginx, openssl or curl is not installed; scripts/dev/setup does it");
            return None;
        }
        let folder = Folder::public();
        let done = Command::new("sh").args(["-ec", CERTIFICATES]).current_dir(&folder.path).output();
        let done = done.expect("sh starts");
        assert!(done.status.success(), "{}", text(&done));
        let ports: Vec<u16> = (0..6).map(|_| free_addr().port()).collect();
        let home = folder.path.display();
        let mut servers = format!("server {{ listen 127.0.0.1:{}; return 200; }}\n", ports[5]);
        for (port, name) in ports.iter().zip(["good", "other", "ended", "own", "good"]) {
            let asks = if *port == ports[4] { "on" } else { "off" };
            servers += &format!(
                "server {{ listen 127.0.0.1:{port} ssl http2;
                 ssl_client_certificate {home}/ca.pem; ssl_verify_client {asks};
                 ssl_certificate {name}.pem; ssl_certificate_key key.pem;
                 location /health {{ return 200 \"$ssl_server_name $host is well\"; }}
                 location /none {{ return 204; }} location /broken {{ return 502; }} location /cut {{ return 444; }}
                 location /moved {{ return 301 https://example.com/health; }} location /large {{ root {home}; }} }}\n"
            );
        }
        let temporary: String = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|kind| format!("{kind}_temp_path {home}/{kind}; "))
            .concat();
        let config = format!(
            "daemon off; master_process off; pid {home}/pid; error_log {home}/log; events {{ }} http {{ access_log off; {temporary} {servers} }}"
        );
        folder.write("nginx.conf", &config);
        folder.write("large", &"well ".repeat(1_000_000));
        let mut command = Command::new(nginx?);
        command.arg("-c").arg(folder.path.join("nginx.conf")).stdin(Stdio::null()).stderr(Stdio::null());
        let nginx = Server(command.spawn().expect("nginx starts"));
        assert!(soon(|| std::net::TcpStream::connect(("127.0.0.1", ports[5])).is_ok()), "nginx answers");
        let [good, other_name, ended, own, asks, plain] = ports[..] else { unreachable!("there are six") };
        Some(Site { folder, _nginx: nginx, good, other_name, ended, own, asks, plain })
    }

    /// Runs the check as picored does, but trusting the test's CA. Returns the exit code and the output.
    fn check(&self, shell: &Shell, port: u16, words: &[&str]) -> (i32, String) {
        let mut command = self.command(shell);
        command.args(["--port", &port.to_string()]).args(words);
        let output = command.output().expect("the shell starts");
        (code(&output), text(&output))
    }

    fn command(&self, shell: &Shell) -> Command {
        let mut command = shell.command();
        command.arg(CHECK);
        command.env("CURL_CA_BUNDLE", self.folder.path.join("ca.pem"));
        command
    }
}

/// Creates a CA, certificates that it signs for 90 days, and ones that it does not sign.
const CERTIFICATES: &str = "
openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -subj /CN=authority -days 3650
openssl req -newkey rsa:2048 -nodes -keyout key.pem -out request -subj /CN=site
sign() { echo subjectAltName=DNS:$2 >names; openssl x509 -req -in request -CA ca.pem -CAkey ca.key -CAcreateserial -out $1.pem -extfile names -days $3; }
sign good www.example.com 90
sign other other.example.com 90
sign ended www.example.com -1
echo subjectAltName=DNS:www.example.com >names
openssl x509 -req -in request -signkey key.pem -out own.pem -extfile names -days 90";

#[test]
fn the_local_server_is_requested_with_the_name_of_the_site() {
    let Some(site) = Site::start() else { return };
    for shell in shells() {
        let text = ["--body", "www.example.com www.example.com is well", PAGE];
        // 90 days remain only during the second in which the certificate was signed.
        let said =
            ["90", "89"].map(|days| (0, format!("HTTP 200, the certificate expires in {days} days\n")));
        let its = site.check(&shell, site.good, &text);
        assert!(said.contains(&its), "{its:?}");
        // The URL has a port, and the page is longer than the part that the check searches.
        let url = format!("https://www.example.com:{}/large", site.good);
        let output = site.command(&shell).args(["--body", "well", &url]).output().expect("the shell starts");
        assert_eq!(code(&output), 0, "{}", crate::support::text(&output));
    }
}

/// curl writes a line of its log in pieces. This fake one is in the middle of a line when the text is found.
#[test]
fn the_text_is_found_while_curl_is_still_logging() {
    let curl = r#"#!/bin/sh
trap '' PIPE
printf '< HTTP/1.1 200 OK\r\n{ ' >&2
while echo well 2>/dev/null; do :; done
echo '[5 bytes data]' >&2
exit 23
"#;
    let bin = Folder::public();
    executable(&bin.path.join("curl"), curl);
    for shell in shells() {
        let mut command = shell.command();
        command.env("PATH", format!("{}:{}", bin.path.display(), shell.path()));
        let output = command.args([CHECK, "--body", "well", PAGE]).output().expect("the shell starts");
        assert_eq!((code(&output), text(&output)), (0, "HTTP 200\n".into()));
    }
}

#[test]
fn status_and_text_decide_and_a_redirect_says_where_to() {
    let Some(site) = Site::start() else { return };
    for shell in shells() {
        for (words, expected, said) in [
            (&["https://www.example.com/none"][..], 0, "HTTP 204"),
            (&["https://www.example.com/broken"], 2, "HTTP 502"),
            (&["--status", "200 502", "https://www.example.com/broken"], 0, "HTTP 502"),
            (&["--status", "200", "https://www.example.com/none"], 2, "HTTP 204"),
            (&["https://www.example.com/moved"], 2, "HTTP 301, a redirect to https://example.com/health"),
            (&["--body", "is ill", PAGE], 2, "does not contain the text: is ill"),
            (&["https://www.example.com/cut"], 2, "without an answer"),
        ] {
            let (exit, output) = site.check(&shell, site.good, words);
            assert!(exit == expected && output.contains(said), "{words:?}: {exit}: {output}");
        }
    }
}

/// A fake `date` reports a later time.
#[test]
fn a_certificate_that_expires_soon_passes_with_a_warning() {
    let Some(site) = Site::start() else { return };
    for shell in shells() {
        for (days, warns) in [(1, false), (75, false), (83, true), (89, true)] {
            let clock = Folder::public();
            let script = format!("#!/bin/sh\necho $(($(/bin/date +%s) + {days} * 86400))\n");
            executable(&clock.path.join("date"), &script);
            let mut command = site.command(&shell);
            command.env("PATH", format!("{}:{}", clock.path.display(), shell.path()));
            let output = command.args(["--port", &site.good.to_string(), PAGE]).output().expect("the shell");
            let said = text(&output);
            assert_eq!(
                (code(&output), said.starts_with("WARNING: ")),
                (0, warns),
                "after {days} days: {said}"
            );
        }
    }
}

#[test]
fn a_certificate_that_visitors_refuse_fails_and_says_why() {
    let Some(site) = Site::start() else { return };
    for shell in shells() {
        for (port, said) in [
            (site.ended, "certificate has expired"),
            (site.other_name, "www.example.com"),
            (site.own, "--any-certificate"),
        ] {
            let (exit, output) = site.check(&shell, port, &[PAGE]);
            assert!(
                exit == 2 && output.starts_with("certificate: ") && output.contains(said),
                "{exit}: {output}"
            );
            assert_eq!(site.check(&shell, port, &["--any-certificate", PAGE]), (0, "HTTP 200\n".into()));
        }
    }
}

#[test]
fn connection_and_usage_errors_say_what_to_do() {
    let Some(site) = Site::start() else { return };
    for shell in shells() {
        let (exit, said) = site.check(&shell, free_addr().port(), &[PAGE]);
        assert!(exit == 2 && said.contains("nothing answers at 127.0.0.1 port"), "{exit}: {said}");
        let (exit, said) = site.check(&shell, site.plain, &[PAGE]);
        assert!(exit == 2 && said.contains("plain HTTP"), "{exit}: {said}");
        for words in [
            &[][..],
            &["http://www.example.com/"],
            &["www.example.com"],
            &["--adress", "::1", PAGE],
            &["--address", "fra1", PAGE],
            &["--status", "2xx", PAGE],
        ] {
            let output = site.command(&shell).args(words).output().expect("the shell starts");
            assert_eq!(code(&output), 3, "{words:?}: {}", text(&output));
        }
        let none = shell.only(&[]);
        let output =
            site.command(&shell).env("PATH", &none.path).arg(PAGE).output().expect("the shell starts");
        assert!(code(&output) == 3 && text(&output).contains("install curl"), "{}", text(&output));
    }
}

#[test]
fn a_required_client_certificate_is_reported_and_can_be_given() {
    let Some(site) = Site::start() else { return };
    let pem =
        ["good.pem", "key.pem"].map(|name| fs::read_to_string(site.folder.path.join(name)).expect("made"));
    let pem = site.folder.write("client.pem", &pem.concat()).display().to_string();
    for shell in shells() {
        let (exit, said) = site.check(&shell, site.asks, &[PAGE]);
        assert!(
            exit == 2 && said.contains("HTTP 400; the web server asks for a client certificate"),
            "{said}"
        );
        assert_eq!(site.check(&shell, site.asks, &["--cert", &pem, PAGE]).0, 0);
        assert_eq!(site.check(&shell, site.asks, &["--cert", "/does/not/exist", PAGE]).0, 3);
    }
}

/// picored keeps only the first 200 bytes of a message.
#[test]
fn the_advice_for_a_private_ca_fits_the_message_and_helps() {
    let Some(site) = Site::start() else { return };
    let file = |name: &str| site.folder.path.join(name).display().to_string();
    for shell in shells() {
        let check = |port: u16, words: &[&str]| {
            run(shell.command().args([CHECK, "--port", &port.to_string()]).args(words).arg(PAGE))
        };
        for (port, ca) in [(site.good, "ca.pem"), (site.own, "own.pem")] {
            let (exit, said) = check(port, &[]);
            assert!(exit == 2 && said.len() <= 200, "{exit}: {said}");
            assert!(said.contains("--ca FILE") && said.contains("--any-certificate"), "{said}");
            let (exit, said) = check(port, &["--ca", &file(ca)]);
            assert!(exit == 0 && said.contains("expires in"), "{exit}: {said}");
        }
        for port in [site.ended, site.other_name, site.own] {
            assert_eq!(check(port, &["--ca", &file("ca.pem")]).0, 2, "--ca still verifies");
        }
        for wrong in ["absent.pem", "nginx.conf"] {
            let (exit, said) = check(site.good, &["--ca", &file(wrong)]);
            assert!(exit == 3 && said.starts_with("--ca: "), "{exit}: {said}");
        }
    }
}

/// A wrapper notes each call of curl. `CURL_CA_BUNDLE` stands for the bundle that curl has built in.
#[test]
fn the_bundle_is_loaded_only_if_the_hashed_directory_does_not_do() {
    let Some(site) = Site::start() else { return };
    let (home, curl) = (site.folder.path.display(), which("curl").expect("the site needs it"));
    // The first file of each directory is not the one that signed the certificate.
    let script = "mkdir empty others hashed; cp own.pem others/00000000.0; cp own.pem hashed/00000000.0
        cp ca.pem hashed/$(openssl x509 -noout -hash -in ca.pem).0";
    assert_eq!(run(Command::new("sh").args(["-ec", script]).current_dir(&site.folder.path)).0, 0);
    for shell in shells() {
        for (directory, with_capath, expected) in [
            ("hashed", ":", "directory\n"),
            ("hashed", "exit 4", "directory\nbundle\n"),
            ("others", ":", "directory\nbundle\n"),
            ("empty", ":", "bundle\n"),
        ] {
            let bin = Folder::public();
            let calls = bin.path.join("calls");
            let wrapper = format!(
                "#!/bin/sh\nexec 5>>{}\ncase $* in *--cacert*--capath*) echo directory >&5; {with_capath} ;;
                *) echo bundle >&5; export CURL_CA_BUNDLE={home}/ca.pem ;; esac\nexec {} \"$@\"\n",
                calls.display(),
                curl.display()
            );
            executable(&bin.path.join("curl"), &wrapper);
            let mut command = shell.command();
            command.env("PATH", format!("{}:{}", bin.path.display(), shell.path()));
            command.env("SSL_CERT_DIR", site.folder.path.join(directory));
            let (exit, said) = run(command.args([CHECK, "--port", &site.good.to_string(), PAGE]));
            let calls = fs::read_to_string(calls).expect("curl was called");
            assert_eq!((exit, calls.as_str()), (0, expected), "{directory}, {with_capath}: {said}");
        }
    }
}

#[test]
fn a_password_is_in_no_message() {
    for shell in shells() {
        for words in [
            &["http://probe:s3same@www.example.com/"][..],
            &["probe:s3same@www.example.com/"],
            &["https://probe:s3same@www.example.com/", "--body", "OK"],
            &["https://probe:s3same/x@www.example.com/"],
        ] {
            let (exit, said) = run(shell.command().arg(CHECK).args(words));
            assert!(exit == 3 && !said.contains("s3same"), "{words:?}: {exit}: {said}");
        }
    }
}

/// A web server that answers as the path says. It prints its port, and then whether each answer was taken in full.
const ODD_SERVER: &str = r#"
import socket, ssl, sys, time
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("good.pem", "key.pem")
listener = socket.create_server((sys.argv[1], 0), family=socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET)
print(listener.getsockname()[1], flush=True)
OK = b"HTTP/1.1 200 OK\r\n"
def answer(client, path):
    if path == "/hints":
        client.sendall(b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n")
        time.sleep(1.5)
    if path in ("/long", "/short", "/hints"):
        page = b"well" + b"\0" * 300000 + b"late"
        client.sendall(OK + b"Content-Length: %d\r\n\r\n" % (len(page) + (path == "/short")) + page)
        if path != "/short":
            client.recv(1)
        return
    if path == "/huge":
        return client.sendall(OK + b"\r\n" + b"x" * (17 << 20) + b"late")
    client.sendall(OK + b"\r\nwe")
    time.sleep(1.5 if path == "/slow" else 0)
    client.sendall(b"ll")
    if path == "/silent":
        client.recv(1)
    while path in ("/endless", "/drip"):
        client.sendall(b"x" * (16384 if path == "/endless" else 1))
        time.sleep(0.01)
while True:
    try:
        with context.wrap_socket(listener.accept()[0], server_side=True) as client:
            answer(client, client.recv(4096).split()[1].decode())
        print("taken", flush=True)
    except (OSError, IndexError):
        print("broken", flush=True)
"#;

/// Starts [`ODD_SERVER`]. Returns it with its port and its further lines.
fn odd_server(site: &Site, address: &str) -> (Server, u16, impl Iterator<Item = String>) {
    let mut command = Command::new("python3");
    command.args(["-c", ODD_SERVER, address]).current_dir(&site.folder.path).stdout(Stdio::piped());
    let mut server = Server(command.spawn().expect("python3 starts"));
    let mut lines = BufReader::new(server.0.stdout.take().expect("piped")).lines().map_while(Result::ok);
    let port = lines.next().and_then(|line| line.parse().ok()).expect("the server prints its port");
    (server, port, lines)
}

#[test]
fn a_page_is_read_to_its_end_and_fails_if_it_is_cut_short() {
    let Some(site) = Site::start() else { return };
    let (_server, port, mut answers) = odd_server(&site, "127.0.0.1");
    for shell in shells() {
        for (options, path, expected, words) in [
            (&[][..], "long", 0, "HTTP 200"),
            (&["--body", "well"], "long", 0, "HTTP 200"),
            (&["--body", "late"], "long", 0, "HTTP 200"),
            (&["--body", "never"], "long", 2, "does not contain the text"),
            (&["--status", "204"], "long", 2, "HTTP 200"),
            (&[], "short", 2, "the answer is incomplete"),
            (&["--body", "well"], "short", 2, "the answer is incomplete"),
            (&[], "without-length", 0, "HTTP 200"),
            // The second begins only when the status and the text are there.
            (&[], "hints", 0, "HTTP 200"),
            (&["--body", "well"], "slow", 0, "HTTP 200"),
        ] {
            let url = format!("https://www.example.com/{path}");
            let (exit, said) = site.check(&shell, port, &[options, &[&url]].concat());
            assert!(exit == expected && said.contains(words), "{options:?} {path}: {exit}: {said}");
            assert_eq!(answers.next().as_deref(), Some("taken"), "{options:?} {path}");
        }
    }
}

#[test]
fn a_page_past_the_limit_fails_and_names_it() {
    let Some(site) = Site::start() else { return };
    let (_server, port, _answers) = odd_server(&site, "127.0.0.1");
    let (exit, said) = site.check(&shells()[0], port, &["--body", "late", "https://www.example.com/huge"]);
    assert!(exit == 2 && said.contains("not in the first 16 MiB"), "{exit}: {said}");
}

/// Without the limit of one second, curl would give up after a minute, and the check would fail.
#[test]
fn a_page_that_never_ends_passes() {
    let Some(site) = Site::start() else { return };
    let (_server, port, mut answers) = odd_server(&site, "127.0.0.1");
    for shell in shells() {
        for path in ["endless", "drip", "silent"] {
            for options in [&[][..], &["--body", "well"]] {
                let url = format!("https://www.example.com/{path}");
                let (exit, said) = site.check(&shell, port, &[options, &[&url]].concat());
                assert!(exit == 0 && said.lines().count() == 1, "{options:?} {path}: {exit}: {said}");
                assert!(answers.next().is_some(), "the connection is closed");
            }
        }
    }
}

#[test]
fn without_an_address_it_also_tries_the_ipv6_loopback() {
    let Some(site) = Site::start() else { return };
    if std::net::TcpListener::bind("[::1]:0").is_err() {
        return skip("this machine has no ::1");
    }
    let (_server, port, _answers) = odd_server(&site, "::1");
    for shell in shells() {
        assert_eq!(site.check(&shell, port, &[PAGE]).0, 0);
        let (exit, said) = site.check(&shell, port, &["--address", "127.0.0.1", PAGE]);
        assert!(exit == 2 && said.contains("nothing answers at 127.0.0.1"), "{exit}: {said}");
    }
}

/// Goal: a server with an expired certificate is removed, unless it is the last one.
///
/// Method: two nodes use the shipped check and `records-file`. Each in turn switches to the port with the expired
/// certificate.
#[test]
fn expired_certificates_remove_one_server_but_never_the_last() {
    let Some(site) = Site::start() else { return };
    let home = &site.folder.path;
    let records = home.join("records");
    let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("etc");
    let addrs = [free_addr(), free_addr()];
    let mut nodes: Vec<Daemon> = (0..2)
        .map(|n| {
            let port = home.join(format!("port-{n}"));
            fs::write(&port, site.good.to_string()).expect("own folder");
            // Checks run in a clean environment, so a wrapper passes the test's CA.
            let script = format!(
                "#!/bin/sh\nexport CURL_CA_BUNDLE={}/ca.pem\nexec {}/checks/https --port $(cat {}) {PAGE}\n",
                home.display(),
                shipped.display(),
                port.display()
            );
            let check = home.join(format!("check-{n}"));
            executable(&check, &script);
            let app = json!({ "checks": [{ "exec": [check] }], "verify": "off", "interval": "1s", "rise": 1, "fall": 2,
                "grace": "0s", "hold_up": "0s", "all_down": "keep" });
            let handler = json!({ "run": [shipped.join("handlers/records-file")], "debounce": "0s",
                "min_interval": "0s", "env": { "RECORDS_FILE": records } });
            let join: Vec<String> = addrs.iter().map(ToString::to_string).collect();
            Daemon::at(&format!("n{n}"), addrs[n], json!({ "publish": [format!("192.0.2.{}", n + 1)],
                "join": join, "apps": { "web": app }, "handlers": { "file": handler } }))
        })
        .collect();
    nodes.iter_mut().for_each(Daemon::start);
    let becomes = |wanted: &[&str]| {
        wait_for(&format!("{wanted:?} in the records"), Duration::from_mins(1), || {
            let text = fs::read_to_string(&records).unwrap_or_default();
            text.lines().filter(|line| line.starts_with("192.")).collect::<Vec<_>>() == wanted
        });
    };
    let ends =
        |n: usize| fs::write(home.join(format!("port-{n}")), site.ended.to_string()).expect("own file");
    becomes(&["192.0.2.1", "192.0.2.2"]);
    ends(0);
    becomes(&["192.0.2.2"]);
    ends(1);
    wait_for("both to be down, and the last set to be held", Duration::from_mins(1), || {
        nodes.iter().any(|node| node.log().contains("nothing is removed"))
    });
    becomes(&["192.0.2.2"]);
    assert!(nodes[1].log().contains("certificate has expired"), "{}", nodes[1].log());
}
