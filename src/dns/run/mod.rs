//! One run of the handler: reads the settings, connects the provider's adapter, and works until it is done or a signal comes.
//!
//! `admission.rs` decides whether the run needs the API and may use it. `zone_groups.rs` then finds the zones and updates
//! them.

mod admission;
mod zone_groups;

use core::time::Duration;

use crate::dns::account::{self, Account, Occasion, Priority};
use crate::dns::api::Api;
use crate::dns::environment::Environment;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::profile::Profile;
use crate::dns::providers::Connect;
use crate::dns::report::{RunOutcome, RunReport};
use crate::dns::settings::{self, Settings};
use crate::dns::update::Task;
use crate::dns::{parallel, zones};

struct HandlerRun<'a> {
    profile: &'static Profile,
    environment: &'a Environment,
    account: &'a Account,
    api: &'a Api<'a>,
    task: Task<'a>,
    /// An answer about zones from before this time is not used.
    zones_since: Duration,
}

pub fn run(
    profile: &'static Profile,
    connect: Connect,
    environment: &Environment,
    report: &RunReport,
) -> Result<RunOutcome> {
    let settings = &Settings::read(profile, environment)?;
    let account = &Account::open(profile, settings, environment);
    let api = &Api::new(profile, settings, environment, account);
    let provider = &*connect(api, settings, environment)?;
    let mut wanted = settings::wanted(profile, environment, &settings.names)?;
    // If the provider has no room for all addresses, the run writes those that fit, and fails afterwards.
    let excess = provider.cut_to_fit(&mut wanted);

    let may_have_rival = may_have_rival(environment);
    // While requests are scarce, a run of the daemon uses remembered zones, and may skip reading after a write.
    let saves_requests = environment.get("PICORED_REASON").is_some() && account.is_tight();
    let task =
        Task { provider, settings, wanted: &wanted, report, reads_again: may_have_rival || !saves_requests };
    let zone_age_max = if saves_requests { zone_age_max(environment) } else { Duration::ZERO };
    let zones_since = account::now().saturating_sub(zone_age_max);
    let run = HandlerRun { profile, environment, account, api, task, zones_since };

    let interrupted = || {
        let text = "interrupted by a signal; if the run needs more time, raise the handler's \"timeout\"";
        report.finish(Err(Error::new(ErrorClass::Unavailable, text)))
    };
    let outcome = parallel::until_signal(|| run.start(), interrupted);
    account.release();

    let outcome = outcome?;
    match excess {
        Some(error) => Err(error),
        None => Ok(outcome),
    }
}

/// How old a remembered zone may be while requests are scarce.
fn zone_age_max(environment: &Environment) -> Duration {
    match Occasion::of(environment) {
        Occasion::Work(Priority::Failover) => zones::FAILOVER_AGE_MAX,
        _ => zones::AGE_MAX,
    }
}

/// Whether the network may be split, with a *rival* on the other side that writes the same records. Each side publishes
/// only its own servers, and only one side can have most of them. So a run that publishes at most half of the servers, or
/// does not know their number, must expect a rival.
fn may_have_rival(environment: &Environment) -> bool {
    let all = environment.list("PICORED_ALL_NODES").len();
    let published = environment.list("PICORED_UP_NODES").len();
    all == 0 || 2 * published <= all
}
