//! The HTTPS check against real nginx, Caddy and HAProxy.

mod daemons;
mod forms;
mod redirects;
mod servers;

use std::cell::RefCell;
use std::io::Write;
use std::net::TcpListener;
use std::process::{Command, Stdio};

use picored::check::attempt::{Exit, Outcome, Target};
use picored::check::https::{self, Trusted};
use picored::config::Config;
use serde_json::{Value, json};

use crate::support::free_port;
use servers::Site;

/// Makes the check with these settings as the daemon would. Returns the reply without its newline.
fn reply(settings: &Value) -> String {
    // All checks of a test share what is trusted, as those of a daemon do.
    TRUSTED.with_borrow_mut(|trusted| reply_with(settings, trusted))
}

thread_local!(static TRUSTED: RefCell<Trusted> = RefCell::default());

fn reply_with(settings: &Value, trusted: &mut Trusted) -> String {
    let text = json!({ "insecure": true, "apps": { "web": { "checks": [settings] } } }).to_string();
    let config = Config::parse(&text, "fra1", Ok(()), &mut |_| Err("no file".into())).expect("a valid file");
    let check = &config.agent.apps[0].check.checks[0];
    let Target::Http(target) = &check.target else { panic!("{text}") };
    let mut program = Command::new(env!("CARGO_BIN_EXE_picored"));
    program.args(["__exec", "--", https::PROGRAM]);
    let mut child = program.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it was built");
    let request =
        https::request(target, target.tls.as_ref().expect("an https check"), check.timeout, trusted);
    child.stdin.take().expect("a pipe").write_all(&request).expect("it reads its input");
    let output = child.wait_with_output().expect("it was started");
    let outcome: Outcome =
        https::outcome(&Exit::Code(output.status.code().expect("no signal")), &output.stdout);
    assert!(!outcome.text().ends_with('…'), "the advice is cut off: {outcome:?}");
    trusted.note(&output.stdout);
    https::reply(&outcome, None).trim_end().into()
}

impl Site {
    /// `more` adds settings, and removes those that are null.
    #[track_caller]
    fn expect(&self, port: &str, path: &str, more: Value, begins: &str) {
        let mut settings = json!({
            "https": format!("https://ann:p%40ss@www.example.com{path}"),
            "address": format!("localhost:{}", self.ports[port]),
            "ca_file": self.folder.file("ca.crt"),
        });
        let all = settings.as_object_mut().expect("an object");
        all.extend(more.as_object().expect("an object").clone());
        all.retain(|_, value| !value.is_null());
        let said = reply(&settings);
        assert!(said.starts_with(begins), "{port} {settings}:\n{said}\n{}", self.folder.read("config"));
    }
}

const GOOD: &str = "pass http 200, the certificate expires in 89 days";

fn checks_with(kind: &str) {
    let Some(site) = Site::start(kind) else { return };
    let file = |name: &str| site.folder.file(name);
    for port in ["rsa 1.2", "rsa 1.3", "ec 1.2", "ec 1.3"] {
        site.expect(port, "/health", json!({ "body_contains": "ost: www.example.com\n" }), GOOD);
    }
    for (port, begins) in [
        ("soon", "pass WARNING: the certificate expires in 5 days; check its renewal. http 200"),
        ("expired", "fail certificate: it expired on 20"),
        ("early", "fail certificate: it is not valid before 20"),
        ("other", "fail certificate: it is for other.example.com, not for www.example.com"),
        (
            "alone",
            "fail certificate: its issuer \"R1\" is not in \"ca_file\"; or must the server send the whole",
        ),
        ("forged", "fail certificate: its chain is not valid"),
        ("own", "fail certificate: it is self-signed; name it in \"ca_file\""),
    ] {
        site.expect(port, "/health", json!({}), begins);
        site.expect(port, "/health", json!({ "ca_file": null, "any_certificate": true }), "pass http 200");
    }
    for (port, ca_file, begins) in [
        (
            "alone",
            None,
            "fail certificate: its issuer \"R1\" is unknown; the server must send the whole chain",
        ),
        ("origin", None, "fail certificate: only Cloudflare trusts an origin certificate"),
        ("origin", Some("cf.crt"), GOOD),
        ("origin", Some("origin.crt"), GOOD),
        ("own", Some("own.crt"), "pass http 200"),
        ("expired", Some("expired.crt"), "fail certificate: it expired"),
        ("other", Some("other.crt"), "fail certificate: it is for other"),
        ("ec 1.3", Some("none.crt"), "untried \"ca_file\" /"),
        ("ec 1.3", Some("ec.key"), "untried \"ca_file\" /"),
    ] {
        site.expect(port, "/health", json!({ "ca_file": ca_file.map(file) }), begins);
    }
    for (path, more, begins) in [
        ("/health", json!({ "body_contains": "Basic YW5uOnBAc3M=" }), GOOD),
        ("/health", json!({ "body_equals": "ok" }), "wrong http 200, body is not \"ok\""),
        ("/broken", json!({}), "server-error http 502"),
        ("/broken", json!({ "status": [502] }), "pass http 502"),
        ("/moved", json!({}), "wrong http 301, a redirect to https://example.com/;"),
        ("/cut", json!({}), "wrong http 200, body ended early"),
        ("/endless", json!({}), GOOD),
        ("/silent", json!({ "timeout": "2s" }), "fail no answer within 2s"),
    ] {
        site.expect("ec 1.3", path, more, begins);
    }
    site.expect("asks", "/health", json!({ "client_cert": file("ec.pem") }), GOOD);
    site.expect("asks", "/health", json!({ "client_cert": file("ec.crt") }), "untried \"client_cert\" /");
    let address = format!("127.0.0.1:{}", site.ports["asks"]);
    let said = reply(
        &json!({ "https": "https://www.example.com/health", "address": address, "ca_file": file("ca.crt") }),
    );
    assert!(said.ends_with("the server asks for a client certificate: set \"client_cert\""), "{said}");
}

#[test]
fn nginx_is_judged_as_a_visitor_would() {
    checks_with("nginx");
}

#[test]
fn caddy_is_judged_as_a_visitor_would() {
    checks_with("caddy");
}

#[test]
fn haproxy_is_judged_as_a_visitor_would() {
    checks_with("haproxy");
}

#[test]
fn a_chain_is_verified_once_and_again_when_the_trust_store_changes() {
    let Some(site) = Site::start("nginx") else { return };
    for _ in 0..2 {
        site.expect("ec 1.3", "/health", json!({}), GOOD);
        assert_eq!(TRUSTED.with_borrow(|trusted| trusted.0.len()), 1);
    }
    site.expect(
        "ec 1.3",
        "/",
        json!({ "https": "https://a.example.com/" }),
        "fail certificate: it is for www",
    );
    site.folder.write("ca.crt", &site.folder.read("own.crt"));
    site.expect("ec 1.3", "/health", json!({}), "fail certificate: its issuer \"root\" is not in");
}

#[test]
fn a_port_that_is_closed_stalls_or_speaks_no_tls_is_named() {
    let port = free_port();
    let url = format!("https://www.example.com:{port}/");
    let check = || reply(&json!({ "https": url, "any_certificate": true, "timeout": "2s" }));
    // This comes first: a closed listener lives on in a child that another test is forking.
    assert_eq!(check(), format!("fail connection refused at localhost:{port}\nclosed 1"));
    let listener = TcpListener::bind(("::1", port)).expect("a free port");
    // The kernel accepts the connection, and nobody reads from it.
    assert_eq!(check(), "fail no TLS handshake within 2s");
    drop(listener.accept());
    let plain = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("the check connects");
        stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").expect("it reads");
        stream
    });
    assert_eq!(check(), "fail this port does not speak TLS; is it the port for plain HTTP?");
    drop(plain.join());
}
