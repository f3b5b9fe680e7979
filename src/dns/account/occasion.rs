//! Why the handler runs, as the daemon's variables say.

use super::budget::{Priority, Share};
use crate::dns::environment::Environment;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Occasion {
    /// A change or a dry run, which needs the API and waits for it.
    Work(Priority),
    Resync,
    /// A frequent resync, while a server is missing or out.
    Repair,
}

impl Occasion {
    pub fn of(environment: &Environment) -> Self {
        let count = |name| environment.list(name).len();
        let is_resync = environment.get("PICORED_REASON") == Some("resync") && count("PICORED_REMOVE") == 0;

        let priority = match environment.get("PICORED_PURPOSE") {
            Some("repair") if is_resync => return Self::Repair,
            Some("resync") | None if is_resync => return Self::Resync,
            // Nobody repeats a run by hand, and an old daemon would count a postponed one as failed.
            _ if environment.get("PICORED_SHARE").is_none() => Priority::Failover,
            Some("retest") => Priority::Routine,
            _ if environment.is_on("PICORED_DRY_RUN") => Priority::Setup,
            _ if count("PICORED_REMOVE") > 0 => Priority::Failover,
            _ if environment.get("PICORED_REASON") == Some("manual") => Priority::Setup,
            // Some addresses are added to others. If all are new, this is a first run.
            _ if (1..count("PICORED_UP_ADDRS")).contains(&count("PICORED_ADD")) => Priority::Addition,
            _ => Priority::Setup,
        };
        Self::Work(priority)
    }
}

/// This server's share of the work at the provider. Without `PICORED_SHARE`, it has all jobs.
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
