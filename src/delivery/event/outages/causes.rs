//! Why an alarm fires: a text for people, and a key for the alarms whose cause can change while they last.
//!
//! An open alarm is sent again when its key changes, but not when only its text does. For example, the key of failing
//! handlers lists their names. A second handler that fails is then news, and a new error message of the first is not.

use core::time::Duration;

use crate::check::cause::Cause;
use crate::delivery::event::publication::Publication;
use crate::delivery::inputs::occurrence::FAILED_TURN;
use crate::delivery::inputs::world::{NOT_REACHABLE, World, why_failed};
use crate::limits::REASON_MAX;
use crate::membership::{Member, PacketLoss};
use crate::tags::{Name, to_text};
use crate::text::{alike, rfc3339, shortened};
use crate::view;

/// The causes of one alarm.
#[derive(Default)]
pub struct Causes {
    /// Identifies the causes, whatever their wording. It is empty for the kinds of alarm that are not sent again when
    /// their cause changes.
    pub key: String,
    /// One text for each cause.
    texts: Vec<String>,
}

impl Causes {
    /// Why `member` has failed: only its picored does not answer, it has moved to another address, or it is not
    /// reachable.
    pub(super) fn of_failed_node(world: &World<'_>, member: &Member) -> Self {
        match (why_failed(world.apps, &member.name), view::new_address(member)) {
            (NOT_REACHABLE, Some(new)) => Self::plain(&format!("its address seems to have changed to {new}")),
            (why, _) => Self::plain(why),
        }
    }

    /// A single cause without a key.
    pub(super) fn plain(text: &str) -> Self {
        Self { key: String::new(), texts: vec![text.into()] }
    }

    /// Marks the outage as the result of a turn that has failed or is overdue.
    pub(super) fn after_turn(self) -> Self {
        Self { key: FAILED_TURN.into(), ..self }
    }

    /// The error that the member's tag gives for its disk.
    pub(super) fn of_disk(member: &Member) -> Self {
        Self::plain(&to_text(member.tags().get(Name::Disk).unwrap_or_default()))
    }

    /// The evidence that the member announces for its packet loss.
    pub(super) fn of_packet_loss(member: &Member) -> Self {
        match PacketLoss::announced_by(member) {
            PacketLoss::Heavy { only_peer } => Self::plain(&PacketLoss::evidence(only_peer.as_deref())),
            PacketLoss::Low => Self::default(),
        }
    }

    /// Why `app` is down on `member`: an operator has forced it down, or its checks fail.
    pub(super) fn of_app(world: &World<'_>, member: &Member, app: &str) -> Self {
        let state = member.tags().get(Name::App(app)).and_then(view::parse_state);
        if state.is_some_and(|(_, is_forced)| is_forced) {
            return Self::plain("forced down");
        }
        Self::plain(announced_cause(world, member, app).as_deref().unwrap_or("its checks fail"))
    }

    /// The failing dry runs of `member`, which are the periodic tests of the handlers with the setting `retest`.
    /// Normally the key lists the handlers. With many apps it lists the kinds of error instead, so that one more
    /// handler that fails in the same way does not repeat the alarm.
    pub(super) fn of_dry_runs(world: &World<'_>, member: &Member) -> Self {
        let mut groups = Vec::new();
        for (handler, error) in member.tags().each(Name::Retest) {
            let error = to_text(error);
            let key = if world.has_many_apps() { &alike::pattern(&error, &[]) } else { handler };
            alike::add(&mut groups, key, handler, &error);
        }

        let mut causes = Self::default();
        for alike::Group { key, names, text } in groups {
            causes.add(&key, format!("its dry run of {} fails: {text}", alike::few(&names)));
        }
        // This tag changes when a dry run fails for a new reason, which repeats the alarm.
        if !world.has_many_apps() {
            causes.key += member.tags().get(Name::RetestHash).unwrap_or_default();
        }
        causes
    }

    /// An expiring certificate. The key is the Unix time at which it expires.
    pub(super) fn of_certificate(member: &Member, app: &str) -> Self {
        let expiry = member.tags().get(Name::Certificate(app)).unwrap_or_default();
        let date = rfc3339(Duration::from_secs(expiry.parse::<u32>().unwrap_or_default().into()));
        // The first ten characters are the day, `YYYY-MM-DD`.
        Self { key: expiry.into(), texts: vec![format!("the certificate expires on {}", &date[..10])] }
    }

    /// The cause of an alarm about this node's own state, such as `handler-failing`. `handlers` has the names of the
    /// failing handlers, separated by spaces, and is normally the key. With many apps, one `*` replaces the names of
    /// all handlers that publish addresses, so that the alarm is not repeated for each of them.
    pub(super) fn of_local_state(publication: Publication<'_>, why: &str, handlers: &str) -> Self {
        // The failing handlers that publish no addresses.
        let others: Vec<&str> = handlers.split(' ').filter(|name| !publication.has_handler(name)).collect();
        let others = others.join(" ");

        let is_abridged = publication.world.has_many_apps() && others != handlers;
        let key = if is_abridged { others + "*" } else { handlers.into() };
        Self { key, texts: vec![why.into()] }
    }

    /// Adds a cause, and appends `name` to the key.
    pub fn add(&mut self, name: &str, text: String) {
        self.key += &format!("{name} ");
        self.texts.push(text);
    }

    /// Adds a cause unless it is listed already. The key does not change.
    pub(super) fn add_once(&mut self, text: &str) {
        if !self.texts.iter().any(|known| known == text) {
            self.texts.push(text.into());
        }
    }

    /// All causes in one line. They share [`REASON_MAX`] bytes, so that a long cause hides no other. Of more than three
    /// causes, only the last is shown.
    pub fn text(&self) -> String {
        let count = self.texts.len();
        if count > 3 {
            return format!("{count} faults, such as: {}", self.texts[count - 1]);
        }

        let mut all = String::new();
        for (index, text) in self.texts.iter().enumerate() {
            if index > 0 {
                all += "; ";
            }
            let room = REASON_MAX.saturating_sub(all.len()) / (count - index);
            all += &shortened(text, room);
        }
        all
    }
}

/// Why `app` fails or is in maintenance on `member`. A peer's cause is read from its tag. This node's own cause is
/// taken directly, because the tags may have no room for it.
pub(super) fn announced_cause(world: &World<'_>, member: &Member, app: &str) -> Option<String> {
    if *member.name == *world.node {
        return world.app(app)?.cause.clone();
    }
    member.tags().get(Name::Why(app)).map(to_text)
}

/// Turns `3/3 failed: HTTP 502` into `HTTP 502`.
pub fn without_count(cause: &str) -> &str {
    match Cause::decode(cause) {
        Some(Cause::Check { outcome, .. }) => outcome,
        _ => cause,
    }
}

/// The running servers whose certificate for `app` expires at `expiry`.
pub fn with_certificate<'a>(world: &World<'a>, app: &str, expiry: &str) -> Vec<&'a str> {
    let running = world.members.iter().filter(|member| member.state.is_running());
    let sharing = running.filter(|member| member.tags().get(Name::Certificate(app)) == Some(expiry));
    sharing.map(|member| &*member.name).collect()
}
