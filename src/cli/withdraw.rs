//! `maint on`, until what it withdraws is published no more.
//!
//! Where too few other servers would be left, the word is taken back: somebody has to serve. Of several people who say it
//! at the same time, each of another server, all but the needed ones get through. One rule, which looks only at tags that
//! all nodes see, says who does not: of the withdrawn servers that are still published, the last by name.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::cli::client::{Failure, reply_to};
use crate::cli::{answers, exit, print};
use crate::control::Request;
use crate::control::fields::Fields;
use crate::control::text::visible;

/// For gossip, the handler's debounce, and a run.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// So long a server must be needed before its maintenance is taken back: by then all nodes heard what was said elsewhere
/// in the same moment.
const HEARD_AFTER: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(50);

/// What a person withdraws; `None`: all apps, or the node that is asked.
#[derive(Clone, Copy)]
pub struct Withdrawn<'a> {
    pub app: Option<&'a str>,
    pub node: Option<&'a str>,
}

/// Done when the addresses are not published any more: `picored maint on && poweroff` leaves none behind at which nobody
/// answers.
pub fn withdraw(socket: &Path, request: &Request, what: Withdrawn<'_>) -> Result<u8, Failure> {
    print(&answers::done(reply_to(socket, request)?.fields(&["message"])?, false));
    let (start, mut waited, mut needed_since) = (Instant::now(), false, None);
    let refused = |text: &str| Err(Failure::new(exit::REFUSED, visible(text).into_owned()));
    loop {
        let reply = reply_to(socket, &Request::Why { app: None })?;
        let why = reply.fields(&["apps"])?;
        let whose = what.node.unwrap_or(why.text("node"));
        let mut left: Option<(&str, Fields<'_>)> = None;
        for its in why.list("apps").filter(|its| what.app.is_none_or(|app| its.text("name") == app)) {
            let in_doubt = its.list("jobs").any(is_in_doubt);
            let address = its.list("addresses").find(|address| {
                address.text("node") == whose && (address.flag("shown") != Some(false) || in_doubt)
            });
            let Some(address) = address else { continue };
            let is_told_here = !its.values("jobs").is_empty();
            if !is_told_here && !is_told_elsewhere(socket, its.text("name"))? {
                continue;
            }
            if !is_told_here && !address.is("publish") {
                return refused(
                    "this node has no handler for the app, so it cannot confirm that the address was \
                     removed: run `picored why` on a node that has the handler",
                );
            }
            // One that stays decides.
            if left.is_none_or(|(_, known)| !known.is("publish")) {
                left = Some((its.text("name"), address));
            }
        }
        let Some((app, left)) = left else {
            return Ok(if waited { print("no longer published\n") } else { exit::DONE });
        };
        let there = Instances::of(socket, app)?;
        let is_needed = left.is("publish") && !there.another_gives_way(whose);
        needed_since = needed_since.filter(|_| is_needed).or(is_needed.then(Instant::now));
        let is_over = start.elapsed() >= WAIT_MAX;
        if is_over || needed_since.is_some_and(|since| since.elapsed() >= HEARD_AFTER) {
            let (address, reason) = (left.text("address"), why.maybe("waiting").unwrap_or(left.text("why")));
            let state = if left.is("shown") { "is" } else { "may be" };
            let text = format!("{address} {state} still published: {reason} (see `picored why`)");
            // What only waits for a handler goes as soon as that is through, and so does a failed node. Who is alone with an
            // app leaves nobody without it.
            let cannot_go = left.is("publish") || (why.has("waiting") && there.runs(whose));
            if !cannot_go || !there.has_others(whose) {
                return refused(&text);
            }
            take_back(socket, what)?;
            return refused(&format!("{text}. The maintenance was cancelled; try again later"));
        }
        waited = true;
        std::thread::sleep(POLL);
    }
}

/// Says so if this node's address stays published although its app is forced down, because too few others are up. Looks for
/// as long as the news of another person's word may take.
pub fn stays(socket: &Path, app: &str) -> Option<String> {
    let start = Instant::now();
    loop {
        let reply = reply_to(socket, &Request::Why { app: Some(app.into()) }).ok()?;
        let why = reply.fields(&["apps"]).ok()?;
        let its = why.list("apps").find(|its| !its.values("jobs").is_empty())?;
        let is_kept =
            |address: &Fields<'_>| address.text("node") == why.text("node") && address.is("publish");
        if let Some(kept) = its.list("addresses").find(is_kept) {
            return Some(format!("{} stays published: {}", kept.text("address"), visible(kept.text("why"))));
        }
        if start.elapsed() >= HEARD_AFTER {
            return None;
        }
        std::thread::sleep(POLL);
    }
}

/// This word, and no other one that holds there.
fn take_back(socket: &Path, what: Withdrawn<'_>) -> Result<(), Failure> {
    let [app, node] = [what.app, what.node].map(|name| name.map(str::to_owned));
    let (by, reason, for_secs) = (None, None, None);
    let request = Request::Maint { on: false, exact: true, app, node, for_secs, reason, by };
    match reply_to(socket, &request) {
        // It was taken back already.
        Err(failure) if failure.code != exit::REFUSED => Err(failure),
        _ => Ok(()),
    }
}

/// Whether the last run is still under way, or failed: it may have published what no run told with success.
fn is_in_doubt(job: Fields<'_>) -> bool {
    let number = |record: &str| record.split(':').nth(1).and_then(|text| text.parse::<u32>().ok());
    let last = job.pairs("records").into_iter().max_by_key(|(node, record)| (number(record), *node));
    last.is_some_and(|(_, record)| record.ends_with('?'))
}

/// Whether another node has a handler for the app: its record is among the tags.
fn is_told_elsewhere(socket: &Path, app: &str) -> Result<bool, Failure> {
    let reply = reply_to(socket, &Request::Members)?;
    let is_of_app = |name: &str| name.starts_with("h.") && name.ends_with(&format!(".{app}"));
    let mut members = reply.fields(&["members"])?.list("members");
    Ok(members.any(|member| member.map("tags").into_iter().flatten().any(|(name, _)| is_of_app(name))))
}

/// The servers that have an app, as `status` shows them.
struct Instances(Vec<Instance>);

struct Instance {
    node: String,
    runs: bool,
    /// Withdrawn by a person, and to be published all the same.
    is_needed: bool,
}

impl Instances {
    fn of(socket: &Path, app: &str) -> Result<Self, Failure> {
        let reply = reply_to(socket, &Request::Status { verbose: false })?;
        let mut apps = reply.fields(&["apps"])?.list("apps");
        let its = apps.find(|its| its.text("name") == app);
        let instance = |there: Fields<'_>| Instance {
            node: there.text("node").to_owned(),
            runs: matches!(there.text("member"), "alive" | "suspect"),
            is_needed: there.is("published") && (there.text("state") == "maint" || there.has("withdrawn_by")),
        };
        Ok(Self(its.map(|its| its.list("instances").map(instance).collect()).unwrap_or_default()))
    }

    fn another_gives_way(&self, whose: &str) -> bool {
        self.0.iter().any(|there| there.runs && there.is_needed && *there.node > *whose)
    }

    fn has_others(&self, whose: &str) -> bool {
        self.0.iter().any(|there| there.node != whose)
    }

    fn runs(&self, whose: &str) -> bool {
        self.0.iter().any(|there| there.runs && there.node == whose)
    }
}
