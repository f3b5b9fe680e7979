//! Turns beside other commands, failures and a dead server.

use std::time::Duration;

use super::rolling::{SERVERS, deployed};
use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::site::{ADDRESSES, DEPLOY, FILTER, deploy, dns};

const RUN: &str = "picored maint run --drain 1s";

/// A server that returns is held back for a while, and longer each time.
const SLOW: Duration = Duration::from_secs(150);

#[test]
fn maint_run_copes_with_signals_other_commands_and_failures() {
    let Some(net) = deployed("2") else { return };

    commands_on_one_server_take_turns_and_keep_their_streams(net.at("fra1"));
    any_end_of_the_caller_calls_the_turn_off(&net);
    a_command_may_stop_the_daemon(&net);
    the_last_working_server_returns_unless_it_is_forced(&net);
}

fn commands_on_one_server_take_turns_and_keep_their_streams(fra1: &Machine) {
    let said = fra1.run(&format!(
        "cd /run; for n in 1 2; do
            echo input$n | {RUN} -- sh -c 'echo begin >>order; cat; echo error >&2; sleep 2; echo end >>order' >out$n 2>err$n &
        done
        wait; cat order err1 err2; grep -h input out1 out2"
    ));
    assert_eq!(said.replace('\n', " "), "begin end begin end error error input1 input2 ");
}

fn any_end_of_the_caller_calls_the_turn_off(net: &Net) {
    let fra1 = net.at("fra1");
    for end in ["kill -HUP $(cat job)", "kill -TERM $(cat job)", "kill -KILL $(cat job)", "pkill -x tee"] {
        begin_long_drain(fra1);
        fra1.run(&format!("cd /run; {end}"));
        wait_for_dns(net, &ADDRESSES);
    }
}

fn begin_long_drain(server: &Machine) {
    server.run(
        "cd /run; : >said
        (sh -c 'echo $$ >job; exec env --default-signal=HUP picored maint run --drain 1h -- true' 2>&1 | tee said) >/dev/null 2>&1 &",
    );
    wait_for("the drain", || server.try_run("grep 'last visitors' /run/said").then_some(()));
}

/// A new start of the daemon usually counts as the reboot that ends a turn.
fn a_command_may_stop_the_daemon(net: &Net) {
    let said = net.at("fra1").run(&format!(
        "{RUN} -- sh -c 'picored stop; picored run --cron
            until picored status -v --json | grep -q passes.:[3-9]; do sleep 0.5; done; picored status --json; true'"
    ));
    assert!(said.contains(r#""turn":true"#), "{said}");
    wait_for_dns(net, &ADDRESSES);
}

fn the_last_working_server_returns_unless_it_is_forced(net: &Net) {
    let (desk, fra1) = (net.at("desk"), net.at("fra1"));
    begin_long_drain(fra1);
    for name in ["nyc1", "par1"] {
        net.at(name).run("nginx -s stop");
    }
    wait_for_dns(net, &ADDRESSES[2..]);
    wait_for("the reason", || fra1.try_run("grep 'is needed.*was not run' /run/said").then_some(()));

    let options = "--skip nyc1,par1 --drain 1s --no-release --run 'touch /run/forced'";
    let (code, said) = desk.code(&format!("{DEPLOY} {options}"));
    assert!(code == 1 && said.contains("--force") && !fra1.try_run("test -e /run/forced"), "{said}");
    deploy(desk, &format!("{options} --force"));
    assert!(fra1.try_run("test -e /run/forced") && dns(desk) == ADDRESSES[2..]);
}

#[test]
fn a_server_that_has_missed_releases_stays_out_until_it_has_caught_up() {
    let Some(net) = deployed("2") else { return };
    let (desk, nyc1) = (net.at("desk"), net.at("nyc1"));
    nyc1.run(&format!("{FILTER} iif eth0 drop"));
    wait_for_dns(&net, &ADDRESSES[1..]);

    let release = |command: &str| desk.code(&format!("{DEPLOY} --skip nyc1 --drain 1s --run '{command}'"));
    for (command, expected) in [
        ("test ! -e /run/secret && echo one >>/run/site", 0),
        ("nginx -s stop", 1),
        ("pgrep nginx || nginx; echo two >>/run/site", 0),
    ] {
        let (code, said) = release(command);
        assert_eq!(code, expected, "{said}");
    }

    nyc1.run("nft flush ruleset");
    wait_up_to(SLOW, "the advice", || {
        assert_eq!(dns(desk), ADDRESSES[1..]);
        net.at("fra1").run("picored why").contains("--catch-up").then_some(())
    });

    nyc1.run("touch /run/secret");
    let (code, said) = desk.code(&format!("{DEPLOY} --drain 1s --run 'echo three >>/run/site'"));
    assert!(code == 1 && said.contains("Done: fra1, par1.") && !said.contains("secret"), "{said}");
    nyc1.run("rm /run/secret");

    let said = deploy(desk, "--catch-up --drain 1s");
    assert!(!said.contains("nginx -s stop"), "{said}");
    wait_for_dns(&net, &ADDRESSES);
    assert_eq!(SERVERS.map(|name| net.at(name).run("cat /run/site")), ["one\ntwo\nthree\n"; 3]);
    assert!(deploy(desk, "--catch-up").contains("no release of --run is missing"));
}

fn wait_for_dns(net: &Net, addresses: &[&str]) {
    wait_up_to(SLOW, &addresses.join(" "), || (dns(net.at("desk")) == addresses).then_some(()));
}
