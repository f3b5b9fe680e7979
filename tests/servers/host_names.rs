//! par1 stands at home behind a router, and `nodes` has its host name. Each night the line gets a new address, and a
//! stranger gets the old one.

use std::time::Instant;

use crate::pair::{BY_NAME, FRA1, PAR1, Pair, Web, within};
use crate::recipes::code_blocks;
use crate::site;

const PAGE: &str = include_str!("../../etc/docs/addresses.md");

/// What goes with a change of the address.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Night {
    Ordinary,
    /// DNS keeps the old address until picored has removed it, and then gives the one before that for a while.
    OutdatedAnswer,
    /// The line changes twice, and DNS first gives the address in between, which par1 has never seen.
    SkippedAddress,
    /// fra1 has been down for a while.
    PeerIsDown,
    /// fra1 dies at the same moment.
    PeerDies,
}

impl Night {
    fn has_peer(self) -> bool {
        !matches!(self, Self::PeerIsDown | Self::PeerDies)
    }
}

const TEN_NIGHTS: [Night; 10] = {
    use Night::*;
    [
        Ordinary,
        Ordinary,
        Ordinary,
        PeerIsDown,
        Ordinary,
        OutdatedAnswer,
        SkippedAddress,
        PeerDies,
        Ordinary,
        PeerIsDown,
    ]
};

struct Home {
    pair: Pair,
    /// The line's addresses so far. The stranger has all but the last.
    addresses: Vec<String>,
    has_fra1_failed: bool,
}

#[test]
fn a_pair_lives_through_two_changes() {
    live_through(Web::Nginx, &[Night::Ordinary, Night::PeerIsDown]);
}

#[test]
fn a_pair_with_caddy_lives_through_a_change() {
    live_through(Web::Caddy, &[Night::Ordinary]);
}

#[test]
#[ignore = "make test-long"]
fn a_pair_lives_through_ten_changes_with_nginx() {
    live_through(Web::Nginx, &TEN_NIGHTS);
}

#[test]
#[ignore = "make test-long"]
fn a_pair_lives_through_ten_changes_with_caddy() {
    live_through(Web::Caddy, &TEN_NIGHTS);
}

#[test]
fn a_server_that_has_moved_with_an_invalid_certificate_can_renew_it() {
    let Some(mut home) = Home::new(Web::Nginx) else { return };
    home.pair.at("par1").run(
        "cd /etc/nginx; mv site.pem valid.pem; openssl req -x509 -key site.key -subj /CN=www.example.com -out site.pem",
    );
    home.pair.reload("par1");
    home.dial();
    home.set_host_name(home.address());

    within(120, "the relay to the new address", || home.pair.relays(FRA1, "par1"));
    assert!(!home.is_published(home.address()));
    home.pair.at("par1").run("cd /etc/nginx; mv valid.pem site.pem");
    home.pair.reload("par1");
    home.wait_until_repaired();
}

/// Nobody else can test the address. The daemon's child is run by hand, so that each answer is judged once.
#[test]
fn a_lone_server_knows_its_address_by_the_certificate_while_its_site_fails() {
    let Some(mut home) = Home::new(Web::Nginx) else { return };
    let par1 = home.pair.at("par1");
    par1.run(&format!("kill -9 $(cat /run/crond.pid) {}; touch /broken", par1.daemon()));
    home.dial();

    let locate = |found: &str| {
        home.set_host_name(found);
        home.pair.at("par1").code("printf '192.0.2.77 alone' | picored __upkeep locate /etc/picored.json").1
    };
    assert!(locate(PAR1).contains("something else than the site answers there"));
    // This stands for a router that forwards the port from inside too.
    home.pair.at("par1").run(&format!("ip address add {}/32 dev lo", home.address()));
    assert_eq!(locate(home.address()).trim(), home.address());
}

fn live_through(web: Web, nights: &[Night]) {
    let Some(mut home) = Home::new(web) else { return };
    for &night in nights {
        home.change_address(night);
    }
    for name in ["fra1", "par1"] {
        home.pair.at(name).run("picored doctor");
    }
    println!("{}", home.mails());
    let log = home.pair.at("par1").run("grep -e address-changed -e web-files /var/log/picored.log");
    println!("{log}");

    let shown = code_blocks(PAGE).find(|block| block.contains("address-changed")).expect("the page has it");
    let (_time, line) = shown.split_once(' ').expect("a log line");
    assert!(log.contains(line), "addresses.md has: {line}");
}

impl Home {
    fn new(web: Web) -> Option<Self> {
        crate::machines::Net::new(&["named-journalprint"])?;
        let mut pair = Pair::new(web, BY_NAME)?;
        pair.at("par1")
            .run("ip -4 address flush eth0; ip address add 10.0.0.2/24 dev eth0; ip route replace default via 10.0.0.1");
        pair.net.add("router", PAR1);
        pair.at("router").run(&format!(
            "ip address add 10.0.0.1/32 dev lo; cd /proc/sys/net/ipv4; echo 1 >ip_forward
             echo 0 | tee conf/*/send_redirects; {}",
            nat(PAR1, 1)
        ));
        pair.at("dns").run("ip neighbour flush all");

        pair.net.add("stranger", "198.51.100.250");
        pair.at("stranger").write("/stranger.py", include_str!("stranger.py"));
        pair.at("stranger").run(
            "cd /tmp; openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out cert -subj /CN=www.example.com
             python3 /stranger.py >>/requests 2>/dev/null &",
        );

        for name in ["fra1", "par1"] {
            pair.install_with_line(name);
        }
        pair.at("fra1").write("/app.py", include_str!("hand_over/app.py"));
        pair.at("fra1").run("python3 /app.py >/dev/null 2>&1 &");
        pair.at("desk").write("/chat.py", include_str!("chat.py"));
        let home = Self { pair, addresses: vec![PAR1.into()], has_fra1_failed: false };
        home.wait_until_repaired();
        home.delete_mails();
        Some(home)
    }

    fn change_address(&mut self, night: Night) {
        if !night.has_peer() {
            self.switch_fra1_off();
            self.has_fra1_failed = true;
        }
        if night == Night::PeerIsDown {
            within(120, "fra1 to leave DNS", || !self.is_published(FRA1));
        }

        if night.has_peer() {
            self.open_chat();
        }
        let updates_before = self.additions_to_dns().len();
        self.dial();
        match night {
            Night::OutdatedAnswer => self.give_outdated_answers(),
            Night::SkippedAddress => self.give_skipped_address(),
            _ => {}
        }
        self.set_host_name(self.address());

        let began = Instant::now();
        within(120, "the new address", || self.is_published(self.address()));
        let published = began.elapsed();
        if !night.has_peer() {
            within(90, "only the new address", || site::dns(self.pair.at("desk")) == [self.address()]);
            assert_eq!(self.pair.visit(self.address(), "/", ""), "<html>par1</html>");
            self.switch_fra1_on();
        }

        self.assert_stranger_gets_nothing();
        self.wait_until_repaired();
        println!(
            "{night:?}: in DNS after {published:.0?}, with hand-over and relay after {:.0?}",
            began.elapsed()
        );
        assert_eq!(self.take_strangers_requests(), "");
        self.assert_stranger_is_not_trusted();
        if night.has_peer() {
            self.assert_chat_is_open();
        }

        let mut added = self.additions_to_dns().split_off(updates_before);
        added.retain(|addr| addr != FRA1);
        assert_eq!(added, [self.address()]);
        self.judge_mails();
    }

    /// A visitor opens a WebSocket to fra1.
    fn open_chat(&self) {
        let desk = self.pair.at("desk");
        desk.run("rm -f /tmp/say; mkfifo /tmp/say; python3 -u /chat.py >/tmp/chat 2>&1 &");
        within(30, "the WebSocket", || desk.try_run("grep ' 101 ' /tmp/chat"));
    }

    fn assert_chat_is_open(&self) {
        let desk = self.pair.at("desk");
        desk.run("echo hello >/tmp/say");
        within(10, "the WebSocket's answer", || desk.try_run("grep 'fra1 echoes hello' /tmp/chat"));
        desk.run("rm /tmp/chat");
    }

    /// Only an outage of fra1 is worth a mail, which may come a night late.
    fn judge_mails(&self) {
        let mails = self.mails();
        let mut subjects = mails.lines().filter(|line| line.starts_with("Subject"));
        assert!(subjects.all(|subject| subject.contains("fra1") && !subject.contains("par1")), "{mails}");
        assert!(mails.is_empty() || self.has_fra1_failed, "{mails}");
    }

    fn give_outdated_answers(&self) {
        let [.., older, old, _] = &self.addresses[..] else { panic!("this is not the first night") };
        within(90, "the removal", || !self.is_published(old));
        self.wait_until_relay_stops();

        // The router counts par1's questions for a name that begins with `home`.
        self.set_host_name(older);
        self.pair.at("router").run(
            "nft 'add table ip count; add chain ip count out { type filter hook forward priority 0; }
                  add rule ip count out udp dport 53 @th,168,32 0x686f6d65 counter'",
        );
        within(60, "par1's look-ups", || {
            self.pair.at("router").try_run("nft list table ip count | grep -Eq 'packets ([6-9]|[0-9]{2})'")
        });
        self.pair.wait_for_status("par1", "the other servers cannot reach it");
        self.assert_stranger_gets_nothing();
    }

    fn give_skipped_address(&mut self) {
        let skipped = self.address().to_owned();
        self.dial();
        self.set_host_name(&skipped);

        let has_heard = format!("picored members --json | grep -q '\"{skipped}'");
        within(120, "par1 to try that address", || self.pair.at("fra1").try_run(&has_heard));
        self.wait_until_relay_stops();
        self.pair.wait_for_status("par1", "stays out of DNS until another server reaches its web port");
        self.assert_stranger_gets_nothing();
    }

    fn wait_until_relay_stops(&self) {
        within(30, "fra1 to stop asking the stranger", || {
            self.pair.relays(FRA1, "par1");
            self.take_strangers_requests().is_empty()
        });
    }

    /// Asks fra1 for a token and for a page that only par1 has.
    fn assert_stranger_gets_nothing(&self) {
        self.take_strangers_requests();
        self.pair.relays(FRA1, "par1");
        self.pair.visit(FRA1, "/par1", "");
        assert_eq!(self.take_strangers_requests(), "");
    }

    /// Only a server of the site may name a visitor's address.
    fn assert_stranger_is_not_trusted(&self) {
        let old = &self.addresses[self.addresses.len() - 2];
        for server in [FRA1, self.address()] {
            assert!(!self.pair.believes(server, "stranger", &format!("--interface {old}")), "{server}");
        }

        // The stranger's log works.
        self.pair.visit(old, "/", "-H 'Picored-Step: nginx'");
        assert_eq!(self.take_strangers_requests(), format!("{old} / nginx\n"));
    }

    /// Waits until both servers are in DNS, and each relays and hands over to the other.
    fn wait_until_repaired(&self) {
        within(180, "both in DNS", || site::dns(self.pair.at("desk")) == [self.address(), FRA1]);
        for (addr, other) in [(FRA1, "par1"), (self.address(), "fra1")] {
            within(60, &format!("the relay to {other}"), || self.pair.relays(addr, other));
            within(90, &format!("the hand-over to {other}"), || {
                self.pair.visit(addr, &format!("/{other}"), "") == format!("<html>{other}</html>")
            });
        }
        for name in ["fra1", "par1"] {
            self.pair.wait_until_well(name);
        }
    }

    // The world.

    fn address(&self) -> &str {
        self.addresses.last().expect("the first one")
    }

    /// Gives the line a new address, and the stranger the old one.
    fn dial(&mut self) {
        let (old, number) = (self.address().to_owned(), self.addresses.len() + 1);
        let new = format!("198.51.100.{}", 100 + number);
        self.pair.at("router").run(&format!(
            "ip address add {new}/32 dev eth0; ip address del {old}/32 dev eth0; {}",
            nat(&new, number)
        ));
        self.pair.at("stranger").run(&format!("ip address add {old}/32 dev eth0"));
        for name in ["fra1", "desk", "dns"] {
            self.pair.at(name).run("ip neighbour flush all");
        }
        self.addresses.push(new);
    }

    fn set_host_name(&self, addr: &str) {
        let update =
            format!("server 192.0.2.53\ndel home.example.com A\nadd home.example.com 60 A {addr}\nsend");
        self.pair.at("dns").run(&format!("echo '{update}' | nsupdate -k /etc/bind.key"));
    }

    fn switch_fra1_off(&self) {
        let fra1 = self.pair.at("fra1");
        fra1.run(&format!(
            "ip link set eth0 down; kill -9 $(cat /run/crond.pid) {}; pkill -x 'nginx|caddy'",
            fra1.daemon()
        ));
    }

    /// Returns once fra1 is in DNS again.
    fn switch_fra1_on(&self) {
        let fra1 = self.pair.at("fra1");
        fra1.run("ip link set eth0 up; ip route replace default dev eth0");
        self.pair.start_web_server(fra1);
        fra1.run("cron; picored run --cron");
        within(180, "fra1 to return", || self.is_published(FRA1));
    }

    fn is_published(&self, addr: &str) -> bool {
        site::dns(self.pair.at("desk")).iter().any(|published| published == addr)
    }

    /// Each address that was ever added to the site's name, in order, however briefly it stayed.
    fn additions_to_dns(&self) -> Vec<String> {
        let journal = self.pair.at("dns").run("named-journalprint /var/lib/bind/example.com.jnl");
        let added = journal.lines().filter(|line| line.starts_with("add www."));
        added.filter_map(|line| line.split_whitespace().last().map(String::from)).collect()
    }

    /// The challenges and the handed-over requests since the last call.
    fn take_strangers_requests(&self) -> String {
        self.pair.at("stranger").run("grep -e acme-challenge -e 'nginx$' -e 'caddy$' /requests; : >/requests")
    }

    /// A long subject is encoded, and has several lines. This makes it readable.
    fn mails(&self) -> String {
        let mails =
            ["fra1", "par1"].map(|name| self.pair.at(name).run("touch /var/mail/root; cat /var/mail/root"));
        mails.concat().replace("?=\n =?utf-8?Q?", "").replace('_', " ")
    }

    fn delete_mails(&self) {
        for name in ["fra1", "par1"] {
            self.pair.at(name).run(": >/var/mail/root");
        }
    }
}

/// A home router. It forwards the ports that the manual names, and only from outside. With a new `zone` it forgets all
/// connections, as it does when it dials.
fn nat(public: &str, zone: usize) -> String {
    format!(
        "nft 'flush ruleset; add table ip t
        add chain t early {{ type filter hook prerouting priority -300; }}
        add chain t in {{ type nat hook prerouting priority -100; }}
        add chain t out {{ type nat hook postrouting priority 100; }}
        add rule t early ct zone set {zone}
        add rule t in ip saddr != 10.0.0.2 ip daddr {public} tcp dport {{ 80, 443, 7946 }} dnat to 10.0.0.2
        add rule t in ip saddr != 10.0.0.2 ip daddr {public} udp dport 7946 dnat to 10.0.0.2
        add rule t out ip saddr 10.0.0.2 snat to {public}'"
    )
}
