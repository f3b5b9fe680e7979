//! Debian's WordPress on a pair with one MariaDB, released as `etc/docs/releases.md` says, while an author works.

use std::path::Path;

use serde_json::json;

use crate::first_cluster::start_php;
use crate::machines::{Machine, Net, wait_for};
use crate::recipes::code_blocks;
use crate::site::{ADDRESSES, DEPLOY, deploy, dns, edit, init, with_bind};
use crate::support::{Folder, skip};

const PAIR: [&str; 2] = ["fra1", "par1"];
pub const ROOT: &str = "/var/www/www.example.com";
const PLUGINS: &str = "~/site/wp-content/mu-plugins";
pub const LINE: &str = "include /etc/picored-web/nginx.conf;";

#[test]
fn an_author_loses_nothing_in_a_release_a_fatal_plugin_a_failed_migration_and_a_rollback() {
    let uploads = Folder::new();
    let Some(net) = installed(&uploads) else { return };
    let desk = net.at("desk");
    desk.run("cd; python3 -u /srv/picored/tests/servers/wordpress/author.py >visits 2>&1 &");
    expect_release(desk, "one");

    build(desk, "two", "CREATE TABLE IF NOT EXISTS orders (id INT)");
    let said = deploy(desk, "--release");
    assert!(!said.contains("WARNING") && !said.contains("cannot prove"));
    net.at("dns").run("mariadb wp -e 'SELECT * FROM orders'");
    expect_release(desk, "two");

    // The health page does not get as far as this hook.
    desk.write(
        &format!("{PLUGINS}/fatal.php"),
        "<?php add_action('template_redirect', fn() => no_such_function());",
    );
    is_taken_back(&net, "http 500 at the home page");
    desk.run(&format!("rm {PLUGINS}/fatal.php"));

    build(desk, "three", "ALTER TABLE missing ADD price INT");
    is_taken_back(&net, "the release failed (exit 1)");

    assert!(deploy(desk, "--rollback").contains("was already"), "the first one only ends the failed release");
    deploy(desk, "--rollback");
    expect_release(desk, "one");
    assert!(deploy(desk, "--status").contains("was taken back"));
    println!("{}", desk.run("pkill python3; wc -l ~/visits"));
}

fn installed(uploads: &Folder) -> Option<Net> {
    is_available()?;
    let net = with_bind("203.0.113.10 fra1\n198.51.100.7 par1", "")?;
    let desk = net.at("desk");
    start_database(net.at("dns"));

    desk.run(&format!("cp -rL /usr/share/wordpress ~/site; mkdir {PLUGINS}"));
    desk.write(
        "~/site/health.php",
        &from_manual("Cache-Control").replace("/vendor/autoload.php", "/wp-load.php"),
    );
    desk.write("~/picored.releases.json", from_manual("\"shared\""));
    build(desk, "one", "SELECT 1");
    init(
        desk,
        "https://www.example.com/health.php --mail you@example.com",
        "fra1=203.0.113.10,par1=198.51.100.7",
    );
    edit(desk, |file| {
        file["apps"]["web"]["version"] = json!(format!("{ROOT}/current/.version"));
        // These only shorten the test.
        file["apps"]["web"]["interval"] = json!("5s");
        file["apps"]["web"]["grace"] = json!("5s");
        file["handlers"]["mail"]["group"] = json!("1s");
    });

    for server in PAIR.map(|name| net.at(name)) {
        server.run("mkdir /var/www; mount -t tmpfs -o mode=755 disk /var/www");
        let storage = format!("{ROOT}/shared/wp-content/uploads");
        server.show(&uploads.file("."), &storage);
        server.write(&format!("{ROOT}/shared/wp-config.php"), SETTINGS);
        server
            .run(&format!("mount -o remount,bind,rw {storage}; chown www-data {ROOT}/shared/wp-config.php"));
        start_php(server);
    }
    deploy(desk, "--release");
    for line in ["", LINE] {
        PAIR.iter().for_each(|name| serve(net.at(name), line, ""));
        deploy(desk, "");
    }
    Some(net)
}

pub fn is_available() -> Option<()> {
    Net::new(&["php", "mariadbd"])?;
    if !Path::new("/usr/share/wordpress").exists() {
        skip("no WordPress here");
        return None;
    }
    Some(())
}

pub fn start_database(machine: &Machine) {
    let options = "--no-defaults --user=root --datadir=/var/db --innodb-log-file-size=8M";
    machine.run(&format!(
        "mkdir -p /run/mysqld; mariadb-install-db {options} --force >/dev/null
         mariadbd {options} --skip-name-resolve >/var/log/mariadb 2>&1 &"
    ));
    let create = "mariadb -e \"CREATE DATABASE wp; GRANT ALL ON wp.* TO wp IDENTIFIED BY 'secret'\"";
    wait_for("MariaDB", || machine.try_run(create).then_some(()));
}

/// The manual's block, with its lines for Debian's snippet and for assets.
pub fn serve(server: &Machine, line: &str, folder: &str) {
    let (block, _) = from_manual("/current;").split_once("root ").expect("a root");
    let block = block.replace(LINE, line).replace("listen 80;", "listen 80; listen 443 ssl;");
    let locations =
        [from_manual("snippets/"), from_manual("current.next")].concat().replace("/public", folder);
    server.write(
        "/etc/nginx/nginx.conf",
        &format!(
            "user www-data; events {{ }} pid /run/nginx.pid;
             http {{ include mime.types; ssl_certificate site.pem; ssl_certificate_key site.key; {block}{locations}}} }}"
        ),
    );
    server.reload("nginx");
}

pub fn from_manual(words: &str) -> &'static str {
    let pages =
        [include_str!("../../../etc/docs/first-cluster.md"), include_str!("../../../etc/docs/releases.md")];
    pages.into_iter().flat_map(code_blocks).find(|block| block.contains(words)).expect(words)
}

/// Each release has a style sheet of its own name, and a migration.
fn build(desk: &Machine, name: &str, migration: &str) {
    let style = format!("wp_enqueue_style('own', '/wp-content/mu-plugins/{name}.css')");
    desk.write(
        &format!("{PLUGINS}/style.php"),
        &format!("<?php add_action('wp_enqueue_scripts', fn() => {style});"),
    );
    desk.write("~/site/migrate.php", &MIGRATE.replace("SQL", migration));
    desk.run(&format!("cd {PLUGINS}; rm -f *.css; echo 'body {{}}' >{name}.css; chmod -R a+rX ~/site"));
}

fn is_taken_back(net: &Net, why: &str) {
    let desk = net.at("desk");
    let (code, said) = desk.code(&format!("{DEPLOY} --release 2>&1"));
    println!("{said}");
    assert!(code == 1 && said.contains(why) && said.contains("Not touched: par1"));
    expect_release(desk, "two");

    let has_mail = |name: &&str| net.at(name).code("cat /var/mail/root").1.contains(why);
    wait_for("the mail", || PAIR.iter().any(has_mail).then_some(()));
}

/// Waits for new visits at both servers. The author stops at his first loss.
fn expect_release(desk: &Machine, name: &str) {
    let before = desk.run("cat ~/visits").lines().count();
    let visits = wait_for("the author", || {
        let visits = desk.run("cat ~/visits");
        assert!(!visits.contains("Traceback"), "{visits}");
        (visits.lines().count() > before + PAIR.len()).then_some(visits)
    });
    assert!(visits.lines().rev().take(PAIR.len()).all(|line| line.ends_with(name)), "{visits}");
    assert_eq!(dns(desk), ADDRESSES[1..]);
}

pub const SETTINGS: &str = "<?php
const DB_NAME = 'wp', DB_USER = 'wp', DB_PASSWORD = 'secret', DB_HOST = '192.0.2.53';
const WP_HOME = 'https://www.example.com', WP_SITEURL = WP_HOME;
const WP_HTTP_BLOCK_EXTERNAL = true, DISABLE_WP_CRON = true;
$table_prefix = 'wp_';
require_once ABSPATH . 'wp-settings.php';
";

pub const MIGRATE: &str = "<?php
const WP_INSTALLING = true;
function wp_new_blog_notification() {}
require __DIR__ . '/wp-load.php';
require ABSPATH . 'wp-admin/includes/upgrade.php';
add_filter('pre_http_request', fn() => new WP_Error('offline'));
is_blog_installed() || wp_install('Shop', 'author', 'author@example.com', false, '', 'secret');
exit($wpdb->query('SQL') === false ? 1 : 0);
";
