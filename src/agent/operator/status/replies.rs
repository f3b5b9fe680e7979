//! Builds the reply to `status`. `apps.rs`, `handlers.rs`, `servers.rs` and `problems/` each fill in one part of it. The
//! types in `control` explain the fields.

use super::handlers::millis;
use super::view::View;
use crate::agent::VERSION;
use crate::agent::operator::overrides::Override;
use crate::agent::operator::turn_state::StateBefore;
use crate::membership::{Member, State};
use crate::{control, wire};

impl View<'_> {
    /// The whole reply. `verbose` adds the single checks, the output of failed runs, and gossip's counters.
    pub fn status(&self, verbose: bool) -> control::Status {
        let members: Vec<&Member> = self.membership.members().collect();
        let apps = self.apps.iter().zip(&self.decisions);
        let mut status = control::Status {
            node: self.identity.node.to_string(),
            cluster: self.identity.cluster.to_string(),
            version: VERSION.into(),
            address: self.identity.advertise.to_string(),
            lost_addresses: self.lost_addresses(),
            release: self.identity.release,
            uptime_secs: self.now.since(self.started).as_secs(),
            phase: self.shutdown.phase().into(),
            waiting: self.waiting(),
            quorum: self.rules.quorum(),
            witness: self.rules.witnesses().answering().map(Into::into),
            witnesses_answering: self.rules.witnesses().answered,
            overrides: self.overrides(),
            state_problem: self.state_file.problem(),
            members: count(&members),
            servers: self.servers().map(|member| self.server(&members, member)).collect(),
            apps: apps.map(|(own, decision)| self.app(own, decision, verbose)).collect(),
            handlers: self.handlers.iter().map(|handler| self.handler(handler, verbose)).collect(),
            rss_kib: self.operator.rss_kib,
            descriptors: self.operator.descriptors,
            loop_late: control::Late {
                recent_max_ms: millis(self.lateness.recent_max(self.now)),
                max_ms: millis(self.lateness.max),
                count: self.lateness.count,
            },
            health_score: self.membership.health_score(),
            incarnation: self.membership.member(&self.identity.node).map_or(0, |own| own.incarnation),
            counters: verbose.then(|| self.counters()),
            ..control::Status::default()
        };
        self.add_problems(&mut status);
        status
    }

    /// The published addresses that this machine no longer has, and its gossip address if the peers cannot reach it
    /// there.
    fn lost_addresses(&self) -> Vec<String> {
        let gossip = self.membership.unreachable_at().map(|addr| addr.ip());
        self.identity.addresses.lost().chain(gossip).map(|addr| addr.to_string()).collect()
    }

    fn overrides(&self) -> Vec<control::Override> {
        let unix_now = self.wall.unix_secs(self.now);
        let shown = |entry: &Override| control::Override {
            app: entry.app.as_deref().map(str::to_owned),
            node: entry.node.as_deref().unwrap_or(&self.identity.node).into(),
            state: entry.state.into(),
            for_secs: entry.until.map(|(at, _)| at.since(self.now).as_secs()),
            since: entry.at,
            // `at` is 0 if the date was unknown when the override was set.
            since_secs: if entry.at == 0 { 0 } else { unix_now.saturating_sub(entry.at) },
            by: entry.by.to_string(),
            reason: entry.reason.to_string(),
            turn: entry.turn.is_some(),
            was_down: entry.was(StateBefore::Down),
            failed: entry.has_failed(),
        };
        self.operator.overrides.list().map(shown).collect()
    }

    fn counters(&self) -> control::Counters {
        let counters = self.membership.counters();
        // `bad` counts the malformed messages, with one counter for each kind of error.
        let kinds = wire::Error::KINDS.iter().zip(&counters.bad);
        control::Counters {
            packets_in: counters.packets_in,
            packets_out: counters.packets_out,
            bytes_in: counters.bytes_in,
            bytes_out: counters.bytes_out,
            streams_in: counters.streams_in,
            streams_out: counters.streams_out,
            send_errors: counters.send_errors,
            bad: kinds.map(|(kind, &count)| ((*kind).to_owned(), count)).collect(),
            not_allowed: counters.not_allowed,
            refused: counters.refused,
        }
    }
}

fn count(members: &[&Member]) -> control::MemberCounts {
    let of = |state: State| members.iter().filter(|member| member.state == state).count();
    control::MemberCounts {
        known: members.len(),
        alive: of(State::Alive),
        suspect: of(State::Suspect),
        failed: of(State::Dead),
        left: of(State::Left),
    }
}
