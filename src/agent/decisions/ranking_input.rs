//! Collects what the *ranking* reads: the rules in `safety/ranking/` that choose an app's addresses for DNS. [`Ranking`]
//! explains each field. The pass and the command `why` both call this.

use super::rollout;
use crate::agent::OwnApp;
use crate::agent::inputs::admission;
use crate::agent::inputs::evidence::Evidence;
use crate::delivery::{self, Delivery, Place, Record};
use crate::safety::ranking::{Job, Ranking, Scope};
use crate::time::Instant;

/// The ranking's input for the app `own`, apart from its jobs.
pub fn ranking<'a>(evidence: Evidence<'a>, delivery: &'a Delivery, own: &'a OwnApp) -> Ranking<'a> {
    let Evidence { now, me, membership, rules } = evidence;
    // What the app's shared job has published, if it has such a job.
    let shared = own.shared_record(delivery);

    // A new server counts as unreachable until an observer has reached it.
    let mut unreachable = own.observer.unreachable(membership, me, own.name());
    unreachable.extend(admission::newcomers(membership));

    Ranking {
        now,
        me,
        started: rules.started,
        name: own.name(),
        policy: &own.policy,
        config: &rules.config,
        membership,
        voters: &rules.voters,
        may_act: &rules.may_act,
        may_withdraw: rules.may_withdraw,
        has_majority: rules.votes.has_majority(),
        // Set while `picored sync --force` is in effect for one of the jobs.
        is_forced: delivery.jobs_of(own.name()).any(|(_, job)| job.is_forced(now)),
        published: own.published(delivery),
        shared_set: shared.map(Record::addresses),
        doubtful: shared.map(|record| &record.doubtful[..]).unwrap_or_default(),
        // The addresses that may be in DNS now.
        incumbents: shared.and_then(Record::possibly_published),
        // The desired set of the last pass in which this node could act.
        last: own.last_desired.clone(),
        unreachable,
        probed: Box::new(move |instance| evidence.probed(own, instance)),
        lacks_app: rollout::lacks_app,
    }
}

/// What the ranking needs to know about one of the app's jobs.
pub(super) fn job_input<'a>(now: Instant, config: &'a delivery::Config, job: &delivery::Job) -> Job<'a> {
    Job {
        handler: &config.name,
        // `place` is the handler's setting `where`.
        scope: match config.place {
            Place::One | Place::OnePerSide => Scope::Shared,
            Place::All => Scope::Local,
            Place::SelfOnly => Scope::OwnAddresses,
        },
        published: job.record().published.clone(),
        possibly_published: job.record().possibly_published(),
        // These two are set while `picored sync` and `picored sync --force` are in effect.
        is_manual: job.is_manual(now),
        is_forced: job.is_forced(now),
    }
}
