//! `maint on --wait`: rolling maintenance, in which the servers take turns. There is one turn for the whole cluster.
//!
//! The command line repeats its request until the answer is yes. When nothing is in the way (`obstacles.rs`), the node
//! *claims* the turn in its tags, and then exchanges its member list directly with each other server. So if two nodes
//! claim at once, at least one of them sees the other's claim. The node whose name sorts later then withdraws its
//! claim, and the other node waits for that (Lamport's one-bit algorithm). The turn then begins (`begin.rs`).

mod begin;
mod capacity;
mod obstacles;

use core::time::Duration;

use crate::agent::operator::Result;
use crate::agent::operator::claim::Claim;
use crate::agent::operator::maintenance::MaintRequest;
use crate::agent::operator::overrides::Override;
use crate::agent::{Agent, ClientId, OwnApp};
use crate::control::{NotYet, reply_line};
use crate::delivery::AppDecision;
use crate::membership::{Member, Target};
use crate::tags::Name;
use crate::time::Instant;

pub(super) use capacity::may_relieve;

/// How long a claim lasts unless the command line repeats its request, so that it ends soon after Control-C.
const CLAIM_TIME: Duration = Duration::from_secs(5);
/// The longest time for which a server that is failed, down or in maintenance keeps the others from their turns.
const OUT_MAX: Duration = Duration::from_hours(24);
/// What the operator is told while the claim is passed to the other servers.
const ASKING: &str = "asking the other servers";

/// The fields of `Request::TakeTurn`.
pub struct TurnRequest<'a> {
    /// The maintenance that the turn is to begin.
    pub maint: MaintRequest<'a>,
    /// Identifies the `maint run` that asks. `None` for `maint on --wait`.
    pub run: Option<u64>,
    /// The servers that may be out without delaying the turn.
    pub skip: &'a [String],
    /// Set to take the turn even if too few other servers remain.
    pub force: bool,
    /// Set if the command changes the site.
    pub release: bool,
    /// Set by `--quick`: an app's only published server stays in DNS.
    pub quick: bool,
}

impl TurnRequest<'_> {
    fn skips(&self, node: &str) -> bool {
        self.skip.iter().any(|name| name == node)
    }
}

impl Agent {
    /// Answers one request for the turn: begins the turn, or says what this node is still waiting for.
    pub(super) fn answer_turn(&mut self, now: Instant, client: ClientId, asked: &TurnRequest) -> Result<()> {
        if asked.maint.scope.app.is_some() {
            self.check_scope(asked.maint.scope)?;
        }
        // Without a quorum, refuse the request. But if another server has the turn, keep the client waiting instead. In
        // a cluster of two, it is normal to have no quorum while the other server reboots.
        let is_taken = self.other_servers().any(|member| self.has_turn(now, member));
        if let Err(reason) = &self.rules.may_act
            && reason.is_no_quorum()
            && !is_taken
        {
            return Err(reason.to_string());
        }
        match self.claim_turn(now, asked)? {
            Some(waiting) => self.reply(client, reply_line(&NotYet { waiting })),
            None => {
                let message = self.begin_turn(now, asked)?;
                self.reply_when_stored(now, client, message);
            }
        }
        Ok(())
    }

    /// Takes the next step towards the turn. Returns what the node is waiting for, or `None` if it has the turn.
    fn claim_turn(&mut self, now: Instant, asked: &TurnRequest) -> Result<Option<String>> {
        // While something is in the way, withdraw any claim, so that it does not block the other servers.
        let obstacle = self.obstacle(now, asked);
        if obstacle.is_some() {
            self.needs_pass |= self.operator.overrides.claim.take().is_some();
            return Ok(obstacle);
        }
        let Some(mut claim) = self.operator.overrides.claim.take() else {
            // The next pass announces the claim. Only then may the exchanges begin.
            self.set_overrides(&[], Some(Claim { until: now + CLAIM_TIME, ..Claim::default() }))?;
            self.needs_pass = true;
            return Ok(Some(ASKING.into()));
        };

        // Exchange member lists with the running servers, one at a time, until all know of the claim.
        let others = || self.other_servers().filter(|member| member.state.is_running());
        let has_rival = others().any(claims);
        let uninformed = others().map(|member| member.addr).find(|addr| !claim.informed.contains(addr));
        // Start the next exchange unless one is under way. A join is such an exchange.
        if let (Some(addr), None) = (uninformed, claim.asking) {
            claim.asking = self.membership.join_once(now, &Target::Addr(addr)).map(|id| (id, addr));
        }
        let must_wait = has_rival || uninformed.is_some();
        let waiting = if must_wait { Some(claim.error.clone().unwrap_or(ASKING.into())) } else { None };
        self.operator.overrides.claim = Some(Claim { until: now + CLAIM_TIME, ..claim });
        Ok(waiting)
    }

    /// This node's override for the turn of `app`, or of any app.
    fn turn_of(&self, app: Option<&str>) -> Option<&Override> {
        self.operator.overrides.list().find(|entry| entry.is_turn_of(app))
    }

    /// The apps that this node serves, or only the named one.
    fn served(&self, name: Option<&str>) -> impl Iterator<Item = (&OwnApp, &AppDecision)> {
        let all = self.apps.iter().zip(&self.decisions);
        all.filter(move |(own, app)| own.checks.has_instance() && name.is_none_or(|name| *app.name == *name))
    }

    fn other_servers(&self) -> impl Iterator<Item = &Member> {
        self.servers().filter(|member| member.name != self.identity.node)
    }

    /// Whether `member` has the turn. A server that does not come back from its reboot cannot announce that its turn is
    /// over, so for a failed member the announced end time decides.
    fn has_turn(&self, now: Instant, member: &Member) -> bool {
        let Some(until) = turn_ends(member) else { return false };
        member.state.is_running() || (until > self.wall.unix_secs(now) && now.since(member.since) < OUT_MAX)
    }
}

/// When the member's turn ends, in seconds since 1970. `None` if it announces no turn.
pub(super) fn turn_ends(member: &Member) -> Option<u64> {
    member.tags().get(Name::Until)?.parse().ok()
}

/// Whether the member announces a claim to the turn.
fn claims(member: &Member) -> bool {
    member.tags().has(Name::Claim)
}
