//! One run of the handler: reads the settings, connects the provider's adapter, and works until it is done or a signal comes.
//!
//! `admission.rs` decides whether the run needs the API and may use it. `zone_groups.rs` then finds the zones and updates
//! them.

mod admission;
mod zone_groups;

use core::time::Duration;

use crate::dns::account::{self, Account, Occasion, Priority};
use crate::dns::context::{Context, Deadline};
use crate::dns::environment::Environment;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::profile::Profile;
use crate::dns::providers::Connect;
use crate::dns::report::{RunOutcome, RunReport};
use crate::dns::settings::{self, Settings};
use crate::dns::update::Task;
use crate::dns::{parallel, zones};

/// Everything that one run works with.
struct HandlerRun<'a> {
    /// The facts about the provider.
    profile: &'static Profile,
    environment: &'a Environment,
    /// Counts the requests that this server's runs make with the token, to keep within the provider's rate limit.
    account: &'a Account,
    deadline: &'a Deadline,
    /// The adapter, the settings, the wanted records and the report, which the updates of all zones share.
    task: Task<'a>,
    /// The runs on a server remember which zones they have looked up. This run ignores lookups made before this Unix
    /// time.
    zones_since: Duration,
}

/// Makes one run for the provider that `profile` describes. The caller prints the result with `report`.
pub fn run(
    profile: &'static Profile,
    connect: Connect,
    environment: &Environment,
    report: &RunReport,
) -> Result<RunOutcome> {
    let settings = &Settings::read(profile, environment)?;
    let account = &Account::open(profile, settings, environment);
    let deadline = &Deadline::after(settings.timeout);
    let provider = &*connect(Context { profile, environment, settings, account, deadline, report })?;
    let mut wanted = settings::wanted(profile, environment, &settings.names)?;
    // If the provider has no room for all addresses, the run writes those that fit, and fails afterwards.
    let excess = provider.fit(&mut wanted);

    // A rival is a node on the other side of a network split that writes the same records.
    let may_have_rival = may_have_rival(environment);
    let is_started_by_daemon = environment.get("PICORED_REASON").is_some();
    // The account is tight if this server has used much of its part of the rate limit. A run then saves requests: it
    // uses remembered zones, and does not read the records again after a write, unless a rival may have changed them.
    let saves_requests = is_started_by_daemon && account.is_tight();
    let task =
        Task { provider, settings, wanted: &wanted, report, reads_again: may_have_rival || !saves_requests };
    let zone_age_max = if saves_requests { zone_age_max(environment) } else { Duration::ZERO };
    let zones_since = account::now().saturating_sub(zone_age_max);
    let run = HandlerRun { profile, environment, account, deadline, task, zones_since };

    // Do the work. If a signal comes first, `interrupted` prints the last line and gives the exit code.
    let interrupted = || {
        let text = "interrupted by a signal; if the run needs more time, raise the handler's \"timeout\"";
        report.finish(Err(Error::new(ErrorClass::Unavailable, text)))
    };
    let outcome = parallel::until_signal(|| run.start(), interrupted);
    // Give back the requests that were reserved for this run.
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
