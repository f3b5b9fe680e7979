//! Follows `etc/docs/first-cluster.md` and `server-down.md` with real nginx, PHP-FPM, certbot and BIND, while a visitor asks every address.

mod one_file;
pub mod output;
mod systemd;

use serde_json::json;

use self::output::shows;
use crate::certificates::moving::{start_pebble, wait_for_dns, wait_for_visit};
use crate::certificates::web::{CERTBOT, PROGRAMS};
use crate::machines::{Machine, Net, wait_for};
use crate::recipes::code_blocks;
use crate::site::{self, ADDRESSES, THREE};
use crate::three_servers::FOR_BIND;

const SERVERS: [&str; 3] = ["fra1", "par1", "nyc1"];
const SITE: &str = "/etc/nginx/sites-enabled/www.example.com";
/// Of the first deploy, which finds only that certificates are missing.
const WORDS_MAX: usize = 250;

/// The page's blocks, in their order.
struct Page {
    health: &'static str,
    init: &'static str,
    copy: &'static str,
    deploy: &'static str,
    nginx: &'static str,
    certbot: &'static str,
    deploy_output: &'static str,
    status: &'static str,
    recipe: &'static str,
    release: &'static str,
    nginx_for_releases: &'static str,
    version: &'static str,
    reload: &'static str,
    release_output: &'static str,
    rollback: &'static str,
    sites: &'static str,
}

impl Page {
    fn read() -> Self {
        let blocks = code_blocks(include_str!("../../../etc/docs/first-cluster.md"));
        // three_servers.rs runs the block that follows the events.
        let mut blocks = blocks.filter(|block| !block.contains("picored events"));
        let mut next = || blocks.next().expect("a block");
        assert!(next().starts_with("apt"));
        let page = Self {
            health: next(),
            init: next(),
            copy: next(),
            deploy: next(),
            nginx: next(),
            certbot: next(),
            deploy_output: next(),
            status: next(),
            recipe: next(),
            release: next(),
            nginx_for_releases: next(),
            version: next(),
            reload: next(),
            release_output: next(),
            rollback: next(),
            sites: next(),
        };
        assert_eq!(blocks.next(), None, "the test uses every block");
        page
    }
}

#[test]
fn a_php_site_moves_to_three_servers_and_gets_a_second_site_a_release_and_a_rollback() {
    let Some(net) = empty_servers(&[]) else { return };
    let (page, desk) = (Page::read(), net.at("desk"));
    for server in SERVERS.map(|name| net.at(name)) {
        server.write("/etc/nginx/nginx.conf", NGINX);
        start_php(server);
        server.run("nginx");
    }
    start_php_site(&net, &page);
    start_visitor(desk);

    init(desk, &page, "--mail you@example.com");
    move_to_three_servers(&net, &page);
    release_and_roll_back(&net, &page);
    output::php_stops(&net);
    add_a_second_site(&net, &page);

    desk.run("pkill -x python3");
    assert_eq!(desk.code("grep -v ' OK$' ~/visits").1, "", "requests were lost");
}

/// No web server runs yet, and DNS has only fra1.
fn empty_servers(more_programs: &[&str]) -> Option<Net> {
    Net::new(&[&PROGRAMS[..], &["php"], more_programs].concat())?;
    let net = site::with_bind(THREE, "shop A 203.0.113.10")?;
    net.at("dns").run("sed -i '/AAAA/d; s/198.18.0.99/203.0.113.10/' /var/lib/bind/example.com");
    site::new_dns_key(&net);
    start_pebble(&net);

    for server in SERVERS.map(|name| net.at(name)) {
        wait_for("port 80 to be free", || (!server.try_run("pkill -x nginx")).then_some(()));
        server.run("rm -rf /etc/letsencrypt; mkdir -p /var/www/html");
        server.write("/etc/letsencrypt/cli.ini", CERTBOT);
    }
    Some(net)
}

/// Debian's service, under the name that the manual has.
pub fn start_php(server: &Machine) {
    server.run(
        "mkdir -p /run/php; [ -e /etc/init.d/php8.2-fpm ] || ln -s /etc/init.d/php*-fpm /etc/init.d/php8.2-fpm
         $(ls /usr/sbin/php-fpm* | head -n 1); ln -sf /run/php/php[0-9]*-fpm.sock /run/php/php-fpm.sock",
    );
}

fn start_php_site(net: &Net, page: &Page) {
    let fra1 = net.at("fra1");
    let before = page.nginx.replace("include /etc/picored-web/nginx.conf;", "");
    fra1.write(SITE, &before);
    fra1.run("mkdir /var/www/html/vendor; : >/var/www/html/vendor/autoload.php");
    fra1.run(&format!("printf '{}' >/var/www/html/index.php", index("first")));
    fra1.run(page.certbot);
    net.at("desk").write("~/site/index.php", &index("first"));
}

fn start_visitor(desk: &Machine) {
    desk.run("python3 /srv/picored/tests/servers/certificates/visitor.py www.example.com >~/visits 2>&1 &");
    wait_for_visit(desk, "203.0.113.10");
}

fn init(desk: &Machine, page: &Page, options: &str) {
    let is_needed = |line: &&str| *line != "make static" && !line.contains("CLOUDFLARE_API_TOKEN");
    let init = Vec::from_iter(page.init.lines().filter(is_needed)).join("\n");
    succeeds(desk, &init.replace("--dns cloudflare", &format!("{FOR_BIND} {options}")));
    // There is no Internet here for the other witnesses.
    site::edit(desk, |file| file["safety"]["witness"] = json!(["tcp://192.0.2.53:53"]));
}

fn move_to_three_servers(net: &Net, page: &Page) {
    let [desk, fra1] = ["desk", "fra1"].map(|name| net.at(name));
    desk.write("~/site/health.php", page.health);
    desk.write("~/site/vendor/autoload.php", "");
    succeeds(desk, page.copy);

    let (code, said) = types(desk, page.deploy);
    assert!(code == 1 && said.matches("FAIL").count() == 1 && !said.contains("firewall"));
    assert!(said.split_whitespace().count() <= WORDS_MAX && said.ends_with("Deploy again.\n"));
    wait_for_dns(net, &["fra1"]);

    fra1.run(&format!("sed -i '/^server {{/a include /etc/picored-web/nginx.conf;' {SITE}"));
    fra1.reload("nginx");
    for server in ["par1", "nyc1"].map(|name| net.at(name)) {
        server.write(SITE, page.nginx);
        server.run(page.certbot);
    }

    let said = succeeds(desk, page.deploy);
    assert!(said.contains("The hand-over works") && !said.contains("WARNING"));
    shows(page.deploy_output, &said);
    wait_for_dns(net, &SERVERS);
    succeeds(desk, page.status);
    ADDRESSES.into_iter().for_each(|address| wait_for_visit(desk, address));
}

fn add_a_second_site(net: &Net, page: &Page) {
    let desk = net.at("desk");
    let for_shop = |text: &str| {
        text.replace("www.example.com", "shop.example.com")
            .replace("~/site", "~/shop")
            .replace("--site web", "--site shop")
    };
    desk.write("~/shop/index.php", &index("shop"));
    desk.run("cp -r ~/site/health.php ~/site/vendor ~/shop");
    let line = for_shop(page.recipe.lines().nth(1).expect("the site's line")).replace("web", "shop");
    desk.write(
        "~/picored.releases.json",
        &desk.run("cat ~/picored.releases.json").replacen('{', &format!("{{{line},"), 1),
    );

    succeeds(desk, &for_shop(page.release));
    for server in SERVERS.map(|name| net.at(name)) {
        server.write(&for_shop(SITE), &for_shop(page.nginx_for_releases));
        server.run(&for_shop(page.certbot));
    }
    insert(desk, page.sites, "\"apps\": {");
    site::edit(desk, |file| file["nodes"]["par1"]["apps"] = json!(["web", "shop"]));

    let said = succeeds(desk, page.deploy);
    assert!(
        said.contains("add the site shop") && !said.contains("remove the site") && !said.contains("WARNING")
    );
    assert_eq!(site::answers(desk, "shop.example.com A"), ADDRESSES);
    assert_eq!(pages(desk, "shop"), ["shop OK"; 3]);
    succeeds(desk, page.status);
}

fn release_and_roll_back(net: &Net, page: &Page) {
    let desk = net.at("desk");
    desk.write("~/picored.releases.json", page.recipe);
    succeeds(desk, page.release);

    let (old_root, root) = ("/var/www/html", "/var/www/www.example.com/current");
    assert!(page.nginx.replace(old_root, root).ends_with(page.nginx_for_releases));
    for server in SERVERS.map(|name| net.at(name)) {
        server.run(&format!("sed -i 's|{old_root}|{root}|' {SITE}"));
        server.reload("nginx");
    }

    insert(desk, page.version, "\"checks\"");
    succeeds(desk, page.deploy);
    desk.write(
        "~/picored.releases.json",
        &page.recipe.replace("\"quick", &format!("{}\"quick", page.reload)),
    );

    desk.write("~/site/index.php", &index("second"));
    desk.write("~/site/.env", "PASSWORD=denied");
    let said = succeeds(desk, page.release);
    shows(page.release_output, &said);
    assert!(!said.contains("cannot prove"));
    assert!(!said.contains("get errors") && !said.contains("WARNING"));
    assert_eq!(pages(desk, "www"), ["second OK"; 3]);

    succeeds(desk, page.rollback);
    assert_eq!(pages(desk, "www"), ["first OK"; 3]);
}

fn index(release: &str) -> String {
    format!("<?php echo \"{release} OK\";")
}

/// What each server answers.
fn pages(desk: &Machine, site: &str) -> [String; 3] {
    let curl = "curl -sS --cacert ~/root.pem --connect-to";
    ADDRESSES.map(|address| desk.run(&format!("{curl} ::{address}: https://{site}.example.com/")))
}

fn insert(desk: &Machine, text: &str, before: &str) {
    let file = desk.run("cat ~/picored.json");
    desk.write("~/picored.json", &file.replacen(before, &format!("{text}{before}"), 1));
}

/// The operator answers each question with yes.
fn types(desk: &Machine, commands: &str) -> (i32, String) {
    let (code, said) = desk.code(&format!("cd /srv/picored; yes | {{ set -e; {commands}\n}} 2>&1"));
    println!("$ {commands}{said}");
    (code, said)
}

#[track_caller]
fn succeeds(desk: &Machine, commands: &str) -> String {
    let (code, said) = types(desk, commands);
    assert_eq!(code, 0);
    said
}

const NGINX: &str = "user www-data;
events { }
pid /run/nginx.pid;
error_log /var/log/nginx/error.log;
http {
    include /etc/nginx/sites-enabled/*;
}
";
