//! Judges by what the world knows of each server. Its exceptions stand in `src/safety/README.md`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use picored::time::Instant;

use super::playback::{Playback, places};
use crate::engine::event_loop::TRY_TIMEOUT;
use crate::engine::load::PROOF_TIME;
use crate::engine::net::INTERNET;
use crate::engine::node::{Health, Node};
use crate::engine::world::World;
use crate::judges::excuses::{FaultClock, is_excused};
use crate::secs;

const WORSE_MAX: Duration = secs(90);
/// A server that has a fault this soon after a release, or no quorum this shortly before it, may have been out for it.
const AWAY_MARGIN: Duration = secs(30);
/// How long a server's checks may take to notice that its fault is over.
const RECOVERY_MAX: Duration = secs(120);
/// How long a server may take to find that its peers cannot reach it.
const LEARNING_MAX: Duration = secs(60);
/// How long a server may take to move once its host name has its new address.
const FOLLOWING_MAX: Duration = secs(60);
/// How long half of the nodes take to declare the others failed, with few to confirm that, and to wait for `half_delay`.
const HALF_WAIT_MAX: Duration = secs(60);

/// What visitors get there. The best comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Quality {
    Well,
    Impaired,
    Errors,
    Nothing,
}

pub struct Judge {
    /// When each server was last well, and last not.
    well_at: Vec<Instant>,
    faulty_at: Vec<Option<Instant>>,
    /// Whether each server has ever been in DNS.
    was_published: Vec<bool>,
    /// When the servers last had no quorum.
    split_at: Option<Instant>,
    /// Since when exactly half of more than two servers are heard.
    half_since: Option<Instant>,
    has_missed_release: bool,
    in_turn: Option<usize>,
    /// For how long a server has been left out, for a worse one or for none.
    wrongs: BTreeMap<(usize, Option<usize>), FaultClock>,
    /// For how long the server without its address has been able to learn of that from a peer.
    learning: FaultClock,
    is_lost_address_out: bool,
    /// For how long the server with a host name could have found its new address.
    following: FaultClock,
}

impl Judge {
    pub fn new(world: &World) -> Self {
        let servers = world.nodes.len();
        let (well_at, faulty_at) = (vec![world.now; servers], vec![None; servers]);
        Self {
            well_at,
            faulty_at,
            was_published: vec![false; servers],
            split_at: None,
            half_since: None,
            has_missed_release: false,
            in_turn: None,
            wrongs: BTreeMap::new(),
            learning: FaultClock::default(),
            is_lost_address_out: false,
            following: FaultClock::default(),
        }
    }

    /// DNS must not leave out a server while it keeps a clearly worse one, nor a well one while a place is free.
    pub fn look(&mut self, world: &World, plot: &Playback) {
        self.note_qualities(world, plot);
        self.look_at_lost_address(world, plot);
        self.look_at_changing_address(world);
        let mut before = std::mem::take(&mut self.wrongs);
        let (inside, outside): (Vec<&Node>, Vec<&Node>) =
            world.nodes.iter().partition(|node| is_in(world, node));

        for out in outside {
            let own = quality(world, out);
            let worse = inside.iter().filter(|kept| quality(world, kept) > own).map(|kept| Some(*kept));
            let has_room = own == Quality::Well && inside.len() < places(world);

            for kept in worse.chain(has_room.then_some(None)) {
                let key = (out.index, kept.map(|kept| kept.index));
                let mut clock = before.remove(&key).unwrap_or_default();
                let time = clock.advance(world.now, self.may_leave_out(world, plot, out, kept));
                let what =
                    || format!("server {} is {own:?}, and left out for {:?} for {time:?}", key.0, key.1);
                assert!(time <= WORSE_MAX, "{}", world.blame(&what()));
                self.wrongs.insert(key, clock);
            }
        }
    }

    /// An address that has left DNS must not return while it is a stranger's.
    fn look_at_lost_address(&mut self, world: &World, plot: &Playback) {
        let Some(lost) = plot.without_address.map(|server| &world.nodes[server]) else { return };
        let has_peer = lost.is_running() && world.nodes.iter().any(|other| is_heard(plot, other));
        let is_unaware = self.learning.advance(world.now, !has_peer) < LEARNING_MAX;

        let has_returned = self.is_lost_address_out && is_in(world, lost);
        self.is_lost_address_out = !is_in(world, lost);
        assert!(
            !has_returned || is_excused("returns of a lost address", &[("no peer has told it", is_unaware)]),
            "{}",
            world.blame("the lost address is back in DNS")
        );
    }

    /// A server must follow its host name.
    fn look_at_changing_address(&mut self, world: &World) {
        let Some(node) = world.nodes.iter().find(|node| node.is_behind_its_line()) else {
            self.following = FaultClock::default();
            return;
        };
        let excuses = [
            ("not running", !node.is_running()),
            ("offline", world.net.is_cut(node.index, INTERNET)),
            ("name outdated", node.line.as_ref().is_some_and(|line| !line.is_name_current(world.now))),
        ];
        let time = self.following.advance(world.now, is_excused("seconds at an old address", &excuses));
        assert!(time <= FOLLOWING_MAX, "{}", world.blame("the server stays at its old address"));
    }

    /// Whether DNS may leave out a server for a worse one, or for none.
    fn may_leave_out(&self, world: &World, plot: &Playback, out: &Node, kept: Option<&Node>) -> bool {
        let is_behind = plot.behind.is_some_and(|(server, _)| server == out.index);
        let is_old = (self.has_missed_release && is_behind) || is_new_with_another_site(world, plot, out);
        let at_worst = quality(world, out).max(if is_old || out.was_impaired() {
            Quality::Impaired
        } else {
            Quality::Well
        });
        // A free place is only for a well server.
        let seems_no_better = at_worst >= kept.map_or(Quality::Impaired, |kept| quality(world, kept));

        // A new address is published only once the site has answered there.
        let is_new = has_moved(out) || (plot.newcomer == Some(out.index) && !self.was_published[out.index]);

        let excuses = [
            ("no quorum", !can_act(world, plot)),
            ("half delay", self.half_since.is_some_and(|at| world.now < at + HALF_WAIT_MAX)),
            ("not heard", !is_heard(plot, out)),
            ("turn", self.in_turn == Some(out.index)),
            ("old copy", is_old && seems_no_better),
            ("errors at a new address", is_new && quality(world, out) == Quality::Errors),
            ("too slow for a new address", is_too_slow_at_new_address(out)),
            ("slow after a hang", out.may_seem_to_hang(world.now)),
            ("recently impaired", seems_no_better),
            ("other not proven worse", kept.is_some_and(|kept| self.at_best(world, plot, kept) <= at_worst)),
            (
                "no place for errors",
                at_worst >= Quality::Errors
                    && kept.is_some_and(|kept| stays_beside_errors(world, plot, kept)),
            ),
        ];
        is_excused("seconds in which a better server is left out", &excuses)
    }

    fn note_qualities(&mut self, world: &World, plot: &Playback) {
        for node in &world.nodes {
            self.was_published[node.index] |= is_in(world, node);
            if quality(world, node) == Quality::Well {
                self.well_at[node.index] = world.now;
            }
            if quality(world, node) != Quality::Well || !is_heard(plot, node) {
                self.faulty_at[node.index] = Some(world.now);
            }
        }

        // When the cut of a pair heals, each may find the other serving before they gossip, and loses its quorum.
        if !can_act(world, plot) || (plot.apart.is_some() && voters(world, plot).count() == 2) {
            self.split_at = Some(world.now);
        }

        let heard = voters(world, plot).filter(|node| is_heard(plot, node)).count();
        let is_half = heard > 1 && 2 * heard == voters(world, plot).count();
        self.half_since = is_half.then_some(self.half_since.unwrap_or(world.now));

        // A turn lasts until the server passes its checks.
        let is_checking = |server: &usize| {
            let node = &world.nodes[*server];
            (self.faulty_at[*server].is_some() || node.lacks_text)
                && !is_in(world, node)
                && (!node.is_running() || seems_withdrawn(world, node))
        };
        self.in_turn = plot.in_turn.or(self.in_turn.filter(is_checking));

        if let Some((server, at)) = plot.behind {
            // The others announce a release only when they pass their checks and are heard.
            let is_faulty = |server: usize| self.faulty_at[server] == Some(world.now);
            let is_news = world.now < at + AWAY_MARGIN
                || (0..world.nodes.len()).any(|other| other != server && is_faulty(other));
            let node = &world.nodes[server];
            let is_away = self.faulty_at[server].is_some_and(|at| {
                world.now < at + RECOVERY_MAX || node.was_impaired() || !is_in(world, node)
            });
            let was_split = self.split_at.is_some_and(|at| world.now < at + AWAY_MARGIN);
            self.has_missed_release |= is_news && (is_away || was_split);
        }
    }

    fn at_best(&self, world: &World, plot: &Playback, node: &Node) -> Quality {
        match quality(world, node) {
            _ if may_be_slow(world, plot, node) => Quality::Impaired,
            Quality::Impaired if !is_heard(plot, node) => Quality::Well,
            Quality::Impaired if world.now < self.well_at[node.index] + PROOF_TIME => Quality::Well,
            quality => quality,
        }
    }
}

fn quality(world: &World, node: &Node) -> Quality {
    match node.health[0] {
        _ if !node.powered || world.visitors.cut_off.contains(&node.index) => Quality::Nothing,
        Health::Down | Health::Hang => Quality::Nothing,
        Health::Wrong => Quality::Errors,
        Health::Up if node.is_impaired() => Quality::Impaired,
        Health::Up => Quality::Well,
    }
}

/// Other servers cannot tell a hang from a slow answer, or from a fault of their own, without a well server to compare.
fn may_be_slow(world: &World, plot: &Playback, node: &Node) -> bool {
    let hangs_unheard = node.powered && node.health[0] == Health::Hang && !is_heard(plot, node);
    hangs_unheard
        && is_in(world, node)
        && world.nodes.iter().all(|other| quality(world, other) != Quality::Well)
}

/// The cases `outage-split` and `excluded-stays`, when `publish_max` leaves no place for a server that gives errors.
fn stays_beside_errors(world: &World, plot: &Playback, node: &Node) -> bool {
    let heard = world.nodes.iter().filter(|other| is_heard(plot, other)).count();
    let may_be_beyond_split = !is_heard(plot, node) && 2 * heard == world.nodes.len();
    (may_be_beyond_split || is_in_maintenance(plot, node)) && world.records("web").len() >= places(world)
}

/// A turn that ends with failing checks lasts until the operator's `maint off`.
pub fn is_in_maintenance(plot: &Playback, node: &Node) -> bool {
    let last = |event| node.last_noted(event, &node.name);
    plot.awaits_maint_off(node.index) && last("maint") > last("maint-over")
}

fn has_moved(node: &Node) -> bool {
    node.line.is_some() && node.addresses.first() != Some(&node.public_ip())
}

/// The probe that would prove the address times out.
fn is_too_slow_at_new_address(node: &Node) -> bool {
    has_moved(node) && node.slowness >= TRY_TIMEOUT
}

fn is_in(world: &World, node: &Node) -> bool {
    world.outside.records("web").contains(&node.announced_ip())
}

fn seems_withdrawn(world: &World, node: &Node) -> bool {
    world.nodes.iter().any(|viewer| world.seems_withdrawn(viewer, node, "web"))
}

fn is_heard(plot: &Playback, node: &Node) -> bool {
    node.is_running()
        && plot.apart != Some(node.index)
        && !node.is_behind_its_line()
        && has_joined(plot, node)
}

/// Nobody can know of a pool's new server before it has reached another one.
fn has_joined(plot: &Playback, node: &Node) -> bool {
    plot.without_vote != Some(node.index) || !node.joined.is_empty()
}

/// A pool admits a new server only if it shows the same site as another. Nothing tells whether a different one is newer.
fn is_new_with_another_site(world: &World, plot: &Playback, node: &Node) -> bool {
    let shows_site = |other: &&Node| is_heard(plot, other) && other.health[0] == Health::Up;
    let mut others = world.nodes.iter().filter(|other| other.index != node.index).filter(shows_site);
    plot.newcomer == Some(node.index)
        && plot.behind.is_some()
        && others.all(|other| other.site_version != node.site_version)
}

fn voters<'a>(world: &'a World, plot: &'a Playback) -> impl Iterator<Item = &'a Node> {
    world.nodes.iter().filter(|node| plot.without_vote != Some(node.index))
}

/// The new member of a pool votes once a majority of the others has met it.
pub fn note_new_voter(world: &World, plot: &mut Playback) {
    let Some(new) = plot.without_vote.map(|server| &world.nodes[server]) else { return };
    let have_met_it =
        voters(world, plot).filter(|node| is_heard(plot, node) && node.joined.contains_key(&new.name));
    if is_heard(plot, new) && 2 * have_met_it.count() > voters(world, plot).count() {
        plot.without_vote = None;
    }
}

/// The quorum rule: most nodes are together, or half are and the other servers are gone.
fn can_act(world: &World, plot: &Playback) -> bool {
    let missing: Vec<&Node> = voters(world, plot).filter(|node| !is_heard(plot, node)).collect();
    let are_gone = missing.iter().all(|node| !node.powered || world.visitors.cut_off.contains(&node.index));
    2 * missing.len() < voters(world, plot).count() + usize::from(are_gone)
}

/// Under steady conditions, DNS and the mailbox come to rest, and all reports agree with DNS.
pub fn assert_rest(world: &mut World, plot: &Playback, since: Instant) {
    let follows_probes = |node: &Node| node.powered && !is_heard(plot, node) && node.was_impaired();
    let is_needed = world.nodes.iter().any(|node| is_heard(plot, node) && node.was_impaired());
    let excuses = [
        ("no quorum", !can_act(world, plot)),
        ("overload without picored", is_needed && world.nodes.iter().any(follows_probes)),
    ];
    if is_excused("histories that must come to rest", &excuses) {
        return;
    }
    let writes = world.outside.writes.windows(2);
    let changes = writes.filter(|two| two[1].at > since && two[0].addrs != two[1].addrs).count();
    let mails = world.outside.mails.iter().filter(|mail| mail.at > since).map(|mail| &mail.told.summary);
    let mails: Vec<_> = mails.collect();
    let may_fail_by_chance =
        world.nodes.iter().any(|node| node.health[0] == Health::Up && node.failing_share() > 0.5);
    // Several backups may be tried one after the other, and each needs 20 minutes.
    let has_long_round = world.settings.backup.is_some() && world.nodes.len() > places(world) + 1;
    let has_lost_primary = world.settings.backup.is_some() && !is_heard(plot, &world.nodes[0]);
    // Each switch ends one overload and begins the next, with a mail for each. The first mail may be about a switch
    // before `since`.
    let is_late_round = changes <= 2 && (1..=2 * changes + 1).contains(&mails.len().max(changes));
    let count = changes.max(mails.len());
    let excuses = [
        ("most requests fail", may_fail_by_chance && (1..=2).contains(&count)),
        (
            "late round of an overload",
            (has_long_round || has_lost_primary) && plot.overloaded_at().is_some() && is_late_round,
        ),
    ];
    assert!(
        is_excused("histories at rest", &excuses) || count == 0,
        "{}",
        world.blame(&format!("no rest: {changes} changes, and {mails:?}"))
    );

    if let Some(what) = disagreement(world, plot) {
        panic!("{}", world.blame(&what));
    }
}

fn disagreement(world: &mut World, plot: &Playback) -> Option<String> {
    let in_dns = world.records("web");
    let members = world.nodes.iter().filter(|node| has_joined(plot, node)).count();
    let is_short = in_dns.len() < places(world).min(members);
    // A former address stays while no server can replace it, but is never written again.
    let has_former_address = in_dns.iter().any(|name| name.parse::<IpAddr>().is_ok())
        && world.nodes.iter().all(|node| quality(world, node) >= Quality::Errors);

    for index in 0..world.nodes.len() {
        if !is_heard(plot, &world.nodes[index]) {
            continue;
        }
        if let Some(what) = wrong_mark(world, plot, &world.nodes[index]) {
            return Some(format!("server {index} {what}: {:?}", world.nodes[index].marks));
        }
        let why = world.ask(index, r#"{"cmd":"why"}"#);
        for row in why["apps"][0]["addresses"].as_array().expect("a list") {
            let server = world.node(row["node"].as_str().expect("a name"));
            let verdict = match row["verdict"].as_str().expect("a word") {
                "mismatch" if server.lacks_text => "well",
                "well" if server.lacks_text => "well without the text",
                "unreachable" if is_too_slow_at_new_address(server) => "slow",
                verdict => verdict,
            };
            if !possible_verdicts(world, plot, server).contains(&verdict) {
                return Some(format!(
                    "{} is {:?}, but why on server {index} says {row}",
                    server.name,
                    quality(world, server)
                ));
            }
            let is_in = in_dns.iter().any(|name| row["node"] == **name || row["address"] == **name);
            let is_undecided = has_former_address && row["publish"].is_null();
            if row["shown"] != is_in || (row["publish"] != is_in && !is_undecided) {
                return Some(format!("DNS has {in_dns:?}, but why on server {index} says {row}"));
            }
        }
        if is_short && world.ask(index, r#"{"cmd":"status"}"#)["code"] == 0 {
            return Some(format!("DNS has only {in_dns:?}, but status on server {index} is OK"));
        }
    }

    if let Some(what) = wrong_alarm(world, plot) {
        return Some(format!("{what}:\n{}", crate::judges::mailbox::list(&world.outside.mails)));
    }
    if is_short && world.outside.mails.last().is_none_or(|mail| mail.told.summary.contains("all is well")) {
        return Some(format!("DNS has only {in_dns:?}, but no mail says so"));
    }
    let has_outage = |node: &Node| {
        quality(world, node) > Quality::Impaired && !seems_withdrawn(world, node) && has_joined(plot, node)
    };
    if world.nodes.iter().any(has_outage) && is_heard(plot, &world.nodes[0]) && world.incidents().is_empty() {
        return Some("the history has no outage".into());
    }
    None
}

fn possible_verdicts(world: &World, plot: &Playback, node: &Node) -> &'static [&'static str] {
    const IMPAIRED: [&str; 9] =
        ["well", "recovered", "flapping", "old-copy", "strained", "slow", "flaky", "failing", "down"];
    let is_old = plot.behind.is_some_and(|(server, _)| server == node.index)
        || is_new_with_another_site(world, plot, node);
    let is_backup =
        world.settings.backup.is_some() && plot.is_only_unheard(node.index) && !node.was_impaired();

    match quality(world, node) {
        _ if seems_withdrawn(world, node) && !is_heard(plot, node) => &["maintenance", "dead", "unchecked"],
        Quality::Well if !is_heard(plot, node) && (is_in(world, node) || is_backup) => &["unchecked"],
        Quality::Well | Quality::Impaired if !is_heard(plot, node) => &["unchecked", "dead"],
        _ if !is_heard(plot, node) && node.powered => &["unchecked", "dead"],
        _ if !is_heard(plot, node) => &["dead"],
        Quality::Well if node.was_impaired() => &IMPAIRED,
        Quality::Well if is_old => &["well", "old-copy", "down"],
        Quality::Well => &["well"],
        Quality::Impaired => &IMPAIRED,
        Quality::Errors => &["failing"],
        Quality::Nothing => &["down", "failing"],
    }
}

/// The last mail about the site and about each server must be true.
fn wrong_alarm(world: &World, plot: &Playback) -> Option<String> {
    let is_open = |topic: &str, node: &str| {
        let subject = (topic.into(), "web".into(), node.into());
        world.outside.last_words.get(&subject).is_some_and(|(is_open, _)| *is_open)
    };
    let is_broken = |node: &Node| quality(world, node) > Quality::Impaired;
    let is_sound = |node: &Node| !is_broken(node) && !node.was_impaired();
    // A server that is apart sends mails of its own.
    if is_excused("looks at the alarms", &[("split", plot.apart.is_some())]) {
        return None;
    }

    if world.nodes.iter().all(is_broken) && !is_open("site-down", "") {
        return Some("no mail says that the site is down".into());
    }
    let lacks_text = world.nodes.iter().any(|node| node.lacks_text);
    if lacks_text && world.nodes.iter().all(is_sound) && !is_open("site-down", "") {
        return Some("no mail says that the text is missing".into());
    }
    if !lacks_text && world.nodes.iter().all(is_sound) && is_open("site-down", "") {
        return Some("the last mail says that the site fails".into());
    }
    let is_wrong = |node: &&Node| {
        let is_open = is_open("app-down", &node.name);
        (is_broken(node) && !is_open) || (is_sound(node) && is_in(world, node) && is_open)
    };
    let wrong = world.nodes.iter().filter(|node| is_heard(plot, node)).find(is_wrong)?;
    Some(format!("the last mail about {} is wrong", wrong.name))
}

fn wrong_mark(world: &World, plot: &Playback, node: &Node) -> Option<&'static str> {
    let is_broken = |node: &Node| !node.powered || node.health[0] != Health::Up;
    let is_good = |node: &Node| {
        is_heard(plot, node)
            && is_in(world, node)
            && !is_broken(node)
            && !node.was_impaired()
            && !world.visitors.cut_off.contains(&node.index)
    };
    let takes = |other: &Node| node.marks.takers.contains(&other.name);
    let mut others = world.nodes.iter().filter(|other| other.index != node.index);

    if !world.settings.hands_over {
        None
    } else if is_broken(node) && !node.marks.is_out {
        Some("keeps its visitors")
    } else if is_good(node) && node.marks.passes {
        Some("is marked for nothing")
    } else if others
        .clone()
        .any(|other| takes(other) && is_broken(other) && (is_heard(plot, other) || !other.powered))
    {
        Some("hands over to a broken server")
    } else if node.marks.is_read_only && takes(&world.nodes[0]) {
        // There is one place, and only the primary takes writes.
        None
    } else if others.any(|other| is_good(other) && !takes(other)) {
        Some("leaves out a good server")
    } else {
        None
    }
}

/// What still shows a fault.
pub fn leftover(world: &mut World, plot: &Playback) -> Option<String> {
    if !plot.chosen(world).iter().all(|&server| is_in(world, &world.nodes[server])) {
        return Some(format!("DNS has {:?}", world.records("web")));
    }
    if let Some(alarm) = world.outside.last_words.iter().find(|(_, (is_open, _))| *is_open) {
        return Some(format!("an alarm is open: {alarm:?}"));
    }
    let warning = (0..world.nodes.len())
        .map(|index| world.ask(index, r#"{"cmd":"status"}"#))
        .find(|it| it["code"] != 0);
    warning.map(|status| status["summary"].to_string()).or_else(|| disagreement(world, plot))
}
