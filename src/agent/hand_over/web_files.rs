//! Decides when two children bring the web server up to date. Neither reloads it.
//!
//! One writes the marks about the other servers (`tools/web/peers/`), whenever a member changes. The other writes picored's
//! files (`tools/upkeep/web_files.rs`) after each test of the hand-over, because the operator may have changed a setting.

use core::time::Duration;

use super::HandOver;
use crate::agent::logging::Outbox;
use crate::agent::logging::events::Event;
use crate::agent::{Action, Facts, LogEvent, OwnApp, UpkeepJob};
use crate::control::children::upkeep::UpkeepResult;
use crate::encoding::hash::Fnv;
use crate::membership::{Membership, State};
use crate::rng::Rng;
use crate::safety::ranking::tags::has_reported_lost_address;
use crate::tags::Name;
use crate::time::{Instant, earliest};

/// The pause between two runs of a child, for each member, because a large pool changes all the time.
const PAUSE_PER_MEMBER: Duration = Duration::from_millis(100);
/// The longest such pause, and the one after a failure. A request to a dead server may wait for that long.
const PAUSE_MAX: Duration = Duration::from_secs(15);
/// The longest pause between two updates of the files.
const FILES_PAUSE_MAX: Duration = Duration::from_mins(10);
/// The pause between two tests of the hand-over for new peers, for each member. A test sends requests to every peer, so in a
/// pool the work of all tests grows with the square of its size.
const TEST_PAUSE_PER_MEMBER: Duration = Duration::from_secs(1);

/// The state of the two children.
#[derive(Default)]
pub struct WebFiles {
    /// Set if the last test of the hand-over has found files for a web server.
    is_enabled: bool,
    peers: UpkeepChild,
    files: UpkeepChild,
    /// The hash of the members that the marks were last made from.
    members: u32,
    /// Set if the marks have a peer that no test has seen.
    has_untested_peer: bool,
    tests_paused_until: Instant,
}

#[derive(Default)]
struct UpkeepChild {
    is_wanted: bool,
    is_running: bool,
    paused_until: Instant,
    /// Why the last run has failed.
    problem: Option<Box<str>>,
}

impl UpkeepChild {
    fn due_at(&self) -> Option<Instant> {
        (self.is_wanted && !self.is_running).then_some(self.paused_until)
    }
}

impl WebFiles {
    /// Notes that a test of the hand-over has ended.
    pub fn handle_test(&mut self, is_enabled: bool) {
        if !is_enabled {
            (self.peers.problem, self.files.problem) = (None, None);
        }
        self.is_enabled = is_enabled;
        self.files.is_wanted = true;
    }

    /// Makes the first child due. A server may have stopped taking visitors although its member has not changed.
    pub fn look_at_peers(&mut self) {
        self.peers.is_wanted = true;
    }

    pub fn problems(&self) -> impl Iterator<Item = &Box<str>> {
        self.peers.problem.iter().chain(&self.files.problem)
    }

    fn test_due_at(&self) -> Option<Instant> {
        self.has_untested_peer.then_some(self.tests_paused_until)
    }

    fn child(&mut self, job: UpkeepJob) -> &mut UpkeepChild {
        if job == UpkeepJob::Peers { &mut self.peers } else { &mut self.files }
    }

    /// When the next child is due. Until this node has settled, its member list may be incomplete.
    pub fn deadline(&self, has_settled: bool) -> Option<Instant> {
        earliest([self.peers.due_at(), self.files.due_at(), self.test_due_at()])
            .filter(|_| self.is_enabled && has_settled)
    }

    /// Starts the children that are due.
    pub fn start_due(
        &mut self,
        now: Instant,
        facts: &Facts,
        apps: &[OwnApp],
        hand_over: &mut HandOver,
        outbox: &mut Outbox,
    ) {
        if !self.is_enabled || !facts.rules.has_settled {
            return;
        }
        let members = hash_of_members(&facts.membership, apps);
        if members != self.members {
            self.members = members;
            self.look_at_peers();
        }

        if self.test_due_at().is_some_and(|at| at <= now) {
            self.has_untested_peer = false;
            self.tests_paused_until = now + TEST_PAUSE_PER_MEMBER * facts.membership.members().len() as u32;
            hand_over.test_soon(now);
        }

        for job in [UpkeepJob::Peers, UpkeepJob::WebFiles] {
            let child = self.child(job);
            if child.due_at().is_some_and(|at| at <= now) {
                child.is_wanted = false;
                child.is_running = true;
                outbox.push(Action::Upkeep { job, input: String::new() });
            }
        }
    }

    /// Starts the child that ends the web server's leases, because this daemon will no longer notice a death.
    pub fn end_leases(&self, outbox: &mut Outbox) {
        if self.is_enabled {
            outbox.push(Action::Upkeep { job: UpkeepJob::Release, input: String::new() });
        }
    }

    /// Takes a child's output, or why it has failed.
    pub fn handle_end(
        &mut self,
        now: Instant,
        job: UpkeepJob,
        result: Result<&str, &str>,
        members: usize,
        hand_over: &mut HandOver,
        outbox: &mut Outbox,
    ) {
        let subject = if job == UpkeepJob::Peers { "marks" } else { "files" };
        let problem =
            result.err().map(|why| format!("picored's {subject} for the web server are out of date: {why}"));
        let result = result.ok().and_then(UpkeepResult::parse);
        let is_done = matches!(result, Some(UpkeepResult::Current | UpkeepResult::Updated));
        let pause = if is_done { pause_after(job, members as u32) } else { PAUSE_MAX };

        let child = self.child(job);
        child.is_running = false;
        child.is_wanted |= !is_done;
        child.paused_until = now + pause;
        if result == Some(UpkeepResult::Postponed) {
            return;
        }

        let former = core::mem::replace(&mut child.problem, problem.as_deref().map(Box::from));
        match problem {
            Some(text) if former.as_deref() != Some(&text) => {
                outbox.emit(Event::warn(now, LogEvent::WebFiles, &text))
            }
            Some(_) => {}
            None if former.is_some() => hand_over.test_soon(now),
            None if result != Some(UpkeepResult::Updated) => {}
            None if job == UpkeepJob::Peers => self.has_untested_peer = true,
            None => hand_over.test_soon(now),
        }
    }
}

/// The pause after a child has succeeded. The files do not depend on the members, but are looked at after each test, of which
/// a large pool has many.
fn pause_after(job: UpkeepJob, members: u32) -> Duration {
    let pause = PAUSE_PER_MEMBER * members;
    if job == UpkeepJob::Peers { pause.min(PAUSE_MAX) } else { (pause * members).min(FILES_PAUSE_MAX) }
}

/// A hash of all that the marks depend on: the members' states and addresses.
fn hash_of_members(membership: &Membership, apps: &[OwnApp]) -> u32 {
    let mut hash = Fnv::start();
    for member in membership.members() {
        hash.field(member.name.as_bytes()).field(member.addr.to_string().as_bytes());
        for tag in [Name::Host, Name::Newcomer, Name::Publish, Name::Version] {
            hash.field(member.tags().get(tag).unwrap_or_default().as_bytes());
        }
        let has_lost_address =
            apps.iter().any(|own| has_reported_lost_address(own.name(), |name| member.tags().get(name)));
        let has_acked_as_newcomer = member.has_acked && member.tags().has(Name::Newcomer);
        let facts =
            [member.state == State::Alive, member.is_known_to_run(), has_lost_address, has_acked_as_newcomer];
        hash.field(&facts.map(u8::from));
    }
    hash.hash()
}

/// When to test the hand-over after a new member has joined. All servers hear of that at once, so each takes another moment.
pub fn test_time_for_new_member(now: Instant, members: usize, rng: &mut Rng) -> Instant {
    now + rng.duration_below(TEST_PAUSE_PER_MEMBER * members as u32)
}
