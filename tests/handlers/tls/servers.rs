//! Real web servers with certificates of a test CA, and an application behind them.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use crate::support::{Folder, Server, free_port, skip, text, wait_for, which};

/// Each file `NAME.pem` has a certificate, its chain and its key.
const CERTIFICATES: &str = "
ec='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
openssl req -x509 $ec -keyout ca.key -out ca.crt -subj /CN=root -days 3650
openssl req $ec -keyout ec.key -out ec.csr -subj /CN=site
openssl req -newkey rsa:2048 -nodes -keyout rsa.key -out rsa.csr -subj /CN=site
issuer() { # NAME SUBJECT
    openssl req $ec -keyout $1.key -out $1.csr -subj \"$2\"
    echo basicConstraints=critical,CA:true >ext
    openssl x509 -req -in $1.csr -CA ca.crt -CAkey ca.key -out $1.crt -extfile ext -days 365
}
issuer r1 /CN=R1
issuer cf '/O=CloudFlare, Inc./OU=CloudFlare Origin SSL Certificate Authority'
issuer impostor /CN=R1
mkdir issued; : >index; echo 01 >serial
printf '[ca]\ndefault_ca=d\n[d]\ndatabase=index\nserial=serial\nnew_certs_dir=issued\nunique_subject=no\n' >ca.cnf
printf 'default_md=sha256\npolicy=p\n[p]\ncommonName=supplied\n' >>ca.cnf
day() { date -u -d \"$1 days 1 hour\" +%Y%m%d%H%M%SZ; }
sign() { # NAME KEY HOST ISSUER FROM TO CHAIN
    echo subjectAltName=DNS:$3 >ext
    openssl ca -batch -notext -config ca.cnf -cert $4.crt -keyfile $4.key -in $2.csr -extfile ext -out $1.crt \
        -startdate $(day $5) -enddate $(day $6)
    cat $1.crt $7 $2.key >$1.pem
}
sign rsa rsa www.example.com r1 -1 89 r1.crt
sign ec ec www.example.com r1 -1 89 r1.crt
sign soon ec www.example.com r1 -85 5 r1.crt
sign expired ec www.example.com r1 -90 -1 r1.crt
sign early ec www.example.com r1 1 90 r1.crt
sign other ec other.example.com r1 -1 89 r1.crt
sign alone ec www.example.com r1 -1 89 ''
sign forged ec www.example.com impostor -1 89 r1.crt
sign origin ec www.example.com cf -1 89 ''
openssl req -x509 -key ec.key -out own.crt -subj /CN=site -addext subjectAltName=DNS:www.example.com -days 90
cat own.crt ec.key >own.pem";

/// The name, the certificate and the TLS version of each port. `asks` requires a client certificate.
const PORTS: [(&str, &str, &str); 13] = [
    ("rsa 1.2", "rsa", "1.2"),
    ("rsa 1.3", "rsa", "1.3"),
    ("ec 1.2", "ec", "1.2"),
    ("ec 1.3", "ec", "1.3"),
    ("asks", "ec", "1.3"),
    ("soon", "soon", "1.3"),
    ("expired", "expired", "1.2"),
    ("early", "early", "1.3"),
    ("other", "other", "1.3"),
    ("alone", "alone", "1.3"),
    ("forged", "forged", "1.3"),
    ("origin", "origin", "1.3"),
    ("own", "own", "1.3"),
];

/// Returns `None` if a program is missing. The test is then skipped, or fails in CI.
pub fn certificates(server: &str) -> Option<Folder> {
    if which(server).is_none() || which("openssl").is_none() {
        skip(&format!("{server} or openssl is not installed; scripts/dev/setup does it"));
        return None;
    }
    let folder = Folder::public();
    shell(&folder, CERTIFICATES);
    Some(folder)
}

pub fn shell(folder: &Folder, script: &str) {
    let done =
        Command::new("sh").args(["-ec", script]).current_dir(&folder.path).output().expect("sh starts");
    assert!(done.status.success(), "{script}\n{}", text(&done));
}

/// A web server in front of an [`App`].
pub struct Site {
    pub ports: BTreeMap<&'static str, u16>,
    _server: Server,
    pub folder: Folder,
}

impl Site {
    pub fn start(kind: &str) -> Option<Self> {
        let (folder, app) = (certificates(kind)?, App::start());
        let ports: BTreeMap<_, _> = PORTS.iter().map(|(name, ..)| (*name, free_port())).collect();
        let (home, backend) = (folder.path.display(), format!("127.0.0.1:{}", app.port));
        let listener = |(name, cert, version): (&str, &str, &str)| {
            let (port, pem, ca) = (ports[name], format!("{home}/{cert}.pem"), format!("{home}/ca.crt"));
            let asks = |setting: String| if name == "asks" { setting } else { String::new() };
            match kind {
                "nginx" => format!(
                    "server {{ listen 127.0.0.1:{port} ssl http2; ssl_protocols TLSv{version}; ssl_certificate {pem};
                     ssl_certificate_key {pem}; {} location / {{ proxy_pass http://{backend}; proxy_buffering off;
                     proxy_set_header Host $ssl_server_name; }} }}\n",
                    asks(format!("ssl_client_certificate {ca}; ssl_verify_client on; ssl_verify_depth 2;"))
                ),
                "caddy" => format!(
                    ":{port} {{\nbind 127.0.0.1\ntls {pem} {pem} {{\nprotocols tls{version} tls{version}\n{}}}\n\
                     reverse_proxy {backend} {{\nflush_interval -1\n}}\n}}\n",
                    asks(format!("client_auth {{\nmode require_and_verify\ntrusted_ca_cert_file {ca}\n}}\n"))
                ),
                _ => format!(
                    "listen p{port}\n bind 127.0.0.1:{port} ssl crt {pem} alpn h2,http/1.1 ssl-min-ver TLSv{version} \
                     ssl-max-ver TLSv{version} {}\n server app {backend}\n",
                    asks(format!("ca-file {ca} verify required"))
                ),
            }
        };
        let server = serve(kind, &folder, &PORTS.map(listener).concat());
        let listens = |port: &u16| TcpStream::connect(("127.0.0.1", *port)).is_ok();
        wait_for(kind, Duration::from_secs(30), || ports.values().all(listens));
        Some(Self { ports, _server: server, folder })
    }
}

/// Starts the web server with these sites.
pub fn serve(kind: &str, folder: &Folder, sites: &str) -> Server {
    let home = folder.path.display();
    let temporary =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|it| format!("{it}_temp_path {home};"));
    let (config, args): (_, &[&str]) = match kind {
        "nginx" => (
            format!(
                "daemon off; master_process off; pid {home}/pid; error_log stderr; events {{ }}
                 http {{ access_log off; {} {sites} }}",
                temporary.concat()
            ),
            &["-e", "stderr", "-c"],
        ),
        "caddy" => (
            format!("{{\nadmin off\nauto_https off\nocsp_stapling off\n}}\n{sites}"),
            &["run", "--adapter", "caddyfile", "--config"],
        ),
        _ => (
            format!(
                "global\n maxconn 50\ndefaults\n mode http\n timeout connect 9s\n timeout client 30s\n timeout server 30s\n{sites}"
            ),
            &["-db", "-f"],
        ),
    };
    folder.write("config", &config);
    let mut command = Command::new(which(kind).expect("it was looked for"));
    command.args(args).arg(folder.path.join("config")).env_clear().env("HOME", &folder.path);
    let log = std::fs::File::create(folder.path.join("log")).expect("own folder");
    Server(command.stdin(Stdio::null()).stderr(log).spawn().expect("it starts"))
}

/// A plain HTTP server. The path says how it answers.
pub struct App {
    pub port: u16,
    /// How many answers to `/pieces` were written in full, and how many failed.
    pub written: Arc<[AtomicUsize; 2]>,
}

impl App {
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let app = Self { port: listener.local_addr().expect("an address").port(), written: Arc::default() };
        let written = app.written.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let written = written.clone();
                thread::spawn(move || answer(stream, &written));
            }
        });
        app
    }
}

fn answer(mut stream: TcpStream, written: &[AtomicUsize; 2]) -> std::io::Result<()> {
    let lines = BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let request = lines.collect::<Vec<_>>().join("\n");
    let mut head =
        |status: &str, more: &str| write!(stream, "HTTP/1.1 {status}\r\nConnection: close\r\n{more}\r\n");
    let slowly = |mut stream: TcpStream, pieces: usize| {
        (0..pieces).try_for_each(|_| {
            thread::sleep(Duration::from_millis(10));
            stream.write_all(&[b'x'; 5_000])
        })
    };
    match request.split(' ').nth(1).unwrap_or_default() {
        "/health" => head("200 OK", "").and_then(|()| stream.write_all(request.as_bytes())),
        "/moved" => head("301 Moved", "Location: https://example.com/\r\nContent-Length: 0\r\n"),
        "/broken" => head("502 Bad Gateway", "Content-Length: 0\r\n"),
        "/cut" => head("200 OK", "Content-Length: 900000\r\n").and_then(|()| slowly(stream, 9)),
        "/endless" => head("200 OK", "").and_then(|()| slowly(stream, usize::MAX)),
        "/pieces" => {
            let result = head("200 OK", "Content-Length: 20000\r\n").and_then(|()| slowly(stream, 4));
            written[usize::from(result.is_err())].fetch_add(1, Ordering::SeqCst);
            result
        }
        "/silent" => std::io::copy(&mut stream, &mut std::io::sink()).map(drop),
        _ => head("400 Bad Request", ""),
    }
}
