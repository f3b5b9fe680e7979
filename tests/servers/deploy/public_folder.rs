//! The manual's recipes for PHP with a `public` folder, and for changing a secret. The site has Laravel's layout.

use serde_json::json;

use crate::first_cluster::start_php;
use crate::machines::{Machine, Net};
use crate::site::{ADDRESSES, DEPLOY, deploy, edit, init, with_bind};
use crate::wordpress::{LINE, ROOT, from_manual, serve};

const PAIR: [&str; 2] = ["fra1", "par1"];

/// Only a visitor who keeps cookies gets the page.
const INDEX: &str = r#"<?php
if (!isset($_COOKIE['language'])) { setcookie('language', 'en'); header('Location: /en'); exit; }
$settings = parse_ini_file(__DIR__ . '/../.env');
file_put_contents(__DIR__ . '/../storage/framework/views/home', '') === 0 || http_response_code(500);
$cached = count(preg_grep('/index.php/', array_keys(opcache_get_status()['scripts'])));
echo "<html><script src='/app.js'></script>$settings[DB_PASSWORD] password, $cached cached</html>";
"#;

#[test]
fn the_source_stays_hidden_a_secret_changes_and_a_release_without_its_script_goes_back() {
    let Some(net) = installed() else { return };
    let desk = net.at("desk");
    both_answer(desk, "/app.js", "built");
    both_answer(desk, "/resources/app.js", "old password");

    let command = from_manual("DB_PASSWORD").trim().replace(" picored.json", "");
    deploy(desk, command.strip_prefix("scripts/deploy").expect("a command"));
    both_answer(desk, "/", "new password");

    desk.write("~/site/public/app.js", "built again");
    assert!(!deploy(desk, "--release").contains("cannot prove"));
    both_answer(desk, "/app.js", "built again");
    both_answer(desk, "/", "new password, 1 cached");

    desk.run("sed -i s/app.js/never-built.js/ ~/site/public/index.php");
    let (code, said) = desk.code(&format!("{DEPLOY} --release 2>&1"));
    assert!(code == 1 && said.contains("/never-built.js") && said.contains("Not touched: par1"), "{said}");
    both_answer(desk, "/", "/app.js");
}

fn installed() -> Option<Net> {
    Net::new(&["php"])?;
    let net = with_bind("203.0.113.10 fra1\n198.51.100.7 par1", "")?;
    let desk = net.at("desk");
    let health = from_manual("Cache-Control").replace("'/", "'/../");
    for (file, text) in [
        ("public/index.php", INDEX),
        ("public/health.php", &health),
        ("public/app.js", "built"),
        ("resources/app.js", "source"),
        ("vendor/autoload.php", ""),
        ("artisan", "<?php exit(is_readable('.env') ? 0 : 1);"),
    ] {
        desk.write(&format!("~/site/{file}"), text);
    }
    desk.write("~/picored.releases.json", from_manual("artisan"));

    init(desk, "https://www.example.com/health.php", "fra1=203.0.113.10,par1=198.51.100.7");
    edit(desk, |file| {
        file["apps"]["web"]["version"] = json!(format!("{ROOT}/current/.version"));
        // These only shorten the test.
        file["apps"]["web"]["interval"] = json!("5s");
        file["apps"]["web"]["grace"] = json!("5s");
    });

    desk.write("~/production.env", "DB_PASSWORD=old\n");
    for address in &ADDRESSES[1..] {
        desk.run(&format!("cd; {}", from_manual("production.env").replace("203.0.113.10", address)));
    }
    PAIR.iter().for_each(|name| start_php(net.at(name)));
    deploy(desk, "--release");
    for line in ["", LINE] {
        PAIR.iter().for_each(|name| serve(net.at(name), line, "/public"));
        deploy(desk, "");
    }
    Some(net)
}

#[track_caller]
fn both_answer(desk: &Machine, path: &str, words: &str) {
    for address in &ADDRESSES[1..] {
        let page = desk.run(&format!(
            "curl -ksS -b language=en --connect-to ::{address}: https://www.example.com{path}"
        ));
        assert!(page.contains(words), "{address}{path}: {page}");
    }
}
