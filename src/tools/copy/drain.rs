//! On the primary: waits until no write can arrive any more, before the last copy of a promotion.
//!
//! The web server refuses new writes at once. But an upload that began earlier still reaches the application.

use core::time::Duration;
use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::Instant;

use super::program;
use super::site::Site;
use crate::safety::ranking::position::Stage;
use crate::tools::web::facts::plan::Plan;
use crate::tools::web::hand_over::standby;

const POLL: Duration = Duration::from_millis(200);
/// For the gossip and the marks.
const REFUSAL_MAX: Duration = Duration::from_secs(20);
/// For the requests under way.
const REQUESTS_MAX: Duration = Duration::from_secs(90);
/// A connection on which the client has sent nothing for this long has no request. HTTP/2 clients often speak last.
const ANSWER_MAX_MILLIS: u64 = 30_000;
/// For an application that writes after its answer, and all the wait if `ss` is missing.
const LAST_PAUSE: Duration = Duration::from_secs(2);

/// Returns the number of the freeze.
pub fn run(site: &Site<'_>) -> Result<u64, String> {
    let began = Instant::now();
    let freeze = loop {
        match refusal(site) {
            Err(_) if began.elapsed() < REFUSAL_MAX => sleep(POLL),
            result => break result?,
        }
    };

    let earlier = connections(|_| true);
    let mut busy = earlier.clone();
    let began = Instant::now();
    while !busy.is_empty() && began.elapsed() < REQUESTS_MAX {
        sleep(POLL);
        busy = &busy & &connections(awaits_answer);
    }

    // A WebSocket would go on writing, and get its acknowledgements.
    for (local, peer) in &earlier & &connections(|_| true) {
        let _ = program::run(program::command("ss").args(["-Ktn", "src", &local, "dst", &peer]));
    }
    sleep(LAST_PAUSE);
    Ok(freeze)
}

fn refusal(site: &Site<'_>) -> Result<u64, String> {
    let role = site.daemon().role()?;
    if role.stage != Stage::Frozen {
        return Err("it has not stopped its writes".into());
    }

    let plan = Plan::read(site.path)?;
    let web_site = plan.iter().flat_map(|plan| &plan.sites).find(|web_site| web_site.app == site.app);
    match web_site {
        Some(web_site) if !standby::takes_test_write(web_site) => Ok(role.freezes),
        _ => Err("its web server does not refuse writes; add picored's line there".into()),
    }
}

/// The visitors' connections for whose details `counts` is true, as their local and remote addresses.
fn connections(counts: fn(&str) -> bool) -> BTreeSet<(String, String)> {
    let mut ss = program::command("ss");
    let listing = program::run(ss.args(["-Htni", "state", "established", "( sport = :443 or sport = :80 )"]));
    parse(&listing.unwrap_or_default(), counts)
}

fn parse(listing: &str, counts: fn(&str) -> bool) -> BTreeSet<(String, String)> {
    let joined = listing.replace("\n\t", "\t");
    let addresses = |line: &str| {
        let mut words = line.split_whitespace().skip(2).map(String::from);
        words.next().zip(words.next())
    };
    joined.lines().filter(|line| counts(line)).filter_map(addresses).collect()
}

/// The client has spoken last. `ss` leaves a time out if it is 0.
fn awaits_answer(details: &str) -> bool {
    let millis = |name: &str| {
        details.split_whitespace().find_map(|word| word.strip_prefix(name)?.parse().ok()).unwrap_or(0_u64)
    };
    millis("lastrcv:") <= millis("lastsnd:") && millis("lastrcv:") < ANSWER_MAX_MILLIS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_connection_with_a_recent_unanswered_request_is_busy() {
        let listing = "0 0 192.0.2.1:443 192.0.2.7:1\n\t cubic lastsnd:9000 lastack:4\n\
                       0 0 192.0.2.1:443 192.0.2.7:2\n\t cubic lastsnd:800 lastrcv:900\n\
                       0 0 [2001:db8::1]:443 [2001:db8::7]:3\n\t cubic lastsnd:60100 lastrcv:60000\n";
        assert_eq!(parse(listing, |_| true).len(), 3);
        assert_eq!(
            Vec::from_iter(parse(listing, awaits_answer)),
            [("192.0.2.1:443".into(), "192.0.2.7:1".into())]
        );
    }
}
