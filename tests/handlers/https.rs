//! The shipped check for HTTPS (`etc/checks/https`) with a real nginx and certificates of its own.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::support::{
    Daemon, Folder, Server, Shell, code, executable, free_addr, shells, skip, soon, text, wait_for, which,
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
                "server {{ listen 127.0.0.1:{port} ssl; ssl_client_certificate {home}/ca.pem; ssl_verify_client {asks}; ssl_certificate {name}.pem; ssl_certificate_key key.pem;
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
        // The URL has a port, and the page is longer than the part that the check reads.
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
                "grace": "0s", "hold_up": "0s" });
            let handler = json!({ "run": [shipped.join("handlers/records-file")], "debounce": "0s",
                "min_interval": "0s", "env": { "RECORDS_FILE": records } });
            let join: Vec<String> = addrs.iter().map(ToString::to_string).collect();
            Daemon::at(&format!("n{n}"), addrs[n], json!({ "publish": [format!("192.0.2.{}", n + 1)],
                "join": join, "apps": { "web": app }, "handlers": { "file": handler } }))
        })
        .collect();
    nodes.iter_mut().for_each(Daemon::start);
    let becomes = |wanted: &[&str]| {
        wait_for(&format!("{wanted:?} in the records"), Duration::from_secs(60), || {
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
    wait_for("both to be down, and the last set to be held", Duration::from_secs(60), || {
        nodes.iter().any(|node| node.log().contains("nothing is removed"))
    });
    becomes(&["192.0.2.2"]);
    assert!(nodes[1].log().contains("certificate has expired"), "{}", nodes[1].log());
}
