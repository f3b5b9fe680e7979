//! Decides when a child brings picored's files for the web server up to date (`tools/upkeep/web_files.rs`).
//!
//! That happens when the addresses of the servers change that the configuration does not fix. It also follows each test of
//! the hand-over, because the operator may have reloaded the web server with another configuration.

use core::time::Duration;

use crate::agent::logging::events::Event;
use crate::agent::{Action, Agent, LogEvent, UpkeepJob};
use crate::control::children::upkeep::WebFilesState;
use crate::encoding::hash::Fnv;
use crate::membership::Member;
use crate::safety::ranking::tags::has_reported_lost_address;
use crate::tags::Name;
use crate::time::Instant;

/// The shortest time between two updates, and so between two reloads of the web server.
const PAUSE_MIN: Duration = Duration::from_secs(10);
/// Each member lengthens that pause, because a large pool changes all the time.
const PAUSE_PER_MEMBER: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(600);

/// The state of the child that updates the files.
#[derive(Default)]
pub struct WebFiles {
    /// Set if the last test of the hand-over has found that picored may update the files by itself.
    is_enabled: bool,
    is_wanted: bool,
    is_running: bool,
    /// The end of the pause after the last update.
    paused_until: Instant,
    /// The hash of the addresses that the files depend on.
    addresses: Option<u32>,
    /// Set if those addresses have changed since the last update. The hand-over is then tested, even if the files stay.
    is_test_due: bool,
    /// Why the files are out of date.
    pub problem: Option<Box<str>>,
}

impl WebFiles {
    /// Notes that a test of the hand-over has ended.
    pub fn handle_test(&mut self, is_enabled: bool) {
        self.is_enabled = is_enabled;
        self.is_wanted = true;
        self.problem.take_if(|_| !is_enabled);
    }
}

impl Agent {
    /// When the next update is due. Until this node has settled, its member list may be incomplete.
    pub(crate) fn next_web_files_update(&self) -> Option<Instant> {
        let WebFiles { is_enabled, is_wanted, is_running, paused_until, .. } = self.web_files;
        let is_due = is_enabled && is_wanted && !is_running && self.rules.has_settled;
        is_due.then(|| paused_until.max(self.lateness.last_input))
    }

    /// Starts the update if it is due.
    pub(crate) fn update_web_files(&mut self, now: Instant) {
        if !self.web_files.is_enabled {
            return;
        }
        let addresses = self.hash_of_unfixed_addresses();
        let before = self.web_files.addresses.replace(addresses);
        if before.is_some_and(|before| before != addresses) {
            self.web_files.is_wanted = true;
            self.web_files.is_test_due = true;
        }

        if self.next_web_files_update().is_some_and(|at| at <= now) {
            self.web_files.is_wanted = false;
            self.web_files.is_running = true;
            self.actions.push_back(Action::Upkeep { job: UpkeepJob::WebFiles, input: String::new() });
        }
    }

    /// Takes the child's output, or why it has failed.
    pub(crate) fn handle_web_files(&mut self, now: Instant, result: Result<&str, &str>) {
        let (Ok(output) | Err(output)) = result;
        let state = WebFilesState::read(output);
        let pause = PAUSE_MIN + PAUSE_PER_MEMBER * self.membership.members().len() as u32;
        self.web_files.is_running = false;
        self.web_files.paused_until = now + pause.min(PAUSE_MAX);

        let is_test_due = core::mem::take(&mut self.web_files.is_test_due);
        if is_test_due || state == WebFilesState::Updated {
            self.hand_over.test_soon(now);
        }
        match state {
            WebFilesState::Current => {
                self.web_files.problem = None;
                // Nothing was reloaded, so a change need not wait.
                self.web_files.paused_until = now;
            }
            WebFilesState::Updated => {
                self.web_files.problem = None;
                self.emit(Event::info(
                    now,
                    LogEvent::WebFiles,
                    "the web server has loaded new files of picored",
                ));
            }
            WebFilesState::Postponed => self.web_files.is_wanted = true,
            WebFilesState::Outdated(why) => {
                let text = Box::from(format!("picored's files for the web server are out of date: {why}"));
                if self.web_files.problem.as_ref() != Some(&text) {
                    self.emit(Event::warn(now, LogEvent::WebFiles, &text));
                }
                self.web_files.problem = Some(text);
                self.web_files.is_wanted = true;
            }
        }
    }

    /// A hash of the running members whose addresses the configuration does not have, with those addresses.
    fn hash_of_unfixed_addresses(&self) -> u32 {
        let is_unfixed = |member: &&Member| self.rules.config.is_pool || member.tags().has(Name::Host);
        let mut hash = Fnv::start();
        for member in self.membership.members().filter(is_unfixed).filter(|member| member.is_known_to_run()) {
            hash.field(member.name.as_bytes()).field(member.addr.to_string().as_bytes());
            for tag in [Name::Host, Name::Newcomer, Name::Publish] {
                hash.field(member.tags().get(tag).unwrap_or_default().as_bytes());
            }
            let has_lost_address = self
                .apps
                .iter()
                .any(|own| has_reported_lost_address(own.name(), |name| member.tags().get(name)));
            let has_acked_as_newcomer = member.has_acked && member.tags().has(Name::Newcomer);
            hash.field(&[u8::from(has_lost_address), u8::from(has_acked_as_newcomer)]);
        }
        hash.hash()
    }
}
