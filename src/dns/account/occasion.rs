//! Why the handler runs, as the daemon's variables say. That decides how much of the provider's rate limit the run may use.
//!
//! A *resync* brings no new change: it only compares the provider's records with the published set, and corrects them if they
//! differ. `retest` is the daemon's periodic dry run. A run whose priority leaves it no requests is *postponed*: it ends,
//! and asks the daemon to repeat it later. Only a daemon that sets `PICORED_SHARE` understands that.

use super::budget::{Priority, Share};
use crate::dns::environment::Environment;

/// Why the handler runs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Occasion {
    /// A change or a dry run. It cannot do without the API, so it waits if its priority leaves it no requests.
    Work(Priority),
    /// An ordinary, periodic resync.
    Resync,
    /// A frequent resync, while a server is missing or out.
    Repair,
}

impl Occasion {
    /// Reads the occasion from the daemon's variables. The first rule that matches decides.
    pub fn of(environment: &Environment) -> Self {
        let count = |name| environment.list(name).len();
        let is_resync = environment.get("PICORED_REASON") == Some("resync") && count("PICORED_REMOVE") == 0;

        let priority = match environment.get("PICORED_PURPOSE") {
            Some("repair") if is_resync => return Self::Repair,
            Some("resync") | None if is_resync => return Self::Resync,
            // Without `PICORED_SHARE`, the run was started by hand. It must not be postponed,
            // because nobody would repeat it or it would count as failed. So it gets the highest priority.
            _ if environment.get("PICORED_SHARE").is_none() => Priority::Failover,
            Some("retest") => Priority::Routine,
            _ if environment.is_on("PICORED_DRY_RUN") => Priority::Setup,
            _ if count("PICORED_REMOVE") > 0 => Priority::Failover,
            _ if environment.get("PICORED_REASON") == Some("manual") => Priority::Setup,
            // At least one address is new, but not all: a server joins others that are published. If all are new, this is a
            // first run.
            _ if (1..count("PICORED_UP_ADDRS")).contains(&count("PICORED_ADD")) => Priority::Addition,
            _ => Priority::Setup,
        };
        Self::Work(priority)
    }
}

/// This server's share of the work at the provider. `PICORED_SHARE` is the fraction of the jobs that it runs. Without
/// that variable, it is taken to run all of them.
pub fn share(environment: &Environment) -> Share {
    Share {
        servers: environment.list("PICORED_ALL_NODES").len().max(1) as u32,
        jobs: environment.get("PICORED_SHARE").and_then(parse_fraction).unwrap_or(1.0),
    }
}

/// Reads a fraction such as `1/3`.
fn parse_fraction(text: &str) -> Option<f64> {
    let (own, all) = text.split_once('/')?;
    Some(f64::from(own.parse::<u16>().ok()?) / f64::from(all.parse::<u16>().ok()?.max(1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_is_a_failover_whatever_its_reason() {
        let of = |reason, more: &[(&str, &str)]| {
            let common = [("PICORED_REASON", reason), ("PICORED_SHARE", "1/3"), ("PICORED_UP_ADDRS", "a b")];
            Occasion::of(&Environment::of(&[&common, more].concat()))
        };

        for reason in ["change", "retry", "takeover", "manual", "resync"] {
            assert_eq!(of(reason, &[("PICORED_REMOVE", "c")]), Occasion::Work(Priority::Failover));
        }
        assert_eq!(of("change", &[("PICORED_ADD", "b")]), Occasion::Work(Priority::Addition));
        assert_eq!(of("change", &[("PICORED_ADD", "a b")]), Occasion::Work(Priority::Setup));
        assert_eq!(of("change", &[("PICORED_SHARE", "")]), Occasion::Work(Priority::Failover));
        assert_eq!(of("resync", &[("PICORED_PURPOSE", "repair")]), Occasion::Repair);
        assert_eq!(of("manual", &[("PICORED_DRY_RUN", "1")]), Occasion::Work(Priority::Setup));
    }
}
