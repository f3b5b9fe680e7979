//! The *hints*: short tags that are announced as far as they fit. If the room is short, the last ones are left out.
//! `src/tags.md` says what each one means.

use super::{TagSource, turn};
use crate::agent::addresses::admission::Admission;
use crate::agent::overrides::Override;
use crate::agent::{Facts, Identity, OwnApp};
use crate::check::AppState;
use crate::delivery::Delivery;
use crate::encoding::hash::gist;
use crate::safety::ranking::tags::{HeldOut, SelfReport};
use crate::safety::versions::VersionState;
use crate::tags::{Entry, Name};
use crate::view;

impl TagSource<'_> {
    /// Collects the hints, with the most important first.
    pub(super) fn hints(&self) -> Vec<Entry> {
        let mut hints = Vec::new();
        self.add_publishing_limits(&mut hints);
        self.add_roles(&mut hints);
        self.add_site_versions(&mut hints);
        for own in
            self.apps.iter().filter(|own| own.policy.publish_limit.is_some() && own.checks.has_instance())
        {
            self.add_backup_hints(&mut hints, own);
        }
        if !self.is_leaving {
            self.add_self_reports(&mut hints);
        }
        self.add_warnings(&mut hints);
        if self.apps.iter().any(|own| own.checks.has_instance()) {
            // A random number that changes with each start, by which the others see that this node has restarted.
            hints.push(Name::Start.with(&format!("{:x}", self.identity.start)));
        }
        if let Some(end) = self.first_end_of_maintenance() {
            hints.push(Name::MaintEnd.with(&end.to_string()));
        }
        hints
    }

    /// Adds the reasons why the other nodes should not publish this server.
    fn add_publishing_limits(&self, hints: &mut Vec<Entry>) {
        let Self { identity, apps, delivery, .. } = *self;
        // A new server stays out of DNS until another server has reached its web port.
        if identity.admission == Admission::Awaited {
            hints.push(Name::Newcomer.with("1"));
        }
        hints.extend(identity.changing_address.map(|addr| Name::Host.with(&addr.to_string())));
        // Announce that this server has no `publish` setting although it needs one. Even without this tag, the peers
        // never add its private address to DNS. With it, they also remove that address if it is already there.
        if would_publish_private_address(identity, apps, delivery) {
            hints.push(Name::Publish.with(view::UNSET));
        }
    }

    /// Adds whether this server is the primary or a standby of each app, and how recent its data is.
    fn add_roles(&self, hints: &mut Vec<Entry>) {
        for own in self.apps.iter().filter(|own| own.has_role()) {
            // Only the primary has a term.
            if let Some(term) = own.role.term {
                hints.push(Name::Writer(own.name()).with(&term.to_string()));
            }
            hints.push(own.role.position().entry(own.name()));
        }
    }

    /// Adds which release and content this server has, and whether that is an old copy of the site.
    fn add_site_versions(&self, hints: &mut Vec<Entry>) {
        let release = self.identity.release;
        if release > 0 {
            hints.push(Name::Release.with(&release.to_string()));
        }
        for own in self.apps {
            // The content is a hash of what the app's `version` setting reads, with a number that orders it.
            if let Some(content) = own.site_version.content {
                hints.push(Name::Content(own.name()).with(&content.to_string()));
            }
            if own.version_state() != VersionState::Current {
                hints.push(Name::Copy(own.name()).with(own.version_state().as_str()));
            }
        }
    }

    /// Adds the hints about an app that has spares: servers that are published only if the preferred ones fail.
    fn add_backup_hints(&self, hints: &mut Vec<Entry>, own: &OwnApp) {
        let app = own.name();
        hints.push(Name::LastFailure(app).with(&own.last_failure.number().to_string()));
        // `?` stands in for the cause, which replaces it if there is room.
        if own.data_copy.is_failing() {
            hints.push(Name::CopyFailure(app).with("?"));
        }
        // This standby has not refused its last test write.
        if own.standby.lacks_proof() {
            hints.push(Name::Writable(app).with("1"));
        }
        // If this server was the only published one when its turn began, it keeps that place in DNS.
        if !self.is_leaving
            && let Some(place) = turn::kept_place(own, self.overrides)
        {
            hints.push(place.entry(app));
        }
    }

    /// Adds what this server says about each app apart from its state, such as its strain.
    fn add_self_reports(&self, hints: &mut Vec<Entry>) {
        for own in self.apps {
            // A server that has lost all of the app's addresses reports that instead.
            let report =
                if self.identity.has_lost_all(own) { SelfReport::without_address() } else { own.report() };
            report.write(own.name(), hints);
        }
    }

    /// Adds what `status` on the other nodes warns of: failed dry runs of handlers, certificates that expire soon, and
    /// that this server refuses visitors.
    fn add_warnings(&self, hints: &mut Vec<Entry>) {
        let Self { apps, delivery, .. } = *self;
        // A failed dry run is announced even if there is no room for its cause. `?` stands in for the cause.
        for (handler, _) in delivery.failed_retests() {
            hints.push(Name::Retest(handler).with("?"));
        }
        for own in apps {
            if let Some(expiry) = own.checks.certificate().filter(|expiry| expiry.is_near) {
                hints.push(Name::Certificate(own.name()).with(&expiry.at.to_string()));
            }
        }
        if let Some(handler) = delivery.closed_door() {
            hints.push(Name::Door.with(handler));
        }
        // This hash changes when a dry run fails for a new reason. `gist` ignores the words with digits, such as times.
        if let Some(hash) = delivery.failed_retests().map(|(_, words)| gist(words)).reduce(u32::wrapping_add)
        {
            hints.push(Name::RetestHash.with(&format!("{hash:x}")));
        }
    }

    /// When the first maintenance of this node's apps ends, in Unix seconds.
    fn first_end_of_maintenance(&self) -> Option<u64> {
        let in_effect = self.apps.iter().filter_map(|own| self.overrides.of_own(own.name()));
        in_effect.filter(|entry| entry.state == AppState::Maint).filter_map(Override::end).min()
    }
}

/// Whether this node has no `publish` setting and a private gossip address, although one of its apps has public
/// addresses in DNS.
fn would_publish_private_address(identity: &Identity, apps: &[OwnApp], delivery: &Delivery) -> bool {
    if !identity.publish.is_empty() || !view::is_private(identity.advertise.ip()) {
        return false;
    }
    let mut sets = apps.iter().filter_map(|own| own.published(delivery));
    sets.any(|set| set.iter().any(|address| !view::is_private(address.addr)))
}

/// The most held-out servers that the tags name. After a partition, half of a large cluster may be held out at once.
const HOLDS_MAX: usize = 4;

/// Collects the hints about this node as a whole, with those about its disk and the renewal of its certificates.
pub fn node_hints(facts: &Facts, disk: Option<Entry>, renewals: Option<Entry>) -> Vec<Entry> {
    let mut hints = hold_hints(facts);
    hints.extend(facts.membership.packet_loss().tag().map(|value| Name::PacketLoss.with(value)));
    hints.extend(disk);
    hints.extend(renewals);
    hints.extend(facts.identity.setup.map(|setup| Name::Setup.with(&setup.tag())));
    hints.extend(facts.delivery.last_change().map(|at| Name::Changed.with(&at.to_string())));
    hints
}

/// The tags for the servers that this node holds out of DNS as the runner of a shared job. A server does not know how
/// often the others have seen it fail, so it learns of its hold from them.
fn hold_hints(facts: &Facts) -> Vec<Entry> {
    let mut hints: Vec<Entry> = Vec::new();
    for app in facts.decisions.iter().filter(|app| !app.overall.held.is_empty()) {
        if !facts.delivery.jobs_of(&app.name).any(|(config, job)| config.place.is_one() && job.runs_here()) {
            continue;
        }
        for (address, reason) in &app.overall.held {
            // `held` also lists the failed servers that a hold keeps in DNS. For those, `by` returns `None`.
            let Some(hold) = HeldOut::by(reason) else { continue };
            let (name, value) = hold.entry(&address.node);
            if hints.len() < HOLDS_MAX && hints.iter().all(|(other, _)| *other != name) {
                hints.push((name, value));
            }
        }
    }
    hints
}
