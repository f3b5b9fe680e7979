//! Creates the agent, with or without the state that an earlier process has saved.
//!
//! The start has two steps. `assemble` builds the parts, including the saved state that the node's first tags must show.
//! `start` restores the rest, and runs the first pass.

use core::net::IpAddr;
use core::time::Duration;
use std::collections::VecDeque;

use crate::agent::decisions::rule_state::NodeRules;
use crate::agent::history::HistoryState;
use crate::agent::inputs::admission::Admission;
use crate::agent::inputs::attempts::Attempts;
use crate::agent::inputs::changing_address::AddressSearch;
use crate::agent::inputs::lateness::Lateness;
use crate::agent::inputs::own_addresses::OwnAddresses;
use crate::agent::inputs::own_app::OwnApp;
use crate::agent::inputs::renewals::Renewals;
use crate::agent::inputs::setup_alarm::SetupAlarm;
use crate::agent::inputs::standby_jobs::StandbyJobs;
use crate::agent::inputs::transitions::Transitions;
use crate::agent::logging::event_text;
use crate::agent::logging::events::{RecentEvents, WallClock};
use crate::agent::logging::throttle::LogThrottle;
use crate::agent::operator::Operator;
use crate::agent::operator::keys::KeySource;
use crate::agent::operator::overrides::Overrides;
use crate::agent::operator::shutdown::Shutdown;
use crate::agent::outputs::hand_over::HandOver;
use crate::agent::outputs::state::{Saved, StateFile};
use crate::agent::outputs::tags::{self, TagSource};
use crate::agent::outputs::web_files::WebFiles;
use crate::agent::{Agent, Config, Identity};
use crate::delivery::{Delivery, MemberEvent};
use crate::membership::Membership;
use crate::rng::{Rng, Seed};
use crate::safety;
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
        agent.wall.set(now, unix);
        if is_foreign {
            agent.emit(event_text::state_of_another_cluster(now));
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
        let operator = Operator { overrides, ..Operator::default() };
        let seed = Seed { rng: rng.next_u64(), nonce: seed.nonce };
        let mut membership = Membership::new(config.membership, &meta, seed, now);
        membership.set_meta(now, &meta, &long);

        Self {
            membership,
            identity,
            last_app_number: apps.len(),
            apps,
            removed_apps: Vec::new(),
            delivery,
            attempts: Attempts::default(),
            key_source,
            decisions: Vec::new(),
            rules,
            needs_pass: true,
            passes: 0,
            rest: None,
            minor_tags_due: None,
            paused_until: now,
            announced_meta: meta,
            transitions: Transitions::default(),
            shutdown: Shutdown::NotRequested,
            state_file: StateFile::default(),
            history: HistoryState::new(config.status_page, now, unix),
            hand_over: HandOver::new(now),
            setup_alarm: SetupAlarm::default(),
            renewals: Renewals::default(),
            standby_jobs: StandbyJobs::default(),
            address_search: AddressSearch::default(),
            web_files: WebFiles::default(),
            actions: VecDeque::new(),
            events: RecentEvents::default(),
            log_throttle: LogThrottle::default(),
            operator,
            rng,
            started: now,
            wall: WallClock::default(),
            lateness: Lateness::default(),
        }
    }

    /// Logs the start, restores the rest of `saved` and runs the first pass.
    fn start(mut self, now: Instant, saved: Option<Saved>) -> Self {
        let (handlers, keys) = (self.delivery.configs().count(), self.membership.keys().keys.len());
        self.emit(event_text::started(now, &self.identity, self.apps.len(), handlers, keys));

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
        let node = self.identity.node.clone();
        self.delivery.handle_member(now, MemberEvent::Join, &node, self.membership.member(&node));
        // Drop the restored overrides of apps that this node no longer serves, and apply the others.
        self.drop_orphaned_overrides(now);
        self.apply_overrides(now);
        self.after_input(now);
        self
    }
}

/// Whether the last process had this changing address. If that process had only fixed addresses, the operator has just
/// replaced one with its host name.
fn has_had(saved: Option<&Saved>, addr: IpAddr) -> bool {
    saved.is_some_and(|saved| saved.changing_address.as_ref().is_none_or(|old| old.parse() == Ok(addr)))
}
