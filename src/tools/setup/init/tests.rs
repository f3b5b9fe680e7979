use std::fs;

use super::*;

/// The text of the new file, and the advice for the operator.
fn file(options: &InitOptions) -> Result<(String, String), String> {
    new_file(options).map(|file| (file.text, file.advice))
}

fn site(name: &str, nodes: &str) -> InitOptions {
    let nodes = nodes::parse(&nodes.split(',').map(str::to_owned).collect::<Vec<_>>()).unwrap();
    let (dns, mail) = (Some("cloudflare".into()), vec!["you@shop.test".into()]);
    InitOptions {
        names: name.split(' ').map(Into::into).collect(),
        dns,
        mail,
        nodes,
        ..InitOptions::default()
    }
}

fn variables(site: &InitOptions) -> String {
    let (text, _) = file(site).unwrap();
    let config = Config::parse(&text, "fra1", Ok(()), &mut |_| Ok(String::new())).unwrap();
    assert!(!text.contains("\"//") && text.lines().count() < 25 && config.notes.is_empty(), "{text}");
    assert_eq!(super::super::advice::notes(&config), []);
    config.agent.handlers[0].env.iter().map(|(name, value)| format!("{name}={value} ")).collect()
}

#[test]
fn the_file_needs_no_edit_and_keeps_records_for_which_no_server_has_an_address() {
    let both = "fra1=203.0.113.10,par1=198.51.100.7";
    for (name, nodes, expected) in [
        ("www.shop.test", both, "DNS_NAME=www.shop.test DNS_TYPES=A DNS_FOLLOW_WWW=1 "),
        ("http://Shop.test./health", both, "DNS_NAME=shop.test DNS_TYPES=A "),
        ("a.shop.co.uk", "fra1=203.0.113.10,fra1=2001:db8::1", "DNS_NAME=a.shop.co.uk DNS_TYPES=A AAAA "),
    ] {
        let sorted =
            |text: &str| text.split(' ').map(str::to_owned).collect::<std::collections::BTreeSet<_>>();
        assert_eq!(sorted(&variables(&site(name, nodes))), sorted(expected));
    }
}

#[test]
fn the_ttl_comes_only_by_its_option() {
    let plain = site("www.shop.test", "fra1=203.0.113.10");
    assert!(!variables(&plain).contains("DNS_TTL"));
    assert!(variables(&InitOptions { ttl: Some(30), ..plain }).contains("DNS_TTL=30 "));
}

#[test]
fn each_provider_names_the_variable_that_its_handler_reads() {
    for (provider, secret, _) in provider::PROVIDERS {
        let script = std::fs::read_to_string(format!("etc/handlers/{provider}")).unwrap();
        assert!(script.contains(secret.split('=').next().unwrap()), "{provider}");
    }
}

#[test]
fn the_door_comes_only_by_its_flag_and_has_the_sites_port() {
    for (name, port) in [("www.shop.test", "443"), ("http://www.shop.test/", "80")] {
        let plain = site(name, "fra1=203.0.113.10,par1=198.51.100.7");
        assert!(!file(&plain).unwrap().0.contains("fence"));
        let fenced = InitOptions { refuse: true, ..plain };
        assert!(variables(&fenced).contains("DNS_NAME"));
        assert!(file(&fenced).unwrap().0.contains(&format!(r#"/refuse", "{port}"], "mode": "fence""#)));
    }
}

#[test]
fn the_line_that_init_suggests_shows_the_names_on_the_page() {
    let plain = site("www.shop.test", "fra1=203.0.113.10,par1=198.51.100.7");
    assert!(!file(&plain).unwrap().1.contains("status page"));

    let (text, next) = file(&InitOptions { status_page: Some("/var/www/picored".into()), ..plain }).unwrap();
    let suggested = next.lines().find(|line| line.contains(r#""show""#)).expect(&next);
    let page = parse_for("fra1", &text.replace(r#""show": []"#, suggested)).agent.status_page.unwrap();
    assert!(page.names_apps && page.names_servers);
}

#[test]
fn any_provider_of_lexicon_can_be_named() {
    let with =
        |dns: &str| InitOptions { dns: Some(dns.into()), ..site("www.shop.test", "fra1=203.0.113.10") };
    assert!(variables(&with("lexicon:route53")).contains("LEXICON_PROVIDER=route53 "));
    let (text, next) = file(&with("lexicon:porkbun")).unwrap();
    assert!(
        text.contains("/handlers/lexicon") && next.contains("\n  LEXICON_PORKBUN_AUTH_SECRET="),
        "{next}"
    );
    assert!(file(&with("lexicon:njalla")).unwrap().1.contains("lists their names"));
    for (dns, said) in
        [("lexicon", "lexicon:NAME"), ("lexicon:a\"", "lexicon:NAME"), ("lexicon:gandi", "--dns gandi")]
    {
        assert!(file(&with(dns)).unwrap_err().contains(said), "{dns}");
    }
}

#[test]
fn what_is_missing_or_wrong_is_named() {
    let good = || site("www.shop.test", "fra1=203.0.113.10");
    for (site, said) in [
        (InitOptions { dns: None, ..good() }, "--dns must be one of"),
        (InitOptions { dns: Some("nsupdate".into()), ..good() }, "needs --dns-server"),
        (InitOptions { zone: Some("other.test".into()), ..good() }, "not in this zone"),
        (InitOptions { mail: vec!["a\"b".into()], ..good() }, "not a mail address"),
        (InitOptions { names: vec!["bücher.test".into()], ..good() }, "in ASCII"),
        (InitOptions { nodes: Vec::new(), ..good() }, "--nodes must list"),
    ] {
        assert!(file(&site).unwrap_err().contains(said), "{said}");
    }
}

fn without_site(node: Option<&str>, join: &[String], nodes: &[Node]) -> Result<String, String> {
    let options = InitOptions {
        node: node.map(Into::into),
        join: join.into(),
        nodes: nodes.into(),
        ..InitOptions::default()
    };
    file(&options).map(|(text, _)| text)
}

fn parse(text: &str) -> Config {
    let parsed = Config::parse(text, "host1", Ok(()), &mut |_| Err("no file".into()));
    parsed.unwrap_or_else(|problems| panic!("{problems:?}\n{text}"))
}

/// Returns the starter file with the example domain replaced.
fn init(node: Option<&str>, join: &[String]) -> String {
    without_site(node, join, &[]).unwrap().replace("example.com", "tiny.test")
}

#[test]
fn init_prints_a_valid_configuration_with_placeholders() {
    let config = parse(&without_site(None, &[], &[]).unwrap());
    let [note] = config.notes.as_slice() else { panic!("{:?}", config.notes) };
    assert_eq!(note.path, "apps.web.checks[0].https");
    assert!(note.text.contains("example.com, and so do 2 more places: write your own"), "{}", note.text);
    let config = parse(&init(None, &[]));
    assert_eq!(config.agent.membership.node.as_ref(), "host1");
    assert_eq!((config.agent.apps.len(), config.agent.handlers.len()), (1, 1));
    assert_eq!(config.notes, []);
    // The two alternative lines are for sites without HTTPS.
    let plain = init(None, &[]).replace("\"checks\"", "\"// c\"").replace("\"verify\"", "\"// v\"");
    let plain = parse(&plain.replace("\"//checks\"", "\"checks\"").replace("\"//verify\"", "\"verify\""));
    assert_eq!((plain.agent.apps[0].check.checks.len(), plain.notes), (1, vec![]));
    // With the suggested witness, a cluster of two causes no warning.
    let text = init(None, &["198.51.100.7".into()]);
    let notes = |text: &str| parse(text).notes.into_iter().map(|note| note.path).collect::<Vec<_>>();
    assert_eq!(notes(&text), ["safety.witness"]);
    assert_eq!(notes(&text.replace("\"//witness\"", "\"witness\"")), [""; 0]);
    assert_eq!(config.log.file.as_deref(), Some("/var/log/picored.log"));
    let config = parse(&init(Some("fra1"), &["198.51.100.7".into(), "par1.example.net".into()]));
    assert_eq!(config.agent.membership.node.as_ref(), "fra1");
    assert_eq!(config.agent.membership.join.len(), 2);
}

#[test]
fn init_writes_one_file_for_all_nodes() {
    let list = |text: &str| nodes::parse(&text.split(',').map(str::to_owned).collect::<Vec<_>>());
    let all = list("host1=203.0.113.10,par1=198.51.100.7,host1=2001:db8::10").unwrap();
    let config = parse(&without_site(None, &[], &all).unwrap());
    assert_eq!((config.agent.publish, config.agent.membership.join.len()), (all[0].addrs.clone(), 2));
    assert_eq!((all[0].addrs.len(), config.advertise), (2, "203.0.113.10:7946".parse().ok()));
    for wrong in ["203.0.113.10", "a b=203.0.113.10", "fra1=fra1", "a=192.0.2.1,b=192.0.2.1", "=192.0.2.1"] {
        assert!(list(wrong).unwrap_err().starts_with("--nodes "), "{wrong}");
    }
}

#[test]
fn options_that_would_make_an_invalid_file_are_refused() {
    let twice = ["192.0.2.1".to_owned(), "192.0.2.1".to_owned()];
    for (node, join, key) in
        [(Some("a b"), &[][..], "node:"), (None, &["a b".to_owned()], "join[0]:"), (None, &twice, "join[1]:")]
    {
        let error = without_site(node, join, &[]).unwrap_err();
        assert!(error.contains(key), "{error}");
    }
}

#[test]
fn keys_are_fresh_or_the_raw_ones() {
    let (a, b) = (keygen(None).unwrap(), keygen(None).unwrap());
    assert_ne!(a, b);
    assert_eq!(base64::decode(&a).map(|key| key.len()), Some(32));
    assert_eq!(keygen(Some("0123456789abcdef")).unwrap(), "MDEyMzQ1Njc4OWFiY2RlZg==");
    assert!(keygen(Some("short")).unwrap_err().contains("5 bytes"));
}

const PAIR: &str = "fra1=203.0.113.10,par1=198.51.100.7";

#[test]
fn a_site_is_taken_as_people_type_it() {
    for (typed, names, check) in [
        ("HTTPS://WWW.Shop.test/Up#top", "www.shop.test", "https://www.shop.test/Up at 203.0.113.10:443"),
        ("shop.test:8443?a=b", "shop.test", "https://shop.test:8443/?a=b at 203.0.113.10:8443"),
        ("Http://shop.test:8080/", "shop.test", "http://203.0.113.10:8080/"),
        ("*.a.test a.test A.test.", "*.a.test a.test", "https://a.test/ at 203.0.113.10:443"),
        ("a.test www.a.test/up", "a.test www.a.test", "https://www.a.test/up at 203.0.113.10:443"),
    ] {
        let options = InitOptions { dns: Some("deSEC".into()), ..site(typed, PAIR) };
        assert!(variables(&options).contains(&format!("DNS_NAME={names} ")), "{typed}");
        let config = parse_for("fra1", &file(&options).unwrap().0);
        assert_eq!(config.agent.apps[0].check.checks[0].target.to_string(), check);
    }
    for wrong in ["ftp://a.test", "a.test:x", "a.test:0", "*.a.test", "a.test/1 a.test/2", "192.0.2.1"] {
        assert!(file(&site(wrong, PAIR)).is_err(), "{wrong}");
    }
}

#[test]
fn gossip_and_witnesses_use_a_family_that_all_servers_have() {
    for (nodes, is_ipv6) in [
        ("fra1=2001:db8::1,par1=2001:db8::2", true),
        ("fra1=192.0.2.1+2001:db8::1,par1=2001:db8::2", true),
        ("fra1=2001:db8::1+192.0.2.1,par1=192.0.2.2", false),
        ("fra1=192.0.2.1+2001:db8::1,par1=192.0.2.2+2001:db8::2", false),
    ] {
        let (text, next) = file(&site("a.test", nodes)).unwrap();
        let config = parse_for("fra1", &text);
        let witnesses = config.agent.safety.witness.iter().map(|witness| witness.addr());
        let mut addrs = config.servers.iter().map(|server| server.gossip).chain(witnesses);
        assert!(
            addrs.all(|addr| addr.unwrap().is_ipv6() == is_ipv6) && !next.contains("Warning"),
            "{text}{next}"
        );
    }

    let apart = site("a.test", "fra1=192.0.2.1,par1=2001:db8::2");
    let (_, next) =
        file(&InitOptions { dns: Some("bind".into()), dns_server: Some("192.0.2.53".into()), ..apart })
            .unwrap();
    assert!(
        next.contains("fra1 has only IPv4 and par1 only IPv6") && next.contains("par1 has no address"),
        "{next}"
    );
}

fn parse_for(node: &str, text: &str) -> Config {
    Config::parse(text, node, Ok(()), &mut |_| Ok(String::new())).unwrap()
}

#[test]
fn servers_with_one_name_do_not_become_one_node() {
    let twice = nodes::parse(&["debian=192.0.2.1".into(), "debian=192.0.2.2".into()]).unwrap_err();
    assert!(twice.contains("debian=192.0.2.1+192.0.2.2"), "{twice}");
    let (text, next) = file(&site("a.test", "fra1=admin@192.0.2.1+192.0.2.2")).unwrap();
    assert!(text.contains(r#"["192.0.2.1", "192.0.2.2"], "ssh": "admin@192.0.2.1""#), "{text}");
    assert!(next.contains("only one server"), "{next}");
}

#[test]
fn a_file_that_is_written_again_keeps_its_key_and_a_broken_one_stays() {
    let path = format!("{}/picored-init-{}", std::env::temp_dir().display(), std::process::id());
    let write = |name| super::init(&InitOptions { output: Some(path.clone()), ..site(name, PAIR) });
    assert_eq!([write("a.test"), write("b.test")], [exit::DONE; 2]);
    let [old, new] = [&format!("{path}.old"), &path].map(|path| files::read_secret(path).unwrap());
    let below_stamp = |text: &str| text.lines().skip(2).collect::<String>();
    assert_eq!(below_stamp(&old).replace("a.test", "b.test"), below_stamp(&new));
    fs::write(&path, "{ broken").unwrap();
    assert_eq!((write("c.test"), &*fs::read_to_string(&path).unwrap()), (exit::USAGE, "{ broken"));
    [&format!("{path}.old"), &path].into_iter().for_each(|path| fs::remove_file(path).unwrap());
}

fn many(sites: usize, servers: usize) -> InitOptions {
    let name = |n| format!("www.{n}{0}.test {n}{0}.test", "a".repeat(if sites > 1 { 60 } else { 5 }));
    let nodes: Vec<_> = (0..servers).map(|n| format!("n{n}=198.18.{}.{}", n / 200, n % 200 + 1)).collect();
    InitOptions { each: true, ..site(&(0..sites).map(name).collect::<Vec<_>>().join(" "), &nodes.join(",")) }
}

#[test]
fn each_site_takes_one_line() {
    let plain = |names| site(names, "fra1=203.0.113.10");
    let each = |names| file(&InitOptions { each: true, ..plain(names) });
    let (text, next) = each("*.a.test b-c.test www.a.test a.test A.test b.c.test").unwrap();
    for line in [
        r#""a-test": "www.a.test *.a.test a.test","#,
        r#""b-c-test": "b-c.test","#,
        r#""b-c-test_0": "b.c.test""#,
    ] {
        assert!(text.lines().any(|it| it.trim() == line) && !next.contains("--each"), "{text}");
    }
    assert!(each("a.test/up www.a.test b.test/up").unwrap().0.contains("https://{host}/up"));
    assert!(each("a.test/up b.test").unwrap_err().starts_with("b.test: with --each"));
    assert!(file(&InitOptions { refuse: true, ..many(2, 2) }).unwrap_err().contains("--refuse"));
    assert!(file(&plain("a.test b.test")).unwrap().1.contains("--each"));
    assert!(!file(&plain("a.test www.a.test")).unwrap().1.contains("--each"));
}

#[test]
fn the_largest_files_are_accepted_and_one_more_gets_one_refusal() {
    for (sites, servers) in [(64, 16), (1, 512)] {
        let text = file(&many(sites, servers)).unwrap().0;
        let text = text.replace(r#""checks""#, r#""min_up": "100%", "checks""#);
        let config = Config::parse(&text, "n1", Ok(()), &mut |_| Ok(String::new())).unwrap();
        assert_eq!((config.agent.apps.len(), config.servers.len()), (sites, servers));
        assert_eq!(
            super::super::advice::notes(&config).len(),
            2,
            "one warning each about min_up and the relay"
        );
    }
    for (sites, servers, said) in [
        (65, 3, "65 sites"),
        (1, 513, "513 nodes"),
        (64, 17, "17 servers with 64 apps"),
        (64, 512, "512 servers"),
    ] {
        let error = file(&many(sites, servers)).unwrap_err();
        assert!(error.lines().count() == 2 && error.contains(said), "{error}");
    }
}

#[test]
fn more_than_eight_servers_get_publish_max() {
    let publish_max = |options: &InitOptions| {
        let config =
            Config::parse(&file(options).unwrap().0, "n1", Ok(()), &mut |_| Ok(String::new())).unwrap();
        config.agent.apps[0].policy.publish_limit.as_ref().map(|limit| limit.publish_max)
    };
    assert_eq!(publish_max(&many(1, 8)), None);
    assert_eq!(publish_max(&many(1, 9)), Some(4));
    assert_eq!(publish_max(&InitOptions { publish_max: Some(6), ..many(1, 9) }), Some(6));
    assert_eq!(publish_max(&InitOptions { primary: Some("n1".into()), ..many(1, 9) }), Some(1));
    assert_eq!(publish_max(&InitOptions { nodes: many(1, 9).nodes, ..InitOptions::default() }), Some(4));

    let advice = file(&many(1, 9)).unwrap().1;
    assert!(advice.contains("Only 4 servers are in DNS") && advice.contains("DNS-01"), "{advice}");
}
