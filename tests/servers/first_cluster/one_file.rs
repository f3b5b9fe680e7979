//! Follows the tutorial with the one file, adds a third server from a folder that was lost and rebuilt, and removes
//! the second.

use serde_json::Value;

use super::output::shows;
use super::{SERVERS, SITE, empty_servers, index, pages, start_php};
use crate::certificates::moving::wait_for_dns;
use crate::machines::{Machine, wait_for};
use crate::one_file::stage::finished;
use crate::one_file::terminal::converse;
use crate::recipes::code_blocks;

const AGREES: [(&str, &str); 2] = [("Add it?", "y"), ("Go live?", "y")];

fn blocks<const N: usize>(page: &str) -> [&str; N] {
    Vec::from_iter(code_blocks(page)).try_into().expect("the test uses every block")
}

#[test]
fn the_tutorial_leads_to_two_servers_and_the_next_page_to_three() {
    let [health, first, first_output, _apt, copy, nginx, certbot, second, second_output] =
        blocks(include_str!("../../../etc/docs/tutorial.md"));
    let [entry, apply, third, third_output, leave, leave_output, retire, retire_output] =
        blocks(include_str!("../../../etc/docs/servers.md"));
    let [_, change, change_output, rebuild] = blocks(include_str!("../../../etc/docs/install.md"));

    let Some(net) = empty_servers(&[]).map(finished) else { return };
    let (desk, [fra1, par1, nyc1]) = (net.at("desk"), SERVERS.map(|name| net.at(name)));
    let set_up_site = |server: &Machine| {
        server.write("/etc/nginx/nginx.conf", super::NGINX);
        server.write(SITE, nginx);
        start_php(server);
        server.run(&format!("echo nameserver 192.0.2.53 >/etc/resolv.conf; nginx; {certbot}"));
    };
    fra1.write("/var/www/html/index.php", &index("first"));
    fra1.write("/var/www/html/vendor/autoload.php", "");
    fra1.write("/var/www/html/health.php", health);
    fra1.run("chmod -R a+rX /var/www");
    set_up_site(fra1);

    let key = desk.run("cat ~/dns.env");
    let answers = [
        ("Site [", "https://www.example.com/health.php"),
        ("Text that", "OK"),
        ("This server", ""),
        ("The other servers", "par1=198.51.100.7"),
        ("Primary server", ""),
        ("DNS provider", "bind"),
        ("name server", ""),
        ("(not shown)", key.trim()),
        ("for alerts", "you@example.com"),
    ];
    shows(first_output, &converse(desk, first, &[&answers[..], &AGREES].concat()));
    wait_for_dns(&net, &["fra1"]);

    desk.run(copy);
    set_up_site(par1);
    shows(second_output, &converse(desk, second, &AGREES));
    wait_for_dns(&net, &["fra1", "par1"]);

    desk.run(&format!("set -e; cd; rm -r picored-setup; {rebuild}"));
    let text = desk.run("cat ~/picored-setup/picored.json");
    let mut file: Value = serde_json::from_str(&text).expect("JSON");
    file["nodes"]["nyc1"] =
        serde_json::from_str::<Value>(&format!("{{{entry}}}")).expect("JSON")["nyc1"].take();
    desk.write("~/picored-setup/picored.json", &format!("{file:#}"));
    assert_eq!(
        change.replace("203.0.113.10", "$server").lines().filter(|line| apply.contains(line)).count(),
        2
    );
    shows(change_output, &converse(desk, &format!("set -e; {apply}"), &[("Go live?", "y"); 2]));

    desk.run(&copy.replace("198.51.100.7", "192.0.2.5"));
    set_up_site(nyc1);
    shows(third_output, &converse(desk, third, &AGREES));
    wait_for_dns(&net, &SERVERS);
    assert_eq!(pages(desk, "www"), ["first OK"; 3]);

    // Without the server that was added last, the file is an earlier version.
    fra1.write("/tmp/earlier.json", &text);
    let (code, said) = fra1.code("picored install --yes /tmp/earlier.json");
    assert!(code == 1 && said.contains("goes back to an earlier version"), "{said}");

    shows(leave_output, &converse(desk, leave, &[("Take it out?", "y"), ("Remove picored", "y")]));
    wait_for_dns(&net, &["fra1", "nyc1"]);
    // An operator takes long enough for the daemons to notice that par1 lacks the line.
    wait_for("nyc1's next test", || nyc1.code("picored status").1.contains("web partly").then_some(()));
    file["nodes"].as_object_mut().expect("an object").remove("par1");
    desk.write("~/picored-setup/picored.json", &format!("{file:#}"));
    shows(retire_output, &converse(desk, &format!("set -e; {retire}"), &[("Go live?", "y"); 2]));
    assert!(!fra1.try_run("grep -rF 198.51.100.7 /etc/picored-web /etc/picored-acme"));
}
