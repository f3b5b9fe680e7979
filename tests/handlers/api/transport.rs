//! Tests TLS, the settings for certificates, and proxies.

use std::fs;
use std::net::TcpStream;
use std::process::Command;

use serde_json::json;

use super::clouds::{CLOUDFLARE, Mock, set, with};
use super::stage::Run;
use crate::support::{Folder, Server, Shell, free_port, run, skip, soon, which};

/// A CA with a certificate for the API, and a self-signed one as `openssl req -x509` makes it.
pub const CERTIFICATES: &str = "new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
    mkdir roots && $new -keyout ca.key -out roots/ca.pem -subj /CN=authority &&
    $new -keyout api.key -out api.crt -subj /CN=api -CA roots/ca.pem -CAkey ca.key \
        -addext subjectAltName=DNS:localhost,DNS:api.invalid -addext basicConstraints=CA:FALSE &&
    $new -keyout own.key -out own.crt -subj /CN=localhost &&
    cat api.crt api.key >api.pem && cat own.crt own.key >own.pem";

struct Stage<'a> {
    mock: &'a Mock,
    shell: &'a Shell,
    folder: Folder,
    /// A PATH without curl.
    tools: Folder,
}

pub struct Front {
    pub port: u16,
    _server: Server,
}

impl Front {
    /// See `front.py`. It is tried again, because another process may take the port first.
    pub fn start(folder: &Folder, upstream: u16, log: &str, certificate: Option<&str>) -> Self {
        let start = |_| {
            let port = free_port();
            let mut command = Command::new("python3");
            command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/handlers/api/front.py"));
            command.args([port.to_string(), upstream.to_string()]).arg(folder.file(log));
            command.args(certificate.map(|name| folder.file(name)));
            let mut server = Server(command.spawn().expect("python3 starts"));

            let is_up = || TcpStream::connect(("127.0.0.1", port)).is_ok();
            soon(|| is_up() || server.0.try_wait().is_ok_and(|end| end.is_some()));
            is_up().then_some(Self { port, _server: server })
        };
        (0..3).find_map(start).expect("the front starts")
    }
}

impl Stage<'_> {
    fn path(&self, name: &str) -> String {
        self.folder.file(name).display().to_string()
    }

    fn log(&self, name: &str) -> String {
        fs::read_to_string(self.folder.file(name)).unwrap_or_default()
    }

    fn front(&self, upstream: u16, log: &str, certificate: Option<&str>) -> Front {
        Front::start(&self.folder, upstream, log, certificate)
    }

    fn run(&self, host: &str, front: &Front) -> Run {
        let url = format!("https://{host}:{}/client/v4", front.port);
        let run = self.mock.run(self.shell, "192.0.2.1").env("CLOUDFLARE_URL", &url);
        run.env("PATH", &self.tools.path.display().to_string())
    }
}

fn with_stage(test: impl Fn(&Stage<'_>) + Sync) {
    if which("openssl").is_none() {
        return skip("openssl is not installed; scripts/dev/setup does it");
    }
    with(&[CLOUDFLARE], &json!({}), |mock, shell| {
        let folder = Folder::public();
        let (exit, said) = run(Command::new("sh").args(["-c", CERTIFICATES]).current_dir(&folder.path));
        assert_eq!(exit, 0, "{said}");
        test(&Stage { mock, shell, folder, tools: shell.only(&[]) });
    });
}

#[test]
fn a_run_needs_no_curl_and_trusts_what_the_variables_name() {
    with_stage(|stage| {
        let api = stage.front(stage.mock.port, "tls", Some("api.pem"));
        let run = || stage.run("localhost", &api);
        run().env("SSL_CERT_FILE", &stage.path("own.crt")).ends_with(1).says("not trusted");
        run().env("CURL_CA_BUNDLE", "/gone").ends_with(78).says("CURL_CA_BUNDLE");
        stage.run("127.0.0.1", &api).env("CURL_CA_BUNDLE", &stage.path("roots/ca.pem")).ends_with(1);
        assert_eq!(stage.mock.log().len(), 0);

        run().env("CURL_CA_BUNDLE", &stage.path("roots/ca.pem")).ends_with(0).says("added A 192.0.2.1");
        let (connections, requests) = (stage.log("tls").lines().count(), stage.mock.log().len());
        assert!(connections < requests, "{connections} connections for {requests} requests");

        run().env("SSL_CERT_FILE", &stage.path("roots/ca.pem")).ends_with(0);
        let from_windows = format!("\u{feff}{}", stage.folder.read("roots/ca.pem").replace('\n', "\r\n"));
        stage.folder.write("windows.pem", &from_windows);
        run().env("CURL_CA_BUNDLE", &stage.path("windows.pem")).ends_with(0);
        run().env("SSL_CERT_DIR", &stage.path("roots")).ends_with(0);
    });
}

#[test]
fn a_self_signed_certificate_is_trusted_only_if_it_is_named() {
    with_stage(|stage| {
        let api = stage.front(stage.mock.port, "tls", Some("own.pem"));
        let run = |trusted: &str| stage.run("localhost", &api).env("CURL_CA_BUNDLE", &stage.path(trusted));
        run("roots/ca.pem").ends_with(1).says("it is self-signed; name it in CURL_CA_BUNDLE");
        let by_address = stage.run("127.0.0.1", &api).env("CURL_CA_BUNDLE", &stage.path("own.crt"));
        by_address.ends_with(1).says("issue it with one for 127.0.0.1");
        assert_eq!(stage.mock.log().len(), 0);

        run("own.crt").ends_with(0);
        assert_eq!(stage.mock.published(), set(&["A 192.0.2.1"]));
        run("own.crt").env("CLOUDFLARE_API_TOKEN", "a\"wrong\\token").ends_with(1).says("HTTP 403");
    });
}

#[test]
fn an_expired_certificate_is_refused_although_it_is_named() {
    with_stage(|stage| {
        let expire =
            "openssl x509 -in own.crt -key own.key -days -1 -out old.crt && cat old.crt own.key >old.pem";
        let (exit, said) = run(Command::new("sh").args(["-c", expire]).current_dir(&stage.folder.path));
        assert_eq!(exit, 0, "{said}");

        let api = stage.front(stage.mock.port, "tls", Some("old.pem"));
        stage
            .run("localhost", &api)
            .env("CURL_CA_BUNDLE", &stage.path("old.crt"))
            .ends_with(1)
            .says("it expired on");
    });
}

#[test]
fn a_proxy_gets_its_password_and_resolves_the_name() {
    with_stage(|stage| {
        let api = stage.front(stage.mock.port, "tls", Some("api.pem"));
        let proxy = stage.front(api.port, "proxy", None);
        let run = |host: &str, port: u16| {
            let run = stage.run(host, &api).env("CURL_CA_BUNDLE", &stage.path("roots/ca.pem"));
            run.env("https_proxy", &format!("http://me:p%40ss@127.0.0.1:{port}"))
        };

        run("localhost", proxy.port).env("no_proxy", "localhost").ends_with(0);
        assert_eq!(stage.log("proxy"), "");

        run("api.invalid", proxy.port).ends_with(0).says("unchanged");
        let log = stage.log("proxy");
        assert!(log.starts_with("CONNECT api.invalid:") && log.contains("Basic bWU6cEBzcw=="), "{log}");
        run("api.invalid", 1).ends_with(75).keeps_quiet_about("p%40ss").keeps_quiet_about("p@ss");
    });
}
