//! Runs the handler against moto's Route 53.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use super::{CURRENT, LIBRARIES, is_installed, redirected, run, serve};
use crate::api::stage::{Run, handlers};
use crate::support::{self, Folder, Server, free_port, within};

const PAGE: &str = include_str!("../../../etc/docs/lexicon.md");
const XMLNS: &str = r#"xmlns="https://route53.amazonaws.com/doc/2013-04-01/""#;

struct Moto {
    _server: Server,
    folder: Folder,
    port: u16,
}

impl Moto {
    fn start() -> Moto {
        let (folder, port) = (Folder::public(), free_port());
        let mut command = Command::new(format!("{CURRENT}/python3"));
        command.env_clear().env("AWS_EC2_METADATA_DISABLED", "true");
        command.args(["-m", "moto.server", "-H", "127.0.0.1", "-p", &port.to_string()]);
        Moto { _server: serve(&mut command, &folder, port), folder, port }
    }

    fn call(&self, path: &str, body: Option<String>) -> String {
        let mut curl = Command::new("curl");
        curl.args(["-q", "-sS", "--fail-with-body", "--noproxy", "*", "-H", "Content-Type: text/xml"]);
        // moto picks the service by the signature's scope.
        curl.args([
            "-H",
            "Authorization: AWS4-HMAC-SHA256 Credential=key/20260101/us-east-1/route53/aws4_request",
        ]);
        curl.args(body.iter().flat_map(|body| ["--data-binary", body]));
        let (code, answer) =
            support::run(curl.arg(format!("http://127.0.0.1:{}/2013-04-01/{path}", self.port)));
        assert_eq!(code, 0, "{answer}");
        answer
    }

    /// Creates a zone, and returns the path of its records. Each set is a name, a type and the rest in XML.
    fn zone(&self, name: &str, is_private: bool, sets: &[(&str, &str, String)]) -> String {
        let vpc =
            if is_private { "<VPC><VPCRegion>us-east-1</VPCRegion><VPCId>vpc-1</VPCId></VPC>" } else { "" };
        let request = format!(
            "<CreateHostedZoneRequest {XMLNS}><Name>{name}</Name><CallerReference>{name}{is_private}</CallerReference>\
             <HostedZoneConfig><PrivateZone>{is_private}</PrivateZone></HostedZoneConfig>\
             {vpc}</CreateHostedZoneRequest>"
        );
        let path = format!("{}/rrset", &texts(&self.call("hostedzone", Some(request)), "Id")[0][1..]);
        for (host, kind, rest) in sets {
            let request = format!(
                "<ChangeResourceRecordSetsRequest {XMLNS}><ChangeBatch><Changes><Change><Action>CREATE</Action>\
                 <ResourceRecordSet><Name>{host}.{name}.</Name><Type>{kind}</Type>{rest}</ResourceRecordSet>\
                 </Change></Changes></ChangeBatch></ChangeResourceRecordSetsRequest>"
            );
            self.call(&path, Some(request));
        }
        path
    }

    /// Returns the zone's sets as lines, without NS and SOA.
    fn records(&self, path: &str) -> Vec<String> {
        let answer = self.call(path, None);
        let line = |set| ["Name", "Type", "TTL", "Value"].map(|tag| texts(set, tag)).concat().join(" ");
        let mut lines: Vec<String> = texts(&answer, "ResourceRecordSet").into_iter().map(line).collect();
        lines.retain(|line| !line.contains(" NS ") && !line.contains(" SOA "));
        lines.iter_mut().for_each(|line| *line = line.replace("\\052", "*"));
        lines.sort();
        lines
    }

    /// moto logs a request before it answers.
    fn writes(&self) -> usize {
        self.folder.read("log").matches("POST ").count()
    }

    fn run(&self, library: &str, set: &str) -> Run {
        redirected(run(library, "route53", set), self.port)
            .env("LEXICON_ROUTE53_AUTH_ACCESS_KEY", "key-of-the-tests")
            .env("LEXICON_ROUTE53_AUTH_ACCESS_SECRET", "secret-of-the-tests")
    }
}

fn texts<'a>(xml: &'a str, tag: &str) -> Vec<&'a str> {
    let (open, close) = (format!("<{tag}>"), format!("</{tag}>"));
    xml.split(&open).skip(1).filter_map(|rest| rest.split(&close).next()).collect()
}

fn value(text: &str) -> String {
    format!(
        "<TTL>3600</TTL><ResourceRecords><ResourceRecord><Value>{text}</Value></ResourceRecord></ResourceRecords>"
    )
}

/// One test, because moto takes seconds to start.
#[test]
fn route53_follows_the_set_also_in_the_example_of_the_page() {
    if !is_installed() {
        return;
    }
    let moto = Moto::start();
    for (library, zone) in LIBRARIES.into_iter().zip(["one.test", "two.test"]) {
        follows_the_set(&moto, library, zone);
    }
    refuses_what_it_would_damage(&moto);
    the_example_works(&moto);
}

fn follows_the_set(moto: &Moto, library: &str, zone: &str) {
    let private = moto.zone(zone, true, &[]);
    let old = [
        ("www", "A", value("192.0.2.1")),
        ("www", "AAAA", value("2001:db8::1")),
        ("www", "MX", value("1 mail.test.")),
        ("www2", "A", value("192.0.2.9")),
        ("\\052", "A", value("192.0.2.9")),
    ];
    let public = moto.zone(zone, false, &old);
    let run = || moto.run(library, "192.0.2.1 192.0.2.2").env("DNS_NAME", &format!("www.{zone} *.{zone}"));
    let (before, writes) = (moto.records(&public), moto.writes());
    run().env("PICORED_DRY_RUN", "1").ends_with(0).says("may write").says("would change TTL 3600 -> 60");
    assert_eq!(
        (moto.records(&public), moto.writes()),
        (before, writes + 2),
        "a refused deletion for each name"
    );
    let writes = moto.writes();
    assert_eq!(
        run().ends_with(0).last_line(),
        format!(
            "www.{zone}: added A 192.0.2.2, removed AAAA 2001:db8::1, TTL 3600 -> 60; \
             *.{zone}: added A 192.0.2.1, added A 192.0.2.2, removed A 192.0.2.9"
        )
    );
    run().ends_with(0).says("unchanged");
    assert_eq!(moto.writes(), writes + 2, "one transaction for each name");
    assert_eq!(
        moto.records(&public),
        [
            format!("*.{zone}. A 60 192.0.2.1 192.0.2.2"),
            format!("www.{zone}. A 60 192.0.2.1 192.0.2.2"),
            format!("www.{zone}. MX 3600 1 mail.test."),
            format!("www2.{zone}. A 3600 192.0.2.9"),
        ]
    );
    assert!(moto.records(&private).is_empty());
}

fn refuses_what_it_would_damage(moto: &Moto) {
    let alias = "<AliasTarget><HostedZoneId>Z1</HostedZoneId><DNSName>lb.test.</DNSName>\
                 <EvaluateTargetHealth>false</EvaluateTargetHealth></AliasTarget>";
    let weighted = format!("<SetIdentifier>a</SetIdentifier><Weight>1</Weight>{}", value("192.0.2.9"));
    moto.zone(
        "odd.test",
        false,
        &[("a", "A", alias.into()), ("b", "A", weighted), ("c", "CNAME", value("lb.test."))],
    );
    let writes = moto.writes();
    let run = || moto.run(CURRENT, "192.0.2.1").env("DNS_NAME", "a.odd.test b.odd.test c.odd.test");
    run()
        .ends_with(1)
        .says("a.odd.test: its A record is an alias")
        .says("b.odd.test: its A record is an alias or has a routing policy")
        .says("there is a CNAME at c.odd.test");
    run().env("LEXICON_ROUTE53_ZONE_ID", "Z1").ends_with(78).says("DNS_ZONE must be set");
    let anonymous =
        run().env("LEXICON_ROUTE53_AUTH_ACCESS_KEY", "").env("LEXICON_ROUTE53_AUTH_ACCESS_SECRET", "");
    anonymous.ends_with(78).says("route53 takes LEXICON_ROUTE53_AUTH_ACCESS_KEY");
    assert_eq!(moto.writes(), writes);
}

/// A real picored runs the page's example, with the page's setting for a virtual environment.
fn the_example_works(moto: &Moto) {
    let zones = ["example.com", "example.org"].map(|zone| moto.zone(zone, false, &[]));
    let folder = Folder::public();
    let block = |language: &str, number: usize| {
        let text =
            PAGE.split("```").filter_map(|block| block.strip_prefix(language)).nth(number).expect(language);
        text.replace("/etc/picored/handlers", handlers().to_str().expect("UTF-8"))
            .replace("/etc/picored", folder.path.to_str().expect("UTF-8"))
            .replace("/opt/lexicon/bin", CURRENT)
    };
    let env_file = folder.write("dns.env", &block("env", 0));
    fs::set_permissions(env_file, fs::Permissions::from_mode(0o600)).expect("own file");

    let web = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = web.local_addr().expect("an address").to_string();
    let [example, venv] =
        [0, 1].map(|number| serde_json::from_str::<Value>(&block("json", number)).expect("JSON"));
    let mut config = json!({
        "node": "fra1", "bind": format!("127.0.0.1:{}", free_port()), "publish": ["203.0.113.10"],
        "state": folder.file("state"), "control": folder.file("socket"),
        "apps": {"web": {"checks": [{"tcp": address}], "rise": 1}},
        "handlers": example["handlers"], "safety": {"witness": [format!("tcp://{address}")], "settle": "1s"},
    });
    config["handlers"]["dns"]["debounce"] = "0s".into();
    let env = &mut config["handlers"]["dns"]["env"];
    env["PATH"] = venv["env"]["PATH"].clone();
    env["AWS_ENDPOINT_URL"] = format!("http://127.0.0.1:{}", moto.port).into();
    env["AWS_DEFAULT_REGION"] = "us-east-1".into(); // needed only with an address of one's own
    env["AWS_EC2_METADATA_DISABLED"] = "true".into();
    env["https_proxy"] = "http://127.0.0.1:1".into();
    let file = folder.write("picored.json", &config.to_string());

    let log = fs::File::create(folder.file("log")).expect("a log");
    let mut picored = Command::new(env!("CARGO_BIN_EXE_picored"));
    picored.args(["run", "-c"]).arg(file).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
    let _daemon = Server(picored.spawn().expect("picored starts"));
    let line = "www.example.com: added A 203.0.113.10; www.example.org: added A 203.0.113.10";
    assert!(within(Duration::from_mins(1), || folder.read("log").contains(line)), "{}", folder.read("log"));
    assert!(!folder.read("log").contains("did you mean"), "{}", folder.read("log"));
    assert_eq!(moto.records(&zones[1]), ["www.example.org. A 60 203.0.113.10"]);
}
