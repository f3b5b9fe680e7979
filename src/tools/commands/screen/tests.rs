//! Tests the text of `status`, `members`, `events` and `ping`.

use super::*;
use crate::control::{
    App, Check, Counters, EventLine, Handler, Instance, LastRun, Member, MemberApp, MemberCounts, Members,
    Pinged, Status, Word,
};
use crate::tools::commands::table::WIDTH;

fn members(reply: &Members) -> String {
    super::members(reply, false)
}

fn pinged(replies: &[Pinged]) -> String {
    super::pinged(replies, false)
}

fn fits(text: &str) {
    let wide = text.lines().find(|line| line.chars().count() > WIDTH);
    assert_eq!(wide, None, "{text}");
}

#[test]
fn members_show_what_they_run_and_serf_agents_their_tags() {
    let app = MemberApp { name: "web".into(), state: Word::other("up"), forced: true };
    let own = Member {
        name: "fra1".into(),
        address: "203.0.113.10:7946".into(),
        state: Word::other("alive"),
        since_secs: 192,
        apps: vec![app],
        version: Some("0.1.0".into()),
        is_self: true,
        ..Member::default()
    };
    let serf = Member { name: "serf1".into(), state: Word::other("failed"), ..Member::default() };
    let tags = [("dc", "fra"), ("role", "a\u{1b}[1m")].map(|(name, value)| (name.into(), value.into()));
    let tagged = Member {
        name: "serf2".into(),
        state: Word::other("alive"),
        tags: tags.into_iter().collect(),
        ..serf.clone()
    };
    let text = members(&Members { members: vec![own.clone(), serf.clone(), tagged] });
    assert_eq!(
        text,
        "NAME    ADDRESS            STATE   SINCE  APPS, TAGS              VERSION\n\
             fra1 *  203.0.113.10:7946  alive   3m12s  web=up!                 0.1.0\n\
             serf1                      failed  0s     -                       -\n\
             serf2                      alive   0s     dc=fra role=a\\u{1b}[1m  -\n"
    );
    let long = Member { tags: vec![("x".into(), "y".repeat(500))].into(), ..serf };
    fits(&members(&Members { members: vec![own, long] }));
}

#[test]
fn a_member_without_udp_is_shown_as_such_with_what_to_do() {
    let member = Member {
        name: "nyc1".into(),
        address: "192.0.2.5:7946".into(),
        state: Word::other("alive"),
        udp_blocked: true,
        ..Member::default()
    };
    let text = members(&Members { members: vec![member.clone()] });
    fits(&text);
    assert!(
        text.contains("alive (no UDP)") && text.contains("UDP to or from nyc1 (192.0.2.5:7946)"),
        "{text}"
    );
    let well = Member { udp_blocked: false, ..member };
    assert!(!members(&Members { members: vec![well] }).contains("UDP"));
}

#[test]
fn pings_show_times_and_what_a_missing_answer_means() {
    let well = Pinged {
        node: "par1".into(),
        state: Word::other("alive"),
        udp_ms: Some(0.412),
        indirect_ms: Some(23.456),
        relays: vec!["nyc1".into()],
        via: Some("nyc1".into()),
        tcp_ms: Some(250.4),
        ..Pinged::default()
    };
    let ill = Pinged {
        node: "ber1".into(),
        state: Word::other("failed"),
        problem: Some("ber1 does not answer \x1b".into()),
        ..Pinged::default()
    };
    let text = pinged(&[well, ill]);
    assert_eq!(
        text,
        "NAME  STATE   UDP        INDIRECT          TCP\n\
             par1  alive   0.41 ms    23.5 ms via nyc1  250 ms\n\
             ber1  failed  no answer  -                 no answer\n\
             \n\
             ber1 does not answer \\u{1b}\n"
    );
    let mut long = Pinged { node: "n".repeat(128), via: Some("v".repeat(128)), ..Pinged::default() };
    (long.indirect_ms, long.relays) = (Some(1.0), vec!["v".repeat(128)]);
    fits(&pinged(&[long]));
    assert!(pinged(&[]).contains("no other member"));
}

fn full() -> Status {
    let instance = Instance {
        node: "amsterdam-very-long-name-1".into(),
        member: Word::other("suspect"),
        state: Word::other("down"),
        addrs: vec!["2001:db8:aaaa:bbbb:cccc:dddd:eeee:ffff".into(), "203.0.113.110".into()],
        ..Instance::default()
    };
    let check = Check {
        target: "exec /usr/local/lib/picored/check-something-long --with arguments".into(),
        fails: 3,
        last: Some("exit 2: CRITICAL \x1b[31mno space left on device".into()),
        ..Check::default()
    };
    let app = App {
        name: "web".into(),
        state: Word::other("down"),
        summary: "3/3 failed: connection refused by 127.0.0.1:8080".into(),
        publish: Some(vec!["203.0.113.10".into(), "2001:db8::10".into()]),
        guard: Some("fewer than min_up".into()),
        instances: vec![instance],
        checks: vec![check],
        ..App::default()
    };
    let run = LastRun {
        ended_secs_ago: Some(75),
        took_ms: Some(1_200),
        exit: Some("exit 1".into()),
        output: Some("line one\nline \x07two\n".into()),
        ..LastRun::default()
    };
    let handler = Handler {
        name: "dns".into(),
        app: Some("web".into()),
        mode: Word::other("sync"),
        place: Word::other("one"),
        phase: Word::other("backoff"),
        failures_in_a_row: 2,
        last_run: Some(run),
        ..Handler::default()
    };
    Status {
        code: 2,
        summary: "PICORED CRITICAL - 2 problems, first: all apps of this node are down".into(),
        problems: vec!["all apps of this node are down".into(), "web: fewer than min_up".into()],
        node: "fra1".into(),
        members: MemberCounts { known: 3, alive: 2, failed: 1, ..MemberCounts::default() },
        apps: vec![app],
        handlers: vec![handler],
        counters: Some(Counters::default()),
        ..Status::default()
    }
}

#[test]
fn a_status_fits_the_screen_and_begins_with_the_summary() {
    for verbose in [false, true] {
        let text = status(&full(), verbose, false);
        fits(&text);
        assert!(text.starts_with("PICORED CRITICAL - 2 problems, first: all apps of this node are down\n"));
        assert!(!text.contains(['\x1b', '\x07']), "{text}");
    }
}

#[test]
fn the_verbose_status_adds_checks_output_and_counters() {
    let [short, long] = [false, true].map(|verbose| status(&full(), verbose, false));
    for what in ["dns printed:", "packets", "MEMBER", "IN A ROW"] {
        assert!(!short.contains(what) && long.contains(what), "{what}\n{long}");
    }
    for jargon in ["sync/one", "2 in a row", "\nloop"] {
        assert!(!short.contains(jargon) && long.contains(jargon), "{jargon}\n{long}");
    }
}

#[test]
fn a_status_shows_problems_first_and_the_process_last() {
    let text = status(&full(), true, false);
    let parts = ["\n  !", "\nAPP", "\nHANDLER", "\nmembers", "\npackets", "\nprocess", "\nloop"];
    assert!(parts.map(|part| text.find(part).unwrap()).is_sorted(), "{text}");
}

#[test]
fn on_a_terminal_an_event_is_wrapped_between_words() {
    let line = EventLine {
        time: "2026-11-23T00:50:00.042Z".into(),
        level: Word::other("info"),
        event: "publish".into(),
        message: "web should point to 192.0.2.5, 2001:db8:aaaa:bbbb:cccc:dddd:eeee:ffff".into(),
    };
    assert_eq!(
        event(&line, true, false).lines().collect::<Vec<_>>(),
        [
            "2026-11-23T00:50:00Z info  publish: web should point to 192.0.2.5,",
            "                           2001:db8:aaaa:bbbb:cccc:dddd:eeee:ffff"
        ]
    );
}

#[test]
fn in_a_pipe_an_event_is_one_line_whatever_it_says() {
    let line = EventLine {
        time: "2026-11-23T00:50:00.042Z".into(),
        level: Word::other("warn"),
        event: "node-failed".into(),
        message: "x\ny failed".into(),
    };
    let text = event(&line, false, false);
    assert_eq!(text, "2026-11-23T00:50:00.042Z warn  node-failed      x\\ny failed\n");
}

/// The last server says `state` of its first `sick` sites.
fn large(servers: usize, sites: usize, sick: usize, state: &str) -> Status {
    let sites: Vec<String> = (0..sites).map(site).collect();
    let server = |n: usize| {
        let sick = if n == servers { sick } else { 0 };
        let app = |(at, site)| format!("{site} {}", if at < sick { state } else { "up" });
        crate::control::Server {
            node: format!("n{n}"),
            state: Word::other("alive"),
            apps: sites.iter().enumerate().map(app).collect(),
            published: sites[sick..].to_vec(),
            ..Default::default()
        }
    };
    let handler =
        |site| Handler { name: format!("dns-{site}"), phase: Word::other("idle"), ..Handler::default() };
    Status {
        servers: (1..=servers).map(server).collect(),
        apps: sites
            .iter()
            .map(|site| App { name: site.clone(), site: Word::other("well"), ..App::default() })
            .collect(),
        handlers: sites.iter().map(handler).collect(),
        problems: sites[..sick].iter().map(|site| format!("{site} is down at n{servers}")).collect(),
        witness: Some("2 of 2".into()),
        ..Status::default()
    }
}

/// It has no digits, which would make it alike by themselves.
fn site(n: usize) -> String {
    format!("shop-{}{}", &"abcdefgh"[n / 8..][..1], &"abcdefgh"[n % 8..][..1])
}

#[track_caller]
fn one_screen(reply: &Status, parts: &[&str]) {
    let text = status(reply, false, false);
    fits(&text);
    let flat = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.lines().count() <= 24 && parts.iter().all(|part| flat.contains(part)), "{text}");
}

#[test]
fn many_sites_are_counted_and_what_is_wrong_is_named() {
    one_screen(
        &large(3, 20, 0, ""),
        &["n1: alive; 20 up; 20 published (likewise n2, n3)", "sites 20 well", "handlers 20 idle"],
    );
    one_screen(
        &large(3, 64, 1, "down: HTTP 502"),
        &["n3: alive; shop-aa down: HTTP 502, 63 up; 63 published"],
    );
    one_screen(&large(16, 64, 64, "in maintenance"), &["n16: alive; 64 in maintenance; 0 published"]);
    let mut reply = large(3, 64, 64, "down: refused");
    for (n, site) in (0..64).map(site).enumerate() {
        reply.problems.push(format!(
            "handler dns-{site} for {site} failed {n} times in a row: {site}.example: refused"
        ));
    }
    reply.problems.push("shop-bb is down at n2".into());
    let down = "! shop-aa is down at n3 (likewise shop-ab, shop-ac and 61 more)";
    one_screen(
        &reply,
        &[down, "refused (likewise dns-shop-ab, dns-shop-ac and 61 more)", "! shop-bb is down at n2"],
    );
    let all = status(&reply, true, false);
    assert_eq!(all.matches("\n  !").count(), reply.problems.len());
}

#[test]
fn many_servers_are_counted_and_what_is_wrong_is_named() {
    let mut reply = large(512, 1, 1, "down");
    reply.problems.extend((1..=40).map(|n| format!("n{n} failed {n}s ago")));
    one_screen(
        &reply,
        &["n1 failed 1s ago (likewise n2, n3 and 37 more)", "508 more", "n512: alive; shop-aa down"],
    );
}

#[test]
fn faults_that_all_differ_still_fit_one_screen() {
    let mut reply = large(64, 1, 0, "");
    for (n, server) in reply.servers.iter_mut().enumerate() {
        server.apps = vec![format!("web down: {}", site(n))];
        reply.problems.push(format!("{} lacks {}", server.node, site(n)));
    }
    one_screen(&reply, &["! and more", "server and more"]);
}

#[test]
fn members_count_many_apps() {
    let app = |n| MemberApp { name: site(n), state: Word::other("up"), forced: n == 9 };
    let text =
        members(&Members { members: vec![Member { apps: (0..64).map(app).collect(), ..Member::default() }] });
    assert!(text.lines().count() == 2 && text.contains("63 up, shop-bb up!"), "{text}");
}

#[test]
fn four_healthy_sites_take_at_most_15_lines_on_any_number_of_servers() {
    for servers in [2, 3, 8, 100] {
        let text = status(&large(servers, 4, 0, ""), false, false);

        fits(&text);
        assert!(text.lines().count() <= 15, "{text}");
        assert_eq!(text.lines().filter(|line| line.starts_with("shop-") && line.contains("well")).count(), 4);
    }
}

#[test]
fn a_healthy_status_still_names_the_exceptions() {
    let mut reply = large(3, 2, 0, "");
    reply.servers[2].published.clear();
    reply.servers[1].takes_over = Some(false);
    reply.apps[0].instances = vec![Instance { node: "n3".into(), held_out: true, ..Instance::default() }];
    reply.apps[1].summary = "passed with http 429 (rate limit)".into();

    one_screen(&reply, &["n1, n2; held out: n3", "n2 cannot take over", "shop-ab passed with http 429"]);
}

#[test]
fn only_the_verbose_status_shows_a_suspicion() {
    let mut reply = full();
    reply.apps[0].instances[0].strain = Some(Word::other("suspected"));
    reply.apps[0].instances[0].addrs.clear();

    assert_eq!(
        [false, true].map(|verbose| status(&reply, verbose, false).contains("(suspected)")),
        [false, true]
    );
}
