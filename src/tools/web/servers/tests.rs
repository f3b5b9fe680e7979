use std::fs;
use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::json;

use super::*;

/// Reads a container with these files. `LINE` stands for picored's line, and `part` is a file that may be included.
fn read(adapter: &dyn Adapter, text: &str, part: &str) -> WebServers {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let name = format!("picored-web-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
    let root = std::env::temp_dir().join(name);

    for (file, line) in [
        ("etc/nginx/nginx.conf", "include /etc/picored-web/nginx.conf;"),
        ("etc/caddy/Caddyfile", "import /etc/picored-web/Caddyfile"),
        ("etc/apache2/apache2.conf", "Include /etc/picored-web/apache.conf"),
    ] {
        let file = root.join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, text.replace("LINE", line)).unwrap();
        fs::write(file.with_file_name("a.part"), part).unwrap();
    }

    let server = adapter.read(WebInstance { place: Place::at(&root).unwrap(), ..WebInstance::default() });
    fs::remove_dir_all(root).unwrap();
    WebServers { front: Front::Nobody, is_secure: true, all: vec![server] }
}

fn nginx(text: &str) -> WebServers {
    read(&nginx::Nginx, text, "")
}

fn plan(found: &WebServers) -> HandOverPlan {
    let plan = json!({"node": "", "marks": "", "peers": [{"node": "", "addr": "::3"}], "sites": []});
    HandOverPlan { copied: found.copied(), ..serde_json::from_value(plan).unwrap() }
}

fn flaws(found: &WebServers) -> Vec<Flaw> {
    found.flaws(&plan(found), "a.test", true)
}

fn nginx_settings(found: &WebServers) -> serde_json::Value {
    found.copied().get("nginx").unwrap()
}

#[test]
fn the_settings_of_nginx_are_found_past_comments_quotes_and_includes() {
    let nginx = r#"http { include *.part; # set_real_ip_from 0.0.0.0/0;
            error_page 502 /all.html; server{server_name b.test ~^(a)(b)$;}
            server { server_name A.test www.a.test; set $a "}\";#"; set $b ${a}x;
                     error_page 500 502 =503 "/so rry"; location ~ "a{2}" { client_max_body_size 2G; } } }"#;
    let part = "set_real_ip_from 192.0.2.0/24;\r\nreal_ip_header CF-Connecting-IP;\r\ninclude a.part;";

    let expected = json!({
        "has_bound_listener": false,
        "timeouts": {"unset": [], "pages": {}},
        "trusted": ["192.0.2.0/24"],
        "address_headers": ["cf-connecting-ip", "x-real-ip"],
        "resets": [],
        "captures": 2,
        "body_max": 2_u64 << 30,
        "pages": {"/all.html": ["b.test"], "=503 \"/so rry\"": ["a.test"]},
    });
    assert_eq!(nginx_settings(&read(&nginx::Nginx, nginx, part)), expected);
}

#[test]
fn each_name_gets_the_root_of_its_own_block() {
    let of_nginx = nginx(
        "http { server { LINE server_name a.test; return 301 /; } server { LINE server_name A.test b.test; root /a/; }
                server { LINE server_name c.test; root /x; location / { root /c; } } server { server_name d.test; root /d; } }",
    );
    let of_apache = "DocumentRoot /x\n<VirtualHost *:80>\nServerName c.test\n</VirtualHost>
        <VirtualHost *:443>\nDocumentRoot \"/a/\"\nServerName A.test\nServerAlias b.test\n</VirtualHost>
        <VirtualHost *:443>\nServerName c.test\nDocumentRoot /c\n</VirtualHost>";

    for found in [of_nginx, read(&apache::Apache, of_apache, "")] {
        assert_eq!(
            json!(found.challenges().webroots),
            json!({"a.test": "/a", "b.test": "/a", "c.test": "/c"})
        );
    }
}

#[test]
fn merged_headers_are_not_added_again_on_the_way() {
    let found = nginx("http { add_header_inherit merge; server { LINE } }");
    assert_eq!(nginx_settings(&found)["resets"], json!(["add_header_inherit on"]));
}

#[test]
fn each_flaw_of_nginx_is_found_only_in_the_sites_own_block() {
    let cdn =
        "map $a $b { 1 1; } geo $realip_remote_addr $a { default 1; } log_format x $realip_remote_addr;";
    for (http, server, expected) in [
        ("", "LINE error_page 502 /a; location / { error_page 404 /b; }", None),
        ("", "error_page 502 /a; LINE", Some(Flaw::PageFirst)),
        ("", "rewrite ^/a /b; LINE", Some(Flaw::NotFirst)),
        ("", "LINE location / { error_page 404 /b; proxy_pass a; }", Some(Flaw::LocationPages)),
        ("", "LINE location / { error_page 502 = @picored; error_page 404 /b; proxy_pass a; }", None),
        ("error_page 404 /b;", "LINE", Some(Flaw::HiddenPages)),
        ("", "LINE error_page 404 = /index.php;", Some(Flaw::FrontController)),
        ("open_file_cache max=9;", "LINE", Some(Flaw::FileCache)),
        ("open_file_cache max=9;", "LINE open_file_cache off;", None),
        ("", "LINE location / { fastcgi_request_buffering off; }", Some(Flaw::UnbufferedBody)),
        ("", "LINE ssl_verify_client optional;", Some(Flaw::ClientCertificates)),
        (cdn, "LINE if ($b) { return 403; }", Some(Flaw::RuleForPeer)),
        (cdn, "LINE access_log x if=$b; if ($bb) { return 403; }", None),
        ("proxy_set_header A ${realip_remote_addr};", "LINE", Some(Flaw::RuleForPeer)),
        ("server { LINE server_name b.test; ssl_verify_client on; }", "LINE", None),
    ] {
        let nginx = format!("http {{ {http} server {{ server_name a.test; {server} }} }}");
        assert_eq!(flaws(&read(&nginx::Nginx, &nginx, "")), Vec::from_iter(expected), "{nginx}");
    }
}

#[test]
fn a_file_cache_delays_the_mark_for_as_long_as_it_is_valid() {
    for (http, seconds) in
        [("", 0), ("open_file_cache max=9;", 60), ("open_file_cache max=9; open_file_cache_valid 1m30s;", 90)]
    {
        let found = nginx(&format!("http {{ {http} server {{ LINE }} }}"));
        assert_eq!(found.mark_delay(&plan(&found), "a.test").as_secs(), seconds);
    }
}

#[test]
fn the_folders_of_a_site_s_own_challenges_are_found() {
    let nginx = "http { server { location /.well-known { root /srv/other; } }
            server { LINE location ^~ /.well-known/acme-challenge/ { alias /srv/tokens/; }
            location ~ ^/.well-known/acme-challenge/(.*) { alias /srv/$1; } location /.well-known { root /srv/a; }
            location /.well-known/other { root /srv/b; } } }";
    let found = read(&nginx::Nginx, nginx, "").challenges();
    assert_eq!(found.folders, ["/srv/tokens", "/srv/a/.well-known/acme-challenge"]);

    let apache = read(&apache::Apache, "Alias /.well-known/acme-challenge/ \"/srv/apache/\"", "");
    assert_eq!(apache.challenges().folders, ["/srv/apache"]);
}

#[test]
fn a_rule_of_apache_for_the_connection_is_found_in_an_included_file() {
    let rule = "Require expr %{CONN_REMOTE_ADDR} == '192.0.2.1'";
    assert_eq!(flaws(&read(&apache::Apache, "LINE\n#Include a.part", rule)), []);
    assert_eq!(flaws(&read(&apache::Apache, "LINE\nIncludeOptional \"*.part\"", rule)), [Flaw::RuleForPeer]);
}

#[test]
fn a_line_in_effect_with_a_configuration_that_was_not_read_forbids_the_hand_over() {
    let doubling = (1..40).map(|level| format!("(s{level}) {{\nimport s{0}\nimport s{0}\n}}\n", level - 1));
    let bomb = format!("(s0) {{\nlog\n}}\n{}a.test {{\nLINE\nimport s39\n}}", String::from_iter(doubling));

    for found in [
        nginx("http { server { server_name a.test; } }"),
        nginx("http { server { LINE include /gone.conf; } }"),
        nginx(&format!("http {{ server {{ LINE {}", "a { ".repeat(100_000))),
        read(&caddy::Caddy, "a.test\nLINE\nimport {$RULES}/*", ""),
        read(&caddy::Caddy, &bomb, ""),
        read(&apache::Apache, "ServerName a.test", ""),
    ] {
        assert_eq!(flaws(&found), [Flaw::Unknown]);
    }
    assert!(Flaw::Unknown.forbids());
}

#[test]
fn a_connect_timeout_is_added_only_where_the_site_has_none() {
    for (http, server, location, added, is_slow) in [
        ("", "", "", vec!["proxy"], false),
        ("", "", "proxy_connect_timeout 1m;", vec!["proxy"], true),
        ("", "proxy_connect_timeout 3s;", "", vec![], false),
        ("proxy_connect_timeout 75;", "", "", vec![], true),
        ("server { proxy_connect_timeout 1s; }", "", "", vec![], true),
    ] {
        let text =
            format!("http {{ {http} server {{ LINE {server} location / {{ proxy_pass a; {location} }} }} }}");
        assert_eq!(nginx_settings(&nginx(&text))["timeouts"]["unset"], json!(added), "{text}");
        assert_eq!(flaws(&nginx(&text)) == [Flaw::SlowConnection], is_slow, "{text}");
    }
}

#[test]
fn the_line_also_counts_with_a_folder_outside_etc() {
    assert_eq!(flaws(&nginx("http { server { include /srv/picored-web/nginx.conf; } }")), []);
}

#[test]
fn nginx_proxy_manager_gets_no_line() {
    let found = nginx("http { include /data/nginx/proxy_host/*.conf; }");
    assert!(found.lines().is_empty() && found.lacks_hand_over());
}

#[test]
fn each_flaw_of_caddy_is_found_also_in_a_snippet() {
    for (caddy, expected) in [
        (
            "a.test {\nLINE\nphp_fastcgi a {\nenv REMOTE_ADDR {picored_visitor}\n}\n}",
            Some(Flaw::PeerInHeader),
        ),
        ("a.test\nLINE\nphp_fastcgi a {\nenv REMOTE_ADDR x\nheader_up -x-forwarded-for\n}", None),
        ("a.test\nLINE\nphp_fastcgi a {\nheader_up X-Forwarded-For x\n}", Some(Flaw::PeersAddress)),
        ("a.test\nLINE\n@a {\nnot vars {remote_host} ::2\nnot vars {picored_visitor} ::2 ::3\n}", None),
        (
            "a.test\nLINE\n@a {\nnot vars {remote_host} ::3\nnot vars {picored_visitor} ::3\n}",
            Some(Flaw::RuleForPeer),
        ),
        ("a.test\nLINE\nforward_auth a", Some(Flaw::PeersAddress)),
        ("a.test\nLINE\nrequest_header X-Real-IP {remote_host}", Some(Flaw::RuleForPeer)),
        ("a.test {\nLINE\nhandle_errors {\nrespond a\n}\n}", Some(Flaw::OwnErrorRoutes)),
        ("a.test\nLINE\nreverse_proxy a", Some(Flaw::PeersAddress)),
        ("(own) {\n@a not remote_ip ::1\n}\na.test,\nb.test {\nLINE\nimport own\n}", Some(Flaw::RuleForPeer)),
        ("b.test {\nLINE\n@a remote_ip ::1\n}\nhttps://a.test {\nLINE\n}", None),
    ] {
        assert_eq!(flaws(&read(&caddy::Caddy, caddy, "")), Vec::from_iter(expected), "{caddy}");
    }
}

fn survey(found: &WebServers) -> WebSurvey {
    let site =
        json!({"app": "web", "addr": "::1", "names": ["www.a.test"], "aliases": ["a.test"], "peers": [0]});
    let plan = HandOverPlan { sites: vec![serde_json::from_value(site).unwrap()], ..plan(found) };
    let survey = json!({
        "plan": plan, "answer": "", "servers": ["::1", "::3"], "sources": [], "local": "::1",
        "trust": {"bundle": ""}, "lines": [],
    });
    serde_json::from_value(survey).unwrap()
}

/// The numbers of the lines that a diff changes, and its new lines.
fn caddys_diff(text: &str) -> String {
    let found = read(&caddy::Caddy, text, "\nwww.a.test {\nlog\n}");
    let diff = found.all[0].changes(&survey(&found)).diff;
    let parts =
        diff.iter().filter_map(|line| Some(line.split_once(", line ").or(line.split_once("+ "))?.1.trim()));
    Vec::from_iter(parts).join(" ").replace("import /etc/picored-web/Caddyfile", "LINE")
}

#[test]
fn caddys_diff_has_each_block_of_the_site_and_only_what_it_lacks() {
    let header = "header_up X-Forwarded-For {picored_visitor}";
    let variable = "env REMOTE_ADDR {picored_visitor}";
    for (text, expected) in [
        ("{\nlog\n}\nb.test {\nlog\n}\nb.test:81,\nWWW.a.test:443 {\nlog\n}", "8: LINE"),
        ("www.a.test:8443 {\nlog\n}\n:443 {\nlog\n}\n*.a.test {\nlog\n}", "7: LINE"),
        ("# a\nhttp://www.a.test {\nredir a\n}\n{$SITE} {\nlog\n}", "5: LINE"),
        ("b.test {\nrespond \"a\nb\"\n}\nwww.a.test {\nLINE\n}\na.test {\nredir a\n}", "8: LINE"),
        ("www.a.test {\nLINE\n}\na.test {\nredir a\n}\nimport /etc/picored-acme/Caddyfile", ""),
        ("\n\n\nimport a.part", "2: LINE"),
        ("www.a.test\nphp_fastcgi a", "1: LINE 2: php_fastcgi a { HEADER VARIABLE }"),
        ("www.a.test\nLINE\nreverse_proxy a {\ntransport fastcgi {\nsplit a\n}\n}", "3: HEADER 4: VARIABLE"),
        ("www.a.test\nLINE\nreverse_proxy a {\nHEADER\n}", "3: transport http { keepalive off }"),
        (
            "www.a.test\nLINE\nreverse_proxy a {\nHEADER\ntransport http {\nkeepalive 1m\n}\n}",
            "6: keepalive off",
        ),
        ("www.a.test\nLINE\nreverse_proxy a {\nHEADER\ntransport http {\nkeepalive off\n}\n}", ""),
        ("www.a.test\nLINE\nforward_auth a {\nheader_up X-Forwarded-For {remote_host}\n}", "4: HEADER"),
        ("www.a.test {\nreverse_proxy a\nhandle_errors 404 {\nlog\n}\n}", ""),
    ] {
        let expected = expected.replace("HEADER", header).replace("VARIABLE", variable);
        assert_eq!(caddys_diff(&text.replace("HEADER", header)), expected, "{text}");
    }
}

#[test]
fn the_advice_for_the_line_names_the_flaws_that_it_would_bring() {
    let advice = |found: WebServers| found.line_advice(&survey(&found)).concat();
    let site = "server_name www.a.test; rewrite a b; error_page 502 /a; open_file_cache max=9;";
    let said = advice(nginx(&format!("http {{ server {{ {site} }} server {{ ssl_verify_client on; }} }}")));
    assert!(said.contains(Flaw::FileCache.text()) && said.lines().count() == 2, "{said}");

    let said = advice(read(&caddy::Caddy, "www.a.test\n@a remote_ip ::2", ""));
    assert!(said.contains(Flaw::RuleForPeer.text()), "{said}");
    let said = advice(read(&caddy::Caddy, "www.a.test\nrequest_header A {remote_host}", ""));
    assert!(!said.contains("Note"), "{said}");

    let said = advice(read(&apache::Apache, "RemoteIPHeader A\nRemoteIPTrustedProxy ::/127", ""));
    assert!(said.contains("`RemoteIPInternalProxy ::3`"), "{said}");
    assert!(!advice(read(&apache::Apache, "RemoteIPHeader A", "")).contains("Note"));
}
