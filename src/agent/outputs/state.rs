//! The content of the state file, and when it is written.
//!
//! The file lets a new process go on where the last one has stopped. Most changes are written within five seconds, but a
//! run and an operator's command are written at once. What is restored depends on how the last process ended. In a *restart
//! in place*, picored executes itself again, so it knows that it was hardly away. After a *reboot*, the apps start anew
//! too, and get their `grace`: the time that they have to come up. A file of another cluster is ignored, and one of another
//! node is used only in part.

use core::time::Duration;
use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hasher};
use std::rc::Rc;

use serde::Serialize;
use serde_json::Value;

use crate::agent::inputs::admission::Admission;
use crate::agent::inputs::own_addresses::OwnAddresses;
use crate::agent::logging::event_text;
use crate::agent::operator::overrides;
use crate::agent::{Action, Agent, ClientId, OwnApp, VERSION};
use crate::check::{AppState, Strain};
use crate::collections::long_buffer;
use crate::control::{Done, reply_line};
use crate::encoding::json::{self, objects};
use crate::encoding::packed::packed;
use crate::limits::APPS_MAX;
use crate::membership::{Listed, PacketLoss};
use crate::safety::copies::{CopyState, LEARNING_TIME, Lead, OwnCopy};
use crate::safety::ranking::standing::Damping;
use crate::safety::role::{Role, SavedRole};
use crate::tags::{Entry, Name, from_text};
use crate::text::shortened;
use crate::time::Instant;
use crate::wire::crypt::Key;
use crate::{delivery, membership, safety};

/// The format that is written. Every earlier one is still read.
pub const FORMAT: u32 = 2;
/// The state file of a new server that waits for its admission.
pub const OF_NEWCOMER: &str = r#"{"v":2,"node":"","is_newcomer":true}"#;
/// The minimum time between writes that are not urgent.
const WRITE_INTERVAL: Duration = Duration::from_secs(5);
/// The delay after a failed write.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// The most bytes of an error message in the tag `t.disk`.
const DISK_ERROR_MAX: usize = 48;

objects! {
    /// The content of the state file.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Saved requires v, node {
        /// The version of the format.
        pub v: u32,
        pub node: Box<str>,
        /// The fingerprints of the gossip keys. Versions up to 0.7 have not saved them.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub keys: Vec<Box<str>>,
        pub membership: membership::Saved,
        pub delivery: delivery::Saved,
        pub safety: safety::Saved,
        pub overrides: overrides::Saved,
        /// The last state of each local app, so that the log shows a change during a restart.
        pub check_results as "verdicts": Vec<(Box<str>, Box<str>)>,
        /// The text that identifies the machine's boot; see [`Agent::handle_boot`]. Empty if unknown.
        #[serde(skip_serializing_if = "str::is_empty")]
        pub boot: Box<str>,
        /// Since when this node may act, in Unix time. Only a restart in place saves it: after any other end, the next
        /// process cannot know how long it was away.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub acts_since: Option<u64>,
        /// The apps that need no `grace` after the next start. For a restart in place, these are all that have started.
        /// Otherwise they are only those that are up but lack their check's text, because no passing check would ever
        /// end their `grace`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub started_apps: Option<Vec<Box<str>>>,
        /// Since when each server has been failed, down or in maintenance, in Unix time. Turns wait for such a server for a
        /// day.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub out_since: Vec<(Rc<str>, u64)>,
        /// The number of the last failure of each app that has backups.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub last_failures: Vec<(Rc<str>, u64)>,
        /// The term of each app for which this server is the only writer.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub terms: Vec<(Rc<str>, u64)>,
        /// This server's role, apart from the term, in each app with read-only standbys.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub roles: Vec<(Rc<str>, SavedRole)>,
        /// The strain of each local app that has one.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub strains: Vec<(Box<str>, Box<str>)>,
        /// The tag `t.loss`, so that a restart does not end its alarm.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub packet_loss: Option<Box<str>>,
        /// The published addresses that this machine has or once had, and which of them are lost.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub own_addresses: Vec<(Box<str>, Box<str>)>,
        /// The last release that this server got. It stays valid if the server is renamed or cloned.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub release: Option<u64>,
        /// For each app, which version of the site this server has, and whether that is an old copy.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub copies: Vec<(Box<str>, Box<str>)>,
        /// For each app, how far the other servers' releases and contents were ahead of this server's when it last served.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub leads: Vec<(Box<str>, Lead)>,
        /// Set while this server waits for its admission. See `inputs/admission.rs`.
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        pub is_newcomer: bool,
    }
}

packed! {
    struct Saved {
        v, node, keys, membership, delivery, safety, overrides, check_results, boot, acts_since, started_apps,
        out_since, last_failures, terms, roles, strains, packet_loss, own_addresses, release, copies, leads,
        is_newcomer,
    }
}

/// Serializes like [`Saved`], but borrows the members.
#[derive(Serialize)]
struct Saving<'a> {
    v: u32,
    node: &'a str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    keys: Vec<String>,
    membership: membership::Saving<'a>,
    delivery: &'a delivery::Delivery,
    safety: safety::Saved,
    overrides: overrides::Saved,
    #[serde(rename = "verdicts")]
    check_results: Vec<(&'a str, &'static str)>,
    #[serde(skip_serializing_if = "str::is_empty")]
    boot: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    acts_since: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    started_apps: Option<Vec<Box<str>>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    out_since: Vec<(Rc<str>, u64)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    last_failures: Vec<(Rc<str>, u64)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    terms: Vec<(Rc<str>, u64)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    roles: Vec<(&'a str, &'a SavedRole)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    strains: Vec<(&'a str, &'static str)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    packet_loss: Option<&'a str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    own_addresses: Vec<(String, &'static str)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    release: Option<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    copies: Vec<(&'a str, String)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    leads: Vec<(&'a str, Lead)>,
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    is_newcomer: bool,
}

impl Saved {
    /// Parses a state file. The error is a message for the operator.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text.trim_matches(['\0', ' ', '\n']).is_empty() {
            return Err("it is empty".into());
        }
        let damaged = |error: serde_json::Error| format!("it is damaged: {error}");
        match Self::format_of(text).map_err(damaged)? {
            1 => Self::read_format1(text).map_err(damaged),
            FORMAT => json::read(text).map_err(damaged),
            other => Err(format!(
                "it has format {other}, but this picored ({VERSION}) reads formats 1 to {FORMAT}"
            )),
        }
    }

    pub fn format_of(text: &str) -> serde_json::Result<u32> {
        objects! {
            struct Header requires v {
                v: u32,
            }
        }
        json::read(text).map(|Header { v }| v)
    }

    fn read_format1(text: &str) -> serde_json::Result<Self> {
        let mut file: Value = json::read(text)?;
        let old = file.as_object_mut().and_then(|parts| parts.remove("delivery")).unwrap_or_default();
        let saved: Self = json::read(&serde_json::to_vec(&file)?)?;
        Ok(Self { delivery: delivery::saved::format1::read(&old, &saved.node)?, ..saved })
    }

    /// Whether the set-up has written this file before the first start. It then holds no earlier state.
    pub(crate) fn is_placeholder(&self) -> bool {
        self.node.is_empty()
    }

    /// Whether `app` needs no `grace`. Version 0.3 does not save `started_apps`, so there it is an app that was up
    /// before a restart in place.
    fn has_started(&self, app: &str) -> bool {
        let was_up =
            |(name, state): &(Box<str>, Box<str>)| **name == *app && **state == *AppState::Up.as_str();
        match &self.started_apps {
            Some(apps) => apps.iter().any(|name| **name == *app),
            None => self.acts_since.is_some() && self.check_results.iter().any(was_up),
        }
    }

    /// Whether the server has moved to another cluster since it saved this. Such a state would bring the old members and
    /// their addresses along.
    pub(crate) fn is_of_another_cluster(&self, config: &membership::Config) -> bool {
        let Listed { named, unnamed } = self.membership.listed_in(config);
        // `named` counts the saved members that the configuration lists, and `unnamed` the others.
        if unnamed == 0 {
            return false; // At most the key has changed.
        }
        if self.keys.is_empty() {
            // Without the old keys, only the servers can tell, and only if the file names them.
            return named == 0
                && !config.members.is_empty()
                && config.join.iter().all(|one| one.addr().is_some());
        }
        !config.keys.keys.iter().any(|key| self.keys.contains(&key.fingerprint().into()))
    }

    /// Drops the node-specific parts if the file has another node's name, as after a copy or a rename.
    pub(crate) fn keep_for(&mut self, node: &str) {
        if *self.node != *node {
            self.membership.incarnation = 0;
            self.delivery.drop_own();
            self.started_apps = None;
            self.last_failures.clear();
            self.terms.clear();
            self.roles.clear();
            self.strains.clear();
            self.packet_loss = None;
            self.own_addresses.clear();
            (self.safety, self.overrides, self.check_results, self.acts_since) = Default::default();
        }
    }
}

/// Tracks the writes of the state file and the clients that wait for them.
#[derive(Default)]
pub(crate) struct StateFile {
    /// False if the agent runs without a state file.
    exists: bool,
    /// The text that identifies the current boot. See [`Saved::boot`].
    boot: Box<str>,
    /// The restored [`Saved::strains`], which wait here until it is known whether the machine has rebooted.
    strains: Vec<(Box<str>, Box<str>)>,
    /// Set if the state may have changed since the last write.
    changed: bool,
    /// The earliest time for a write that is not urgent.
    next: Instant,
    /// The hash of the last text sent to the driver. `None` before the first write and after a failure.
    written: Option<u64>,
    /// Why the last write failed.
    problem: Option<String>,
    /// Why the log cannot be written.
    log_problem: Option<String>,
    /// One entry per pending write, with the reply that waits for it, if any.
    waiting: VecDeque<Option<DeferredReply>>,
}

/// The reply to a command, which is sent once its change is in the state file.
struct DeferredReply {
    client: ClientId,
    message: String,
}

impl StateFile {
    /// The first write is due at once, so that a problem shows at the start.
    pub fn new(now: Instant) -> Self {
        Self { exists: true, changed: true, next: now, ..Self::default() }
    }

    pub fn problem(&self) -> Option<String> {
        let why = self.problem.as_ref()?;
        Some(format!("cannot save the state, so a restart would lose recent changes: {why}"))
    }

    /// The tag that tells the other nodes about a failed write. They must raise the alert, because a mailer here may
    /// need the disk too.
    pub fn disk_tag(&self) -> Option<Entry> {
        // The message begins with the path, which would use up the room.
        let error = self.problem.as_ref()?.rsplit(": ").next()?;
        Some(Name::Disk.with(&from_text(&shortened(error, DISK_ERROR_MAX))))
    }

    /// Writes the state file again to test the disk, after another file could not be written.
    pub fn test_disk(&mut self) {
        self.written = None;
        self.note_change();
    }

    pub fn log_problem(&self) -> Option<String> {
        self.log_problem.as_ref().map(|why| format!("cannot write the log: {why}"))
    }

    /// Notes that something has changed that may belong in the file.
    pub fn note_change(&mut self) {
        self.changed = self.exists;
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.changed.then_some(self.next)
    }
}

impl Agent {
    /// Restores the members and the check results. Must run before the first input.
    pub(crate) fn restore(&mut self, now: Instant, saved: Saved) {
        let date = self.wall.date(now);
        for own in self.apps.iter_mut().filter(|own| saved.has_started(own.name())) {
            own.app.end_grace(now);
        }
        for own in &mut self.apps {
            let app = own.name();
            let last_failure = entry_of(&saved.last_failures, app).copied();
            let term = entry_of(&saved.terms, app).copied();
            let role = entry_of(&saved.roles, app).cloned();
            let copy = entry_of(&saved.copies, app);
            let lead = entry_of(&saved.leads, app).copied();

            own.last_failure.0 = last_failure.and_then(|number| number.try_into().ok());
            own.role = Role::restore(term, role);
            if let Some(copy) = copy {
                own.copy = OwnCopy::restore(copy);
                own.copy.known_lead = lead;
                // The server was serving despite its old copy. It goes on doing so while it learns how the others are.
                if own.copy.state == CopyState::StandsIn {
                    own.standing.despite_copy = Damping::resumed(now + LEARNING_TIME);
                }
            }
        }
        self.store.strains = saved.strains;
        self.identity.addresses = OwnAddresses::restore(&saved.own_addresses);
        self.membership.restore(now, date, saved.membership);
        self.membership.resume_packet_loss(PacketLoss::from_tag(saved.packet_loss.as_deref()));
        self.store.boot = saved.boot;
        self.rules.acts_since = saved.acts_since.map(|unix| date.past(unix));
        self.operator.out_since =
            saved.out_since.into_iter().map(|(node, unix)| (node, date.past(unix))).collect();
        for (app, state) in saved.check_results.iter().take(APPS_MAX) {
            if let Some(state) = AppState::parse(state) {
                self.transitions.learn(&self.identity.node, app, state, false);
            }
        }
        let others = self.membership.members().filter(|member| *member.name != *self.identity.node);
        let names: Vec<Rc<str>> = others.map(|member| member.name.clone()).collect();
        for node in &names {
            self.compare_app_tags(now, node);
        }
        self.transitions.mark_restored();
        self.emit(event_text::restored(now, &saved.node, names.len()));
    }

    /// Takes a text that changes whenever the machine boots. Call it once, right after the start.
    pub fn handle_boot(&mut self, now: Instant, boot: &str) {
        self.begin(now);
        let before = core::mem::replace(&mut self.store.boot, boot.into());
        let strains = core::mem::take(&mut self.store.strains);
        if !before.is_empty() && *before != *boot {
            for own in &mut self.apps {
                own.app.begin_grace(now);
                own.role.handle_boot();
            }
            self.note_absence(now);
            self.history.has_rebooted = true;
            self.delivery.handle_reboot(self.membership.members().len() == 1);
        } else {
            self.resume_strains(now, &strains);
        }
        self.dirty = true;
        self.finish(now);
    }

    /// Restores the apps' saved strains. This is skipped after a reboot, which may repair an app, whereas a restart of
    /// picored does not.
    fn resume_strains(&mut self, now: Instant, strains: &[(Box<str>, Box<str>)]) {
        for own in &mut self.apps {
            if let Some(strain) = entry_of(strains, own.name()).and_then(|strain| Strain::parse(strain)) {
                own.app.resume(now, strain);
                if strain == Strain::Kept {
                    own.standing.despite_failures = Damping::resumed(now + own.app.config().calm_time());
                }
            }
        }
    }

    fn state_text(&self, now: Instant) -> String {
        let date = self.wall.date(now);
        let is_restarting = self.operator.overrides.is_restarting;
        let acts_since = if is_restarting { self.rules.acts_since } else { None };
        let needs_no_grace =
            |own: &&OwnApp| own.app.has_started(now) && (is_restarting || own.app.findings().lacks_text);
        let started = Vec::from_iter(self.apps.iter().filter(needs_no_grace).map(|own| own.name().into()));
        let dated = |(node, at): &(Rc<str>, Instant)| (node.clone(), date.unix(*at).as_secs());
        let numbered = |own: &OwnApp| Some((own.name().into(), own.last_failure.0?.into()));
        let saving = Saving {
            v: FORMAT,
            node: &self.identity.node,
            keys: self.membership.keys().keys.iter().map(Key::fingerprint).collect(),
            membership: self.membership.saved(now, date),
            delivery: &self.delivery,
            safety: self.rules.voters.saved(),
            overrides: self.operator.overrides.saved(date),
            check_results: self.transitions.check_results(&self.identity.node).collect(),
            boot: &self.store.boot,
            out_since: self.operator.out_since.iter().map(dated).collect(),
            last_failures: self.apps.iter().filter_map(numbered).collect(),
            terms: self.apps.iter().filter_map(|own| Some((own.name().into(), own.role.term?))).collect(),
            roles: self
                .apps
                .iter()
                .filter(|own| own.has_role())
                .map(|own| (own.name(), &own.role.saved))
                .collect(),
            strains: self
                .apps
                .iter()
                .filter_map(|own| Some((own.name(), own.strain_to_save()?.as_str())))
                .collect(),
            packet_loss: self.membership.packet_loss().tag(),
            own_addresses: self.identity.addresses.saved(),
            release: Some(self.identity.release).filter(|&number| number > 0),
            copies: self
                .apps
                .iter()
                .filter_map(|own| Some((own.name(), own.copy.saved(own.standing.despite_copy.is_in())?)))
                .collect(),
            leads: self.apps.iter().filter_map(|own| Some((own.name(), own.copy.known_lead?))).collect(),
            is_newcomer: self.identity.admission != Admission::Granted,
            started_apps: Some(started).filter(|apps| is_restarting || !apps.is_empty()),
            acts_since: acts_since.map(|at| date.unix(at).as_secs()),
        };
        json::text_in(long_buffer(), &saving)
    }

    /// Runs after every input.
    pub(crate) fn persist_when_due(&mut self, now: Instant) {
        if self.store.deadline().is_some_and(|at| at <= now) {
            self.persist_changes(now);
        }
    }

    /// Writes any change at once, as is needed before a run, after its success and before the exit.
    pub(crate) fn persist_changes(&mut self, now: Instant) {
        if !self.store.exists {
            return;
        }
        let text = self.state_text(now);
        self.store.changed = false;
        if self.store.written != Some(hash(&text)) {
            self.write(now, text, None);
        }
    }

    /// Writes the state and replies afterwards. The reply mentions a failed write.
    pub(crate) fn reply_when_stored(&mut self, now: Instant, client: ClientId, message: String) {
        if !self.store.exists {
            return self.reply(client, reply_line(&Done { message }));
        }
        let text = self.state_text(now);
        self.write(now, text, Some(DeferredReply { client, message }));
    }

    fn write(&mut self, now: Instant, text: String, reply: Option<DeferredReply>) {
        self.store.written = Some(hash(&text));
        self.store.next = now + WRITE_INTERVAL;
        self.store.waiting.push_back(reply);
        self.actions.push_back(Action::Persist { text });
    }

    /// Takes the result of [`Action::Persist`]. The error is shown to the operator.
    pub fn handle_persisted(&mut self, now: Instant, result: Result<(), String>) {
        self.begin(now);
        if let Some(DeferredReply { client, mut message }) = self.store.waiting.pop_front().flatten() {
            if let Err(why) = &result {
                message += &format!(". This could not be saved and is lost at the next restart: {why}");
            }
            self.reply(client, reply_line(&Done { message }));
        }
        self.dirty |= result.is_err() != self.store.problem.is_some();
        match result {
            Ok(()) => {
                if self.store.problem.is_some() {
                    self.store.problem = None;
                    self.emit(event_text::state_stored(now));
                }
            }
            Err(why) => {
                self.store.written = None;
                self.store.changed = true;
                self.store.next = now + RETRY_INTERVAL;
                let is_new = self.store.problem.as_ref() != Some(&why);
                self.store.problem = Some(why);
                if is_new && let Some(problem) = self.store.problem() {
                    self.emit(event_text::state_not_stored(now, &problem));
                }
            }
        }
        self.finish_frequent(now);
    }

    /// Takes the current error of writing the log, if any.
    pub fn handle_log(&mut self, now: Instant, problem: Option<String>) {
        if problem != self.store.log_problem
            && let Some(why) = &problem
        {
            self.emit(event_text::log_not_written(now, why));
            self.store.test_disk();
        }
        self.store.log_problem = problem;
    }
}

/// The value for `app` in one of the state file's lists.
fn entry_of<'a, T>(list: &'a [(impl AsRef<str>, T)], app: &str) -> Option<&'a T> {
    list.iter().find(|(name, _)| name.as_ref() == app).map(|(_, value)| value)
}

fn hash(text: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(text.as_bytes());
    hasher.finish()
}
