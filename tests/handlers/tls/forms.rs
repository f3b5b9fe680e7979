//! Certificates and their files in the forms that people have. Each works, or the reply names cause and remedy.

use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};

use super::servers::{certificates, serve, shell};
use super::{TRUSTED, reply};
use crate::support::{Folder, Server, free_port, wait_for};

const PASS: &str = "pass http 200";

/// Shell functions that print a certificate. `leaf` and `version1` add the key.
const FUNCTIONS: &str = r#"
san=subjectAltName=DNS:www.example.com
curve() { openssl ecparam -genkey -name $1 -out new.key; }
leaf() { # KEY EXTENSIONS [CA] [OPTION]
    printf '%s\n' $2 >ext
    openssl req -new -key $1.key -subj /CN=leaf | openssl x509 -req -CA ${3:-ca}.crt -CAkey ${3:-ca}.key $4 -extfile ext
    cat $1.key
}
version1() { # KEY. From 3.2 on, OpenSSL has to be asked for version 1.
    openssl req -x509v1 -config /dev/null -key $1.key -subj /CN=leaf -CA ca.crt -CAkey ca.key -out v1.crt ||
        openssl x509 -req -in $1.csr -CA ca.crt -CAkey ca.key -out v1.crt
    openssl x509 -in v1.crt -text | grep 'Version: 1 ' >&2
    cat v1.crt $1.key
}
root() { # FROM TO
    echo basicConstraints=critical,CA:true >ext
    openssl req -new -key ca.key -subj /CN=root -out ca.csr
    openssl ca -batch -notext -config ca.cnf -selfsign -keyfile ca.key -in ca.csr -extfile ext \
        -startdate $(date -u -d $1 +%Y%m%d%H%M%SZ) -enddate $(date -u -d $2 +%Y%m%d%H%M%SZ)
}
bom() { printf '\357\273\277'; cat $1; }
"#;

struct Nginx {
    port: u16,
    _server: Server,
    folder: Folder,
}

impl Nginx {
    fn start(settings: &str) -> Option<Self> {
        let (folder, port) = (certificates("nginx")?, free_port());
        // A certificate whose name has a variable is read for each connection.
        let site = format!(
            "map $host $pem {{ default pem; }}
             server {{ listen 127.0.0.1:{port} ssl; ssl_protocols TLSv1.3; ssl_ciphers DEFAULT:@SECLEVEL=0;
             ssl_certificate ec.$pem; ssl_certificate_key ec.$pem; {settings} return 200; }}"
        );
        let server = serve("nginx", &folder, &site);
        wait_for("nginx", Duration::from_secs(30), || TcpStream::connect(("127.0.0.1", port)).is_ok());
        Some(Self { port, _server: server, folder })
    }

    /// Replaces the file with what the script prints.
    fn make(&self, name: &str, script: &str) {
        shell(&self.folder, &format!("{FUNCTIONS}\n({script}) >made; mv made {name}"));
    }

    fn check(&self, mut settings: Value) -> String {
        settings["https"] = format!("https://www.example.com:{}/", self.port).into();
        settings["address"] = "127.0.0.1".into();
        reply(&settings)
    }

    /// For each row, makes the file `name` and looks for the text in the reply.
    fn expect(&self, name: &str, settings: &Value, rows: &[(&str, &str)]) {
        for (script, text) in rows {
            self.make(name, script);
            let said = self.check(settings.clone());
            assert!(said.contains(text), "{script}:\n{said}");
        }
    }
}

#[test]
fn the_cheapest_key_exchange_that_the_server_allows_is_used() {
    for (allowed, used) in
        [("auto", "X25519"), ("prime256v1:secp384r1", "prime256v1"), ("secp384r1", "secp384r1")]
    {
        let settings = format!("ssl_ecdh_curve {allowed}; return 200 $ssl_curve;");
        let Some(nginx) = Nginx::start(&settings) else { return };

        let said = nginx.check(json!({ "any_certificate": true, "body_contains": used }));
        assert!(said.starts_with(PASS), "{allowed}: {said}");
    }
}

#[test]
fn the_cheapest_cipher_that_the_server_allows_is_used() {
    for (allowed, used) in [
        ("TLS_AES_256_GCM_SHA384:TLS_AES_128_GCM_SHA256", "AES_128"),
        ("TLS_AES_256_GCM_SHA384", "AES_256"),
        ("TLS_CHACHA20_POLY1305_SHA256", "CHACHA20"),
    ] {
        let settings = format!("ssl_conf_command Ciphersuites {allowed}; return 200 $ssl_cipher;");
        let Some(nginx) = Nginx::start(&settings) else { return };

        let said = nginx.check(json!({ "any_certificate": true, "body_contains": used }));
        assert!(said.starts_with(PASS), "{allowed}: {said}");
    }
}

#[test]
fn a_client_certificate_works_or_is_explained() {
    let asks = "ssl_client_certificate ca.crt; ssl_verify_client on; ssl_verify_depth 2;";
    let Some(nginx) = Nginx::start(asks) else { return };
    // The advice must fit beside a long path.
    let name = "long".repeat(50);
    let rows = [
        ("version1 rsa", PASS),
        ("version1 ec", PASS),
        ("bom ec.crt; bom r1.crt; bom ec.key", PASS),
        ("cat ec.key r1.crt ec.crt", PASS),
        ("cat rsa.crt r1.crt; openssl pkey -in rsa.key -traditional", PASS),
        ("curve secp384r1; leaf new $san", PASS),
        ("openssl genpkey -algorithm ed25519 -out new.key; leaf new $san", PASS),
        ("openssl x509 -in ec.crt -outform DER; openssl pkey -in ec.key -outform DER; cat r1.crt", PASS),
        ("openssl pkcs12 -export -in ec.pem -passout pass: | tee p12", "`openssl pkcs12 -nodes -in FILE`"),
        ("openssl pkcs12 -nodes -in p12 -passin pass:", PASS),
        ("cat ec.crt; openssl pkey -in ec.key -aes128 -passout pass:word", "has a passphrase"),
        ("cat ec.crt; openssl ec -in ec.key -aes128 -passout pass:word", "has a passphrase"),
        ("cat ec.crt cf.key", "its key does not match the certificate"),
        ("cat v1.crt cf.key", "its key does not match the certificate"),
        ("curve secp521r1; leaf new $san", "such as P-521; use P-256"),
        ("openssl x509 -in ec.crt -outform DER", "has no private key"),
        ("cat ec.key", "has no certificate"),
        ("cat ec.csr ec.key", "has a signing request"),
        ("sed 3d ec.pem", "damaged"),
        ("cat ec.crt; sed 3d ec.key", "damaged"),
    ];
    let settings = json!({ "ca_file": nginx.folder.file("ca.crt"), "client_cert": nginx.folder.file(&name) });
    nginx.expect(&name, &settings, &rows);
}

#[test]
fn a_ca_file_works_or_is_explained() {
    let Some(nginx) = Nginx::start("") else { return };
    let rows = [
        ("bom own.crt; bom ca.crt", PASS),
        (r"sed 's/$/\r/' ca.crt | iconv -t UTF-16", PASS),
        (r"printf '# Z\374rich\n'; sed 's/^/  /' ca.crt", PASS),
        (r"cat own.crt ca.crt | tr -d '\n'", PASS),
        ("openssl x509 -in ca.crt -text", PASS),
        ("openssl x509 -in ca.crt -outform DER", PASS),
        ("echo 0: Certificate; cat ca.crt", PASS),
        ("head -n 3 own.crt; cat ca.crt", PASS),
        ("cat own.crt; head -n 3 ca.crt", "which has a PEM block that is damaged"),
        ("cat own.crt; sed '1s/^/# /' ca.crt", "fail certificate: its issuer \"root\" is not in"),
        ("openssl x509 -in ca.crt -addreject serverAuth", "has a TRUSTED CERTIFICATE"),
        ("openssl crl2pkcs7 -nocrl -certfile ca.crt", "`openssl pkcs7 -print_certs -in FILE`"),
        ("openssl crl2pkcs7 -nocrl -certfile ca.crt -outform DER | tee p7", "-print_certs -inform DER"),
        ("openssl pkcs7 -print_certs -inform DER -in p7", PASS),
        ("true", "has no certificate"),
        ("cat ca.crt; head -c 4194304 /dev/zero", "is larger than 4 MiB"),
        ("root -2days -1day", "fail certificate: its CA in \"ca_file\" expired on 20"),
        ("root 1day 2days", "fail certificate: its CA in \"ca_file\" is not valid before 20"),
        ("root -2days -1day; cat ca.crt", PASS),
        ("rm made; mkfifo made", "is not a regular file"),
    ];
    nginx.expect("roots", &json!({ "ca_file": nginx.folder.file("roots") }), &rows);
}

#[test]
fn a_servers_certificate_works_or_is_explained() {
    let Some(nginx) = Nginx::start("") else { return };
    nginx
        .make("big.crt", "curve secp521r1; mv new.key big.key; openssl req -x509 -key big.key -subj /CN=big");
    nginx.make("roots", "cat ca.crt own.crt big.crt");
    for row in [
        ("cat own.pem", PASS),
        ("openssl req -x509 -key rsa.key -subj /CN=site -addext $san; cat rsa.key", "it is self-signed"),
        ("cat ca.crt ca.key", "it has no name as subjectAltName"),
        ("leaf ec \"$san basicConstraints=CA:true\"", "it is a CA's certificate"),
        ("leaf ec \"$san extendedKeyUsage=clientAuth\"", "it is not for servers"),
        ("leaf ec \"$san 1.2.3=critical,DER:0500\"", "`openssl verify` tells why"),
        ("leaf ec subjectAltName=IP:192.0.2.1,email:a@example.com", "it is for 192.0.2.1, not for www"),
        ("version1 ec", "X.509 version 1"),
        ("leaf big $san", "a server with a P-521 key"),
        ("leaf ec $san big", "unsupported signature, such as P-521"),
        ("leaf ec $san ca -sha512", "ECDSA with SHA-512"),
        ("openssl genrsa -out new.key 1024; leaf new $san", "RSA from 2048 bits"),
    ] {
        nginx.expect("ec.pem", &json!({ "ca_file": nginx.folder.file("roots") }), &[row]);
        assert_eq!(nginx.check(json!({ "any_certificate": true })), PASS, "{row:?}");
    }
}

#[test]
fn a_remembered_chain_stops_passing_when_its_root_expires() {
    let Some(nginx) = Nginx::start("") else { return };
    let check = || nginx.check(json!({ "ca_file": nginx.folder.file("roots") }));
    // On a busy machine, a root may expire before its first check.
    wait_for("a pass", Duration::from_mins(1), || {
        nginx.make("roots", "root -1day 2seconds");
        check().starts_with(PASS)
    });
    wait_for("the root's expiry", Duration::from_secs(30), || {
        check().starts_with("fail certificate: its CA in \"ca_file\" expired on")
    });
    assert_eq!(TRUSTED.with_borrow(|trusted| trusted.0.len()), 1);
}
