//! `why`: shows the daemon's reasons, and beside them what the name servers answer.

use core::net::IpAddr;
use core::time::Duration;
use std::path::Path;
use std::time::Instant;

use super::render;
use crate::config::Config;
use crate::control::{Request, Why, WhyAddress, WhyApp};
use crate::driver::os::console::{has_colour, print};
use crate::tools::client::{Failure, reply_to};
use crate::tools::lookup::compare::Comparison;
use crate::tools::lookup::unmanaged::NoAnswer;
use crate::tools::lookup::{self, DnsClient, Managed};
use crate::tools::roster;

/// Names are looked up one after the other. Once this time has passed, the remaining ones are skipped.
const DNS_TIME_MAX: Duration = Duration::from_secs(3);
/// The extra time for finishing the look-up of the last name. The resolver gets two questions for each of the zone's
/// name servers.
const LAST_NAME_TIME_MAX: Duration = Duration::from_secs(7);

/// Prints the reply to `why`, with a line about DNS for each name of each app. Returns the exit code.
pub fn show(socket: &Path, request: &Request, config: &Path) -> Result<u8, Failure> {
    let why: Why = reply_to(socket, request)?.parse()?;
    let config = roster::load(config).ok().map(|(config, _)| config);
    let mut client = DnsClient::for_time(DNS_TIME_MAX).with_more_time(LAST_NAME_TIME_MAX);
    let began = Instant::now();

    let mut answers = Vec::new();
    for app in &why.apps {
        let names = config.iter().flat_map(|config| names_of(config, app));
        answers.push(names.map(|name| answer(&mut client, began, &name, app)).collect());
    }
    Ok(print(&render::why(&why, &answers, has_colour())))
}

/// The line that says what DNS answers for one name.
fn answer(client: &mut DnsClient, began: Instant, name: &Managed<'_>, app: &WhyApp) -> String {
    if began.elapsed() > DNS_TIME_MAX {
        return format!("{}: no time was left to ask; try `picored why {}`", name.name, app.name);
    }
    match compare(client, name, app) {
        // `unmanaged` looks for records of the name that get no failover, such as AAAA records that no handler updates.
        Some(comparison) => match client.unmanaged(name, &comparison, &addresses(app, |_| true)) {
            Ok(Some(unmanaged)) => format!("{comparison}; but {unmanaged}"),
            Ok(None) | Err(NoAnswer) => comparison.to_string(),
        },
        None if !client.has_time() => format!("{}: the resolver or the name servers are too slow", name.name),
        None => format!("{}: no name server has answered in time; is outgoing port 53 open?", name.name),
    }
}

/// The DNS names that the app's handlers update.
fn names_of<'a>(config: &'a Config, app: &WhyApp) -> Vec<Managed<'a>> {
    let mut names = lookup::managed(config);
    names.retain(|name| app.jobs.iter().any(|job| *job.handler == *name.handler.name));
    names
}

/// Looks the name up, and compares the answer with the app's published set. `None` if the name servers do not answer.
fn compare(client: &mut DnsClient, name: &Managed<'_>, app: &WhyApp) -> Option<Comparison> {
    let published = addresses(app, |row| row.shown == Some(true));
    let known = addresses(app, |_| true);
    client.compare(name, &published, &known)
}

/// The app's addresses for which `counts` is true.
fn addresses(app: &WhyApp, counts: fn(&WhyAddress) -> bool) -> Vec<IpAddr> {
    app.addresses.iter().filter(|row| counts(row)).filter_map(|row| row.address.parse().ok()).collect()
}
