//! What the operator's own configuration means for the hand-over, where no request can show it.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::addresses::{self, Naming};
use super::challenges::Challenges;
use super::directives::{Directive, Syntax, UNREADABLE, matching, text_of};
use super::flaw::Flaw;
use super::plan::{NginxSettings, Plan};

pub const FOLDER: &str = "/etc/picored-web";
const NGINX_FILE_CACHE_DEFAULT: Duration = Duration::from_secs(60);
const NGINX_BODY_DEFAULT: u64 = 1 << 20;
/// What turns each off in a location. nginx may lack the module unless the operator uses it.
const NGINX_RESETS: [(&str, &str); 8] = [
    ("add_header_inherit", "add_header_inherit on"),
    ("mirror", "mirror off"),
    ("limit_req", "limit_req_dry_run on"),
    ("limit_conn", "limit_conn_dry_run on"),
    ("sub_filter", "sub_filter picored-unused picored-unused"),
    ("ssi", "ssi off"),
    ("add_before_body", "add_before_body ''"),
    ("add_after_body", "add_after_body ''"),
];

const LINES: [Line; 3] = [
    Line {
        folders: &["/etc/nginx"],
        advice: "nginx, first in the site's server blocks for ports 80 and 443: include /etc/picored-web/nginx.conf;",
        relay_alone: "include /etc/picored-acme/nginx.conf;",
    },
    Line {
        folders: &["/etc/apache2", "/etc/httpd"],
        advice: "Apache, after `a2enmod rewrite headers proxy_http remoteip`, first in the site's <VirtualHost> for \
                 ports 80 and 443: Include /etc/picored-web/apache.conf",
        relay_alone: "Include /etc/picored-acme/apache.conf",
    },
    Line {
        folders: &["/etc/caddy"],
        advice: "Caddy, first in the site's block: import /etc/picored-web/Caddyfile",
        relay_alone: "import /etc/picored-acme/Caddyfile after all blocks; a name without any certificate needs both",
    },
];
/// As on Debian, Alpine and Red Hat's systems.
const APACHE_FILES: [&str; 4] = [
    "/etc/apache2/*.conf",
    "/etc/apache2/*-enabled/*.conf",
    "/etc/apache2/conf.d/*.conf",
    "/etc/httpd/conf*/*.conf",
];

/// How a web server includes picored's file.
pub struct Line {
    /// One of them exists if it is installed.
    folders: &'static [&'static str],
    pub advice: &'static str,
    pub relay_alone: &'static str,
}

pub struct WebServers {
    /// Its `http` block.
    nginx: Directive,
    caddy: Directive,
    /// The text of all its files.
    apache: String,
    /// Of nginx or Caddy.
    has_unreadable_file: bool,
}

/// Those of the web servers that are installed.
pub fn lines() -> Vec<&'static Line> {
    LINES.iter().filter(|line| line.folders.iter().any(|folder| Path::new(folder).exists())).collect()
}

/// It is empty if the program is not installed.
pub fn version(program: &str, option: &str) -> Vec<u32> {
    let Ok(done) = Command::new(program).arg(option).output() else { return Vec::new() };
    let said = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
    said.split(|letter: char| !letter.is_ascii_digit())
        .filter_map(|number| number.parse().ok())
        .take(3)
        .collect()
}

pub fn caddy_has_line() -> bool {
    WebServers::read().caddy.all().iter().any(|one| one.mentions(FOLDER))
}

pub fn apache_header() -> Option<String> {
    apache_values(&apache_text(), "RemoteIPHeader").into_iter().next()
}

/// Without the comments.
fn apache_text() -> String {
    let paths = APACHE_FILES.iter().flat_map(|pattern| matching(pattern.as_ref()));
    let text = paths.map(|path| text_of(&path)).collect::<Vec<_>>().join("\n");
    text.split_inclusive('\n').filter(|line| !line.trim_start().starts_with('#')).collect()
}

/// The first argument of each such directive.
fn apache_values(text: &str, directive: &str) -> Vec<String> {
    let mut values = Vec::new();
    for mut words in text.lines().map(str::split_whitespace) {
        if words.next().is_some_and(|name| name.eq_ignore_ascii_case(directive)) {
            values.extend(words.next().map(String::from));
        }
    }
    values
}

impl WebServers {
    pub fn read() -> Self {
        Self {
            apache: apache_text(),
            ..Self::at("/etc/nginx/nginx.conf".as_ref(), "/etc/caddy/Caddyfile".as_ref())
        }
    }

    pub(super) fn at(nginx: &Path, caddy: &Path) -> Self {
        let (nginx, caddy) = (Directive::read(nginx, Syntax::Nginx), Directive::read(caddy, Syntax::Caddy));
        Self {
            has_unreadable_file: [&nginx, &caddy].iter().any(|tree| !tree.find(UNREADABLE).is_empty()),
            nginx: nginx.block.into_iter().find(|block| block.word(0) == "http").unwrap_or_default(),
            caddy,
            apache: String::new(),
        }
    }

    pub fn nginx_settings(&self) -> NginxSettings {
        let http = &self.nginx;
        let values =
            |found: Vec<&Directive>| BTreeSet::from_iter(found.iter().map(|one| one.word(1).to_lowercase()));

        let mut address_headers = values(http.find("real_ip_header"));
        address_headers.insert("x-real-ip".into());

        let limits =
            Vec::from_iter(values(http.find("client_max_body_size")).iter().filter_map(|text| bytes(text)));
        let body_max =
            if limits.contains(&0) { 0 } else { limits.into_iter().fold(NGINX_BODY_DEFAULT, u64::max) };

        let mut pages: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for server in http.children("server") {
            let name = server.children("server_name").first().map_or("", |names| names.word(1));
            if let Some(page) = self.in_effect(server, "error_page").into_iter().find_map(page_for_502) {
                pages.entry(page).or_default().insert(name.trim_start_matches('.').to_lowercase());
            }
        }

        let used = NGINX_RESETS.iter().filter(|(name, _)| !http.find(name).is_empty());
        let resets = used.map(|(_, reset)| reset.to_string()).collect();
        NginxSettings {
            resets,
            trusted: values(http.children("set_real_ip_from")),
            address_headers,
            body_max,
            pages,
            captures: http.find("server_name").into_iter().map(captures).max().unwrap_or_default(),
        }
    }

    /// The plain DNS names that the web servers are configured for, in their order.
    pub fn site_names(&self) -> Vec<String> {
        let lists = self.nginx.find("server_name").into_iter().chain(&self.caddy.block);
        let mut words = Vec::from_iter(lists.flat_map(|list| list.words.clone()));
        words.extend(["ServerName", "ServerAlias"].iter().flat_map(|name| apache_values(&self.apache, name)));

        let is_name = |name: &&str| {
            name.contains('.')
                && name.ends_with(char::is_alphabetic)
                && name.chars().all(|letter| letter.is_ascii_alphanumeric() || ".-".contains(letter))
        };
        let names =
            words.iter().map(|word| word.trim_start_matches("https://").trim_matches([',', '"', '.']));
        names.filter(is_name).map(str::to_ascii_lowercase).collect()
    }

    /// The `server` blocks of nginx that name one of these `names`, and lack the line.
    pub fn lacking_line(&self, names: &[&str]) -> Vec<&Directive> {
        let has_name = |server: &Directive| {
            let words = server.children("server_name").into_iter().flat_map(|list| &list.words[1..]);
            words
                .map(|word| word.trim_matches(['"', '\'', '.']).to_ascii_lowercase())
                .any(|word| names.contains(&&*word))
        };
        let mut servers = self.nginx.children("server");
        servers.retain(|server| {
            has_name(server) && !server.all().iter().any(|one| one.mentions("/etc/picored-"))
        });
        servers
    }

    /// Whether Apache has the line.
    pub fn is_apache(&self) -> bool {
        self.apache.contains(FOLDER)
    }

    pub fn challenges(&self) -> Challenges {
        Challenges::find(&self.nginx, &self.caddy, &self.apache)
    }

    /// A new file that the `http` block would include. `None` unless nginx has the line, and lacks the pools.
    pub fn pools_file(&self) -> Option<PathBuf> {
        let includes = self.nginx.children("include");
        let has_line = self.nginx.all().iter().any(|one| one.mentions(FOLDER));
        if !has_line || includes.iter().any(|one| one.mentions(FOLDER)) {
            return None;
        }

        let patterns = includes.iter().map(|one| one.word(1).trim_end_matches(".conf"));
        let folder = patterns
            .filter_map(|pattern| pattern.strip_suffix("/*"))
            .find(|folder| folder.ends_with(".d"))?;
        Some(Path::new("/etc/nginx").join(folder).join("picored.conf"))
    }

    /// For how long a worker of nginx may remember that a mark is missing, or that it is set.
    pub fn mark_delay(&self, name: &str) -> Duration {
        let mut servers = blocks_for(name, self.nginx.children("server"));
        servers.retain(|server| self.is_on(server, "open_file_cache"));

        let valid_for = |server| nginx_time(self.in_effect(server, "open_file_cache_valid").first()?.word(1));
        servers
            .into_iter()
            .map(|server| valid_for(server).unwrap_or(NGINX_FILE_CACHE_DEFAULT))
            .max()
            .unwrap_or_default()
    }

    /// The directive with which nginx caches the application's pages for this name.
    pub fn page_cache(&self, name: &str) -> Option<&'static str> {
        let servers = blocks_named(name, self.nginx.children("server"));
        ["fastcgi_cache", "proxy_cache", "uwsgi_cache"].into_iter().find(|cache| {
            let mut found = servers
                .iter()
                .flat_map(|server| [server.find(cache), self.in_effect(server, cache)].concat());
            found.any(|one| one.word(1) != "off")
        })
    }

    /// The paths under which a web server serves a folder of another name, without their last slash.
    pub fn aliases(&self) -> BTreeSet<String> {
        let mut blocks = self.nginx.find("location");
        blocks.retain(|location| !location.children("alias").is_empty());
        blocks.extend(self.caddy.find("handle_path"));

        let mut paths = apache_values(&self.apache, "Alias");
        paths.extend(blocks.iter().filter_map(|block| block.words.last().cloned()));

        let paths = paths.iter().map(|path| path.trim_matches('"')).filter(|path| path.starts_with('/'));
        paths.map(|path| path.trim_end_matches(['*', '/']).into()).collect()
    }

    pub fn flaws(&self, plan: &Plan, name: &str) -> Vec<Flaw> {
        let mut found =
            vec![(Flaw::Unreadable, self.has_unreadable_file || self.apache.contains(UNREADABLE))];
        for server in blocks_for(name, self.nginx.children("server")) {
            found.push((Flaw::Outdated, !self.has_unreadable_file && self.nginx_settings() != plan.nginx));
            found.extend(self.nginx_flaws(server));
        }
        // A Caddyfile with one site needs no braces.
        for site in blocks_for(
            name,
            self.caddy.block.iter().filter(|one| !one.block.is_empty()).chain([&self.caddy]).collect(),
        ) {
            found.extend(caddy_flaws(site, plan));
        }

        found.push((Flaw::RuleForPeer, self.is_apache() && self.apache.contains("CONN_REMOTE_ADDR")));

        let mut flaws = Vec::new();
        for (flaw, is_there) in found {
            if is_there && !flaws.contains(&flaw) {
                flaws.push(flaw);
            }
        }
        flaws
    }

    fn nginx_flaws(&self, server: &Directive) -> [(Flaw, bool); 9] {
        let is_on = |name| self.is_on(server, name);
        let is_unbuffered =
            |one: &&Directive| one.word(0).ends_with("_request_buffering") && one.word(1) == "off";
        let above_line = || server.block.iter().take_while(|one| !one.mentions(FOLDER));

        [
            (Flaw::NotFirst, above_line().any(|one| one.word(0) == "rewrite")),
            (Flaw::PageFirst, above_line().any(|one| page_for_502(one).is_some())),
            (Flaw::LocationPages, server.find("location").into_iter().any(hides_our_page)),
            (Flaw::HiddenPages, self.inherits_error_pages(server)),
            (
                Flaw::FrontController,
                server.find("error_page").into_iter().any(is_front_controller)
                    && !is_on("recursive_error_pages"),
            ),
            (Flaw::FileCache, is_on("open_file_cache")),
            (
                Flaw::UnbufferedBody,
                server.all().into_iter().chain(&self.nginx.block).any(|one| is_unbuffered(&one)),
            ),
            (Flaw::ClientCertificates, is_on("ssl_verify_client")),
            (Flaw::RuleForPeer, addresses::nginx_uses_connection(&self.nginx, server)),
        ]
    }

    /// The line has an `error_page`, so the block would no longer inherit any.
    pub fn inherits_error_pages(&self, server: &Directive) -> bool {
        server.children("error_page").is_empty()
            && self.nginx.children("error_page").iter().any(|page| statuses(page) != ["502"])
    }

    fn is_on(&self, server: &Directive, name: &str) -> bool {
        self.in_effect(server, name).iter().any(|one| one.word(1) != "off")
    }

    /// A server block inherits a directive only if it has none of that name.
    fn in_effect<'a>(&'a self, server: &'a Directive, name: &str) -> Vec<&'a Directive> {
        let own = server.children(name);
        if own.is_empty() { self.nginx.children(name) } else { own }
    }
}

/// The blocks that have this name and picored's line.
fn blocks_for<'a>(name: &str, blocks: Vec<&'a Directive>) -> Vec<&'a Directive> {
    let mut blocks = blocks_named(name, blocks);
    blocks.retain(|block| block.block.iter().any(|one| one.mentions(FOLDER)));
    blocks
}

/// If no block has the name, any may serve it.
fn blocks_named<'a>(name: &str, mut blocks: Vec<&'a Directive>) -> Vec<&'a Directive> {
    let has_name = |block: &&Directive| {
        let lists = block.children("server_name").into_iter().chain([*block]);
        lists
            .flat_map(|list| &list.words)
            .flat_map(|word| word.split([',', ':', '/', '"']))
            .any(|word| word == name)
    };

    if blocks.iter().any(has_name) {
        blocks.retain(has_name);
    }
    blocks
}

fn caddy_flaws(site: &Directive, plan: &Plan) -> [(Flaw, bool); 6] {
    let mentions = |block: &Directive, text| block.all().iter().any(|one| one.mentions(text));
    let peers = Vec::from_iter(plan.peers.iter().map(|peer| peer.addr));
    let namings = addresses::caddy_namings(site);
    let mut above_line = site.block.iter().take_while(|one| !one.mentions(FOLDER));

    [
        (Flaw::NotFirst, above_line.any(|one| one.word(0).starts_with("handle"))),
        (Flaw::ClientCertificates, mentions(site, "client_auth")),
        (Flaw::OwnErrorRoutes, mentions(site, "handle_errors") && mentions(site, "picored-web/Caddyfile")),
        (Flaw::RuleForPeer, addresses::caddy_uses_connection(site, &peers)),
        (Flaw::PeersAddress, namings.contains(&Naming::Server)),
        (Flaw::PeerInHeader, namings.contains(&Naming::Both)),
    ]
}

fn hides_our_page(location: &Directive) -> bool {
    let pages = location.children("error_page");
    let for_502 = pages.iter().find(|page| statuses(page).contains(&"502".into()));
    let has_application = location.all().iter().any(|one| one.word(0).ends_with("_pass"));
    has_application && !pages.is_empty() && !for_502.is_some_and(|page| page.mentions("@picored"))
}

fn is_front_controller(page: &Directive) -> bool {
    let statuses = statuses(page);
    statuses.iter().any(|status| status.starts_with('4')) && page.word(1 + statuses.len()) == "="
}

/// The words after the statuses of an `error_page`.
fn page_for_502(page: &Directive) -> Option<String> {
    let is_meant =
        page.word(0) == "error_page" && statuses(page).contains(&"502".into()) && !page.mentions("@picored");
    is_meant.then(|| page.words[1 + statuses(page).len()..].join(" "))
}

fn statuses(page: &Directive) -> &[String] {
    let count = page.words[1..].iter().take_while(|word| word.parse::<u16>().is_ok()).count();
    &page.words[1..=count]
}

/// An upper limit for the groups in a `server_name`.
fn captures(names: &Directive) -> usize {
    names.words.iter().map(|name| name.matches('(').count().min(9)).max().unwrap_or_default()
}

/// Such as `90` or `1m30s`.
fn nginx_time(text: &str) -> Option<Duration> {
    let units = [("s", 1), ("m", 60), ("h", 3_600), ("d", 86_400), ("", 1)];
    let seconds = |part: &str| {
        units.iter().find_map(|(suffix, unit)| {
            Some(u64::from(part.strip_suffix(suffix)?.parse::<u32>().ok()?) * unit)
        })
    };
    text.split_inclusive(char::is_alphabetic).map(seconds).sum::<Option<u64>>().map(Duration::from_secs)
}

fn bytes(size: &str) -> Option<u64> {
    let units = [("k", 1 << 10), ("m", 1 << 20), ("g", 1 << 30), ("", 1)];
    units.iter().find_map(|(suffix, unit)| size.strip_suffix(suffix)?.parse::<u64>().ok()?.checked_mul(*unit))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// `LINE` stands for picored's line, and `part` is a file that may be included.
    fn read(test: &str, nginx: &str, caddy: &str, part: &str) -> WebServers {
        let folder = std::env::temp_dir().join(format!("picored-{test}-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("nginx"), nginx.replace("LINE", "include /etc/picored-web/nginx.conf;"))
            .unwrap();
        fs::write(folder.join("caddy"), caddy.replace("LINE", "import /etc/picored-web/Caddyfile")).unwrap();
        fs::write(folder.join("a.part"), part).unwrap();

        let found = WebServers::at(&folder.join("nginx"), &folder.join("caddy"));
        fs::remove_dir_all(folder).unwrap();
        found
    }

    fn flaws(found: &WebServers) -> Vec<Flaw> {
        let plan = serde_json::json!({"node": "", "marks": "", "peers": [{"node": "", "addr": "::3"}], "sites": [], "nginx": found.nginx_settings()});
        found.flaws(&serde_json::from_value(plan).unwrap(), "a.test")
    }

    #[test]
    fn the_settings_of_nginx_are_found_past_comments_quotes_and_includes() {
        let nginx = r#"http { include *.part; # set_real_ip_from 0.0.0.0/0;
            error_page 502 /all.html; server{server_name b.test ~^(a)(b)$;}
            server { server_name A.test www.a.test; set $a "}\";#"; set $b ${a}x;
                     error_page 500 502 =503 "/so rry"; location ~ "a{2}" { client_max_body_size 2G; } } }"#;
        let part = "set_real_ip_from 192.0.2.0/24;\r\nreal_ip_header CF-Connecting-IP;\r\ninclude a.part;";

        let expected = serde_json::json!({
            "trusted": ["192.0.2.0/24"],
            "address_headers": ["cf-connecting-ip", "x-real-ip"],
            "resets": [],
            "captures": 2,
            "body_max": 2_u64 << 30,
            "pages": {"/all.html": ["b.test"], "=503 \"/so rry\"": ["a.test"]},
        });
        assert_eq!(serde_json::json!(read("settings", nginx, "", part).nginx_settings()), expected);
    }

    #[test]
    fn merged_headers_are_not_added_again_on_the_way() {
        let found = read("merge", "http { add_header_inherit merge; server { LINE } }", "", "");
        assert_eq!(found.nginx_settings().resets, ["add_header_inherit on"]);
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
            assert_eq!(flaws(&read("nginx", &nginx, "", "")), Vec::from_iter(expected), "{nginx}");
        }
    }

    #[test]
    fn a_file_cache_delays_the_mark_for_as_long_as_it_is_valid() {
        for (http, seconds) in [
            ("", 0),
            ("open_file_cache max=9;", 60),
            ("open_file_cache max=9; open_file_cache_valid 1m30s;", 90),
        ] {
            let found = read("cache", &format!("http {{ {http} server {{ LINE }} }}"), "", "");
            assert_eq!(found.mark_delay("a.test").as_secs(), seconds);
        }
    }

    #[test]
    fn the_pools_go_into_a_folder_of_the_http_block_once_nginx_has_the_line() {
        for (http, expected) in [
            (
                "include sites/*; include conf.d/*.conf; server { LINE }",
                Some("/etc/nginx/conf.d/picored.conf"),
            ),
            ("include conf.d/*.conf; server { }", None),
            ("server { LINE include default.d/*.conf; }", None),
            ("include conf.d/*.conf; include /etc/picored-web/nginx-http.conf; server { LINE }", None),
        ] {
            assert_eq!(
                read("pools", &format!("http {{ {http} }}"), "", "").pools_file(),
                expected.map(PathBuf::from)
            );
        }
    }

    #[test]
    fn the_folders_of_a_site_s_own_challenges_are_found() {
        let nginx = "http { server { location /.well-known { root /srv/other; } }
            server { LINE location ^~ /.well-known/acme-challenge/ { alias /srv/tokens/; }
            location ~ ^/.well-known/acme-challenge/(.*) { alias /srv/$1; } location /.well-known { root /srv/a; }
            location /.well-known/other { root /srv/b; } } }";
        let apache = "Alias /.well-known/acme-challenge/ \"/srv/apache/\"".into();
        let found = WebServers { apache, ..read("challenges", nginx, "", "") }.challenges();
        assert_eq!(found.folders, ["/srv/tokens", "/srv/a/.well-known/acme-challenge", "/srv/apache"]);
    }

    #[test]
    fn a_rule_of_apache_for_the_connection_counts_only_beside_the_line() {
        let rule = "Require expr %{CONN_REMOTE_ADDR} == '192.0.2.1'";
        let with = |apache| flaws(&WebServers { apache, ..read("apache", "", "", "") });
        assert_eq!(with(rule.into()), []);
        assert_eq!(with(format!("Include {FOLDER}/apache.conf\n{rule}")), [Flaw::RuleForPeer]);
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
            (
                "(own) {\n@a not remote_ip ::1\n}\na.test,\nb.test {\nLINE\nimport own\n}",
                Some(Flaw::RuleForPeer),
            ),
            ("b.test {\nLINE\n@a remote_ip ::1\n}\nhttps://a.test {\nLINE\n}", None),
        ] {
            assert_eq!(flaws(&read("caddy", "", caddy, "")), Vec::from_iter(expected), "{caddy}");
        }
    }
}
