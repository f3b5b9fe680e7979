//! Creates the agent, with or without the state that an earlier process has saved.
//!
//! The start has two steps. `assemble` builds the parts, including the saved state that the node's first tags must show.
//! `start` restores the rest, and runs the first pass. The driver then calls `handle_boot`, which finds out whether the machine has
//! rebooted. If so, the apps start anew too: they get their `grace`, and their saved strain is dropped.

use core::net::IpAddr;
use core::time::Duration;
use std::rc::Rc;

use super::addresses::admission::Admission;
use super::addresses::own::OwnAddresses;
use super::addresses::search::AddressSearch;
use super::attempts::Attempts;
use super::commands::keys::KeySource;
use super::commands::pings::OperatorPings;
use super::commands::shutdown::Shutdown;
use super::hand_over::HandOver;
use super::hand_over::renewals::Renewals;
use super::hand_over::web_files::WebFiles;
use super::history::HistoryState;
use super::home_pages::HomePages;
use super::lateness::Lateness;
use super::logging::events::WallClock;
use super::logging::transitions::Transitions;
use super::logging::{Outbox, event_text};
use super::node_rules::NodeRules;
use super::overrides::Overrides;
use super::own_app::OwnApp;
use super::roles::jobs::StandbyJobs;
use super::setup::alarm::SetupAlarm;
use super::state::{Saved, StateFile};
use super::tags::announce::Announcer;
use super::tags::{self, TagSource};
use super::{Agent, Config, Facts, Identity, Operator, old_copy};
use crate::check::{AppState, Strain};
use crate::delivery::{Delivery, MemberEvent};
use crate::limits::APPS_MAX;
use crate::membership::{Membership, PacketLoss};
use crate::rng::{Rng, Seed};
use crate::safety;
use crate::safety::role::Role;
use crate::safety::standing::Damping;
use crate::safety::versions::{LEARNING_TIME, SiteVersion, VersionState};
use crate::time::{Date, Instant};

impl Agent {
    /// Creates an agent that keeps no state file.
    pub fn new(config: Config, seed: Seed, now: Instant) -> Self {
        // The Unix time is not known yet, there is no saved state, and the server is no newcomer.
        Self::assemble(config, seed, now, Duration::ZERO, None, false).start(now, None)
    }

    /// Creates an agent that restores `saved` and maintains a state file. `unix` is the current Unix time.
    pub fn with_state(
        config: Config,
        seed: Seed,
        now: Instant,
        unix: Duration,
        mut saved: Option<Saved>,
    ) -> Self {
        // A *newcomer* is a new server that stays out of DNS until another server has reached its web port, which is
        // its *admission*. The set-up asks for that in a *placeholder*: a state file that has no earlier state to
        // restore.
        let is_newcomer = saved.as_ref().is_some_and(|saved| saved.is_newcomer);
        saved = saved.filter(|saved| !saved.is_placeholder());
        // The state from another cluster is dropped, because it would bring that cluster's members along.
        let is_foreign = saved.as_ref().is_some_and(|saved| saved.is_of_another_cluster(&config.membership));
        if is_foreign {
            saved = None;
        }

        // An address from DNS needs an admission too, unless this server has had it before.
        let is_newcomer =
            is_newcomer || config.changing_address.is_some_and(|addr| !has_had(saved.as_ref(), addr));

        let mut agent = Self::assemble(config, seed, now, unix, saved.as_mut(), is_newcomer);
        agent.state_file = StateFile::new(now);
        agent.facts.wall.set(now, unix);
        agent.outbox.wall = agent.facts.wall;
        if is_foreign {
            agent.outbox.emit(event_text::state_of_another_cluster(now));
        }
        agent.start(now, saved)
    }

    /// Builds the parts. Takes delivery's state, the overrides and the voters out of `saved`.
    fn assemble(
        config: Config,
        seed: Seed,
        now: Instant,
        unix: Duration,
        saved: Option<&mut Saved>,
        is_newcomer: bool,
    ) -> Self {
        let mut rng = Rng::new(seed.rng);
        let apps = config.apps.into_iter().enumerate();
        let apps: Vec<OwnApp> = apps.map(|(number, app)| OwnApp::new(number, app, &mut rng, now)).collect();
        let identity = Identity {
            node: config.membership.node.clone(),
            cluster: config.membership.cluster.clone(),
            advertise: config.membership.advertise,
            publish: config.publish,
            changing_address: config.changing_address,
            tags: config.tags,
            setup: config.setup,
            addresses: OwnAddresses::default(),
            // A random number, by which the other nodes see that this node has started again.
            start: seed.rng as u16,
            // The number of the last release of the sites that this server has got. 0 means none.
            release: saved.as_ref().and_then(|saved| saved.release).unwrap_or(0),
            admission: if is_newcomer { Admission::Awaited } else { Admission::Granted },
        };
        let key_source = KeySource { file: config.keys_file, stored: config.membership.keys.clone() };

        // Restore the handlers' records, the overrides and the voters. The node's first tags must already include the
        // records and the overrides.
        let mut delivery = Delivery::new(identity.node.clone(), &config.handlers, rng.next_u64(), now);
        let (mut overrides, mut voters) = (Overrides::default(), safety::Saved::default());
        if let Some(saved) = saved {
            // If the file has another node's name, as on a cloned server, drop the parts that belong to that node.
            saved.keep_for(&identity.node);
            delivery.restore(now, unix.as_secs(), core::mem::take(&mut saved.delivery));
            overrides = Overrides::restore(now, Date::new(now, unix), core::mem::take(&mut saved.overrides));
            voters = core::mem::take(&mut saved.safety);
        }
        let rules = NodeRules::new(config.safety, &config.membership, voters, now);

        // Build the first tags, and start the membership layer with them. No other member is known yet, so the lists of
        // members (`retired`, and the argument of `encode`) are empty.
        let source = TagSource {
            identity: &identity,
            apps: &apps,
            delivery: &delivery,
            overrides: &overrides,
            retired: &[],
            is_leaving: false,
        };
        // `meta` has the tags that fit into a gossip message. `long` is for those that members must fetch over TCP.
        let tags::Encoded { meta, long, .. } = source.collect().encode(0);
        let seed = Seed { rng: rng.next_u64(), nonce: seed.nonce };
        let mut membership = Membership::new(config.membership, &meta, seed, now);
        membership.set_meta(now, &meta, &long);

        Self {
            facts: Facts {
                identity,
                membership,
                rules,
                delivery,
                decisions: Vec::new(),
                wall: WallClock::default(),
            },
            outbox: Outbox::default(),
            last_app_number: apps.len(),
            apps,
            removed_apps: Vec::new(),
            attempts: Attempts::default(),
            needs_pass: true,
            paused_until: now,
            passes: 0,
            rest: None,
            lateness: Lateness::default(),
            announcer: Announcer { meta, ..Announcer::default() },
            state_file: StateFile::default(),
            history: HistoryState::new(config.status_page, now, unix),
            hand_over: HandOver::new(now),
            web_files: WebFiles::default(),
            renewals: Renewals::default(),
            standby_jobs: StandbyJobs::default(),
            address_search: AddressSearch::default(),
            home_pages: HomePages::default(),
            transitions: Transitions::default(),
            setup_alarm: SetupAlarm::default(),
            key_source,
            overrides,
            out_since: Vec::new(),
            pings: OperatorPings::default(),
            operator: Operator::default(),
            shutdown: Shutdown::NotRequested,
            rng,
        }
    }

    /// Logs the start, restores the rest of `saved` and runs the first pass.
    fn start(mut self, now: Instant, saved: Option<Saved>) -> Self {
        let (handlers, keys) =
            (self.facts.delivery.configs().count(), self.facts.membership.keys().keys.len());
        self.outbox.emit(event_text::started(now, &self.facts.identity, self.apps.len(), handlers, keys));

        // Only a restart in place, in which picored executes itself again, saves `acts_since`. After any other start, the
        // server may have missed a release of its sites.
        let is_in_place = saved.as_ref().is_some_and(|saved| saved.acts_since.is_some());
        if let Some(saved) = saved {
            self.restore(now, saved);
        }
        if !is_in_place {
            // Tell the rule that detects an old copy about this start.
            for own in &mut self.apps {
                own.site_version.handle_start(now);
            }
        }

        // Tell the handlers that this node itself has joined.
        let node = self.facts.identity.node.clone();
        self.facts.delivery.handle_member(now, MemberEvent::Join, &node, self.facts.membership.member(&node));
        // Drop the restored overrides of apps that this node no longer serves, and apply the others.
        self.with_overrides(now, |overrides| overrides.drop_orphaned_overrides(now));
        self.with_overrides(now, |overrides| overrides.apply_overrides(now));
        self.after_input(now);
        self
    }
}

/// Whether the last process had this changing address. If that process had only fixed addresses, the operator has just
/// replaced one with its host name.
fn has_had(saved: Option<&Saved>, addr: IpAddr) -> bool {
    saved.is_some_and(|saved| saved.changing_address.as_ref().is_none_or(|old| old.parse() == Ok(addr)))
}

impl Agent {
    /// Restores the members and the check results. Must run before the first input.
    fn restore(&mut self, now: Instant, saved: Saved) {
        let date = self.facts.wall.date(now);
        for own in &mut self.apps {
            restore_app(now, own, &saved);
        }
        // The strains wait for `handle_boot`.
        self.state_file.strains = saved.strains;
        self.facts.identity.addresses = OwnAddresses::restore(&saved.own_addresses);
        self.facts.membership.restore(now, date, saved.membership);
        self.facts.membership.resume_packet_loss(PacketLoss::from_tag(saved.packet_loss.as_deref()));
        self.state_file.boot = saved.boot;
        self.facts.rules.acts_since = saved.acts_since.map(|unix| date.past(unix));
        self.out_since = saved.out_since.into_iter().map(|(node, unix)| (node, date.past(unix))).collect();

        // Restore the last known state of each instance, so that a change during the restart is logged as one. Those of
        // the other members come from their saved tags.
        for (app, state) in saved.check_results.iter().take(APPS_MAX) {
            if let Some(state) = AppState::parse(state) {
                let has_settled = false;
                self.transitions.learn(&self.facts.identity.node, app, state, has_settled);
            }
        }
        let others =
            self.facts.membership.members().filter(|member| *member.name != *self.facts.identity.node);
        let names: Vec<Rc<str>> = others.map(|member| member.name.clone()).collect();
        for node in &names {
            self.compare_app_tags(now, node);
        }
        self.transitions.mark_restored();
        self.outbox.emit(event_text::restored(now, &saved.node, names.len()));
    }

    /// Takes a text that changes whenever the machine boots. Call it once, right after the start.
    pub fn handle_boot(&mut self, now: Instant, boot: &str) {
        self.before_input(now);
        let before = core::mem::replace(&mut self.state_file.boot, boot.into());
        let strains = core::mem::take(&mut self.state_file.strains);
        let has_rebooted = !before.is_empty() && *before != *boot;
        if has_rebooted {
            for own in &mut self.apps {
                own.checks.begin_grace(now);
                own.role.handle_boot();
            }
            // The site may have changed while the server was off.
            old_copy::note_absence(now, &mut self.apps);
            self.history.has_rebooted = true;
            // Whatever a handler has set up on this machine may be gone.
            let is_alone = self.facts.membership.members().len() == 1;
            self.facts.delivery.handle_reboot(is_alone);
        } else {
            self.resume_strains(now, &strains);
        }
        self.needs_pass = true;
        self.after_input(now);
    }

    /// Restores the apps' saved strains. This is skipped after a reboot, which may repair an app, whereas a restart of
    /// picored does not.
    fn resume_strains(&mut self, now: Instant, strains: &[(Box<str>, Box<str>)]) {
        for own in &mut self.apps {
            if let Some(strain) = entry_of(strains, own.name()).and_then(|strain| Strain::parse(strain)) {
                own.checks.resume(now, strain);
                // The server was kept in DNS despite its failed checks. It stays in for the time that its checks need
                // to forget failures.
                if strain == Strain::Kept {
                    own.standing.despite_failures = Damping::resumed(now + own.checks.config().calm_time());
                }
            }
        }
    }
}

/// Restores what the file has about one of this node's apps, apart from its strain.
fn restore_app(now: Instant, own: &mut OwnApp, saved: &Saved) {
    if saved.has_started(own.name()) {
        own.checks.end_grace(now);
    }

    let app = own.name();
    // `Saved` explains these values.
    let last_failure = entry_of(&saved.last_failures, app).copied();
    let term = entry_of(&saved.terms, app).copied();
    let role = entry_of(&saved.roles, app).cloned();
    let copy = entry_of(&saved.copies, app);
    let lead = entry_of(&saved.leads, app).copied();

    own.last_failure.0 = last_failure.and_then(|number| number.try_into().ok());
    *own.role = Role::restore(term, role);
    if let Some(copy) = copy {
        own.site_version = SiteVersion::restore(copy);
        own.site_version.known_lead = lead;
        // The server was serving despite its old copy. It goes on doing so while it learns how the others are.
        if own.site_version.state == VersionState::StandsIn {
            own.standing.despite_copy = Damping::resumed(now + LEARNING_TIME);
        }
    }
}

/// The value for `app` in one of the state file's lists.
fn entry_of<'a, T>(list: &'a [(impl AsRef<str>, T)], app: &str) -> Option<&'a T> {
    list.iter().find(|(name, _)| name.as_ref() == app).map(|(_, value)| value)
}
