//! The README's walk with WordPress, whose home page then grows past 500 kB and later loses its closing tags.

use std::time::Duration;

use super::stage::{self, PAR1, SERVERS};
use super::{CLOUDFLARE_AND_CHAT, Login, SITE_AND_SERVERS, install_on_both};
use crate::certificates::moving::wait_for_dns;
use crate::machines::{Net, wait_for, wait_up_to};

const GROW: &str = r#"<?php
require '/var/www/wp-load.php';
$text = '<!-- wp:paragraph --><p>' . str_repeat('We have opened another shop. ', 40) . '</p><!-- /wp:paragraph -->';
$page = wp_insert_post(['post_type' => 'page', 'post_status' => 'publish', 'post_content' => str_repeat($text, 420)]);
update_option('page_on_front', $page);
update_option('show_on_front', 'page');
"#;
const MINIFIER: &str = "<?php ob_start(fn($page) => str_replace(['</body>', '</html>'], '', $page));";

#[test]
fn wordpress_fails_over_after_its_home_page_has_grown_and_after_a_minifier() {
    let Some(net) = stage::with_wordpress() else { return };
    let servers = SERVERS.map(|name| net.at(name));
    stage::move_to_cloudflare(&net);
    install_on_both(&net, Login::Root, &[&SITE_AND_SERVERS[..], &CLOUDFLARE_AND_CHAT].concat());
    assert!(servers[0].run("cat /etc/picored.json").contains("</html>"));

    servers[0].write("/tmp/grow.php", GROW);
    servers[0].run("php /tmp/grow.php; umount /usr/bin/curl");
    let page =
        servers[0].run(&format!("curl -sf --resolve www.example.com:443:{PAR1} https://www.example.com/"));
    assert!(page.len() > 500_000 && page.contains("</html>"), "{} bytes", page.len());
    servers[0].run("picored doctor");

    // par1 returns only by checks of the long page.
    fail_over(&net, 1);
    wait_for("status", || servers[0].try_run("picored status").then_some(()));
    assert!(!net.at("dns").run("cat /srv/chat").contains("SITE"));
    println!("{}", servers[0].run(&format!("python3 - <<'END'\n{}END", include_str!("check_costs.py"))));

    for server in servers {
        server.run("mkdir -p /var/www/wp-content/mu-plugins");
        server.write("/var/www/wp-content/mu-plugins/minifier.php", MINIFIER);
        server.run("chmod -R a+rX /var/www/wp-content/mu-plugins");
    }
    wait_for_alerts(&net, "all servers answer", 1);
    fail_over(&net, 2);
}

/// Stops PHP on par1 until it has left DNS, and the chat has this many alerts about that.
fn fail_over(net: &Net, alerts: usize) {
    let par1 = net.at("par1");
    wait_for_dns(net, &SERVERS);

    par1.run("pkill php-fpm");
    wait_for_dns(net, &["fra1"]);
    wait_for_alerts(net, "par1 is down (http 502) and was removed", alerts);

    stage::start_wordpress(par1);
    wait_for_dns(net, &SERVERS);
}

fn wait_for_alerts(net: &Net, words: &str, count: usize) {
    let has_come = || net.at("dns").run("cat /srv/chat").matches(words).count() >= count;
    wait_up_to(Duration::from_mins(2), words, || has_come().then_some(()));
}
