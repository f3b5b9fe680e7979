//! Many sites from one `init`.

use crate::site::{ADDRESSES, DEPLOY, NODES, THREE, deploy, init, with_bind};

#[test]
fn twenty_sites_from_one_init_get_all_their_names_into_dns() {
    let Some(net) = with_bind(THREE, "shop7 A 198.18.0.99") else { return };
    let desk = net.at("desk");
    let names: Vec<_> =
        (0..20).flat_map(|n| ["", "www."].map(|www| format!("{www}shop{n}.example.com"))).collect();
    init(desk, &format!("{} --each --mail root", names.join(" ")), NODES);

    net.at("par1").run("nginx -s stop");
    let (code, said) = desk.code(&format!("{DEPLOY} 2>&1"));
    let counts = ["  FAIL", "Start the web server", "firewall"].map(|text| said.matches(text).count());
    assert_eq!((code, counts), (1, [4, 1, 0]), "one fault is not told for every site: {said}");
    net.at("par1").run("nginx");

    let said = deploy(desk, "");
    assert!(said.contains("All tests have passed on fra1, nyc1, par1"), "{said}");
    let answers = desk.run(&format!("dig +noall +answer @192.0.2.53 {}", names.join(" ")));
    for name in names {
        let lines = answers.lines().filter(|line| line.starts_with(&name));
        let mut addresses: Vec<_> = lines.filter_map(|line| line.split_whitespace().last()).collect();
        addresses.sort_unstable();
        assert_eq!(addresses, ADDRESSES, "{name}");
    }
    let plan = net.at("fra1").run("picored sync dns-shop7-example-com --dry-run");
    assert!(plan.contains("shop7.example.com") && !plan.contains("no dry run"), "{plan}");
}
