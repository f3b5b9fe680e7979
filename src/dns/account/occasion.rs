//! Why the handler runs, as the daemon's variables say.

use super::budget::{Priority, Share};
use crate::environment::Environment;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Occasion {
    /// Not by picored. Nothing is rationed, and no zone is taken from memory.
    ByHand,
    /// For `doctor` or `test-handler`.
    DryRun,
    /// A dry run for the setting `retest`, which comes every ten minutes while it fails.
    Retest,
    Resync,
    /// A resync while a server is missing, which may be writing from the other side of a split.
    Repair,
    /// `picored sync`.
    Manual,
    Change(Priority),
}

impl Occasion {
    pub fn of(environment: &Environment) -> Self {
        let count = |name| environment.list(name).len();

        match environment.get("PICORED_REASON") {
            None => Self::ByHand,
            Some(_) if environment.get("PICORED_PURPOSE") == Some("retest") => Self::Retest,
            Some(_) if environment.is_on("PICORED_DRY_RUN") => Self::DryRun,
            Some(_) if count("PICORED_REMOVE") > 0 => Self::Change(Priority::Failover),
            Some("resync") => match environment.get("PICORED_PURPOSE") {
                Some("repair") => Self::Repair,
                // Two runs have overlapped, so the name servers may not show the last of them yet.
                Some("change") => Self::Change(Priority::Setup),
                _ => Self::Resync,
            },
            // A daemon up to version 0.4 would count a postponed run as failed.
            Some(_) if environment.get("PICORED_SHARE").is_none() => Self::Change(Priority::Failover),
            Some("manual") => Self::Manual,
            Some(_) if (1..count("PICORED_UP_ADDRS")).contains(&count("PICORED_ADD")) => {
                Self::Change(Priority::Addition)
            }
            Some(_) => Self::Change(Priority::Setup),
        }
    }
}

pub fn share(environment: &Environment) -> Share {
    let fraction = |text: &str| {
        let (own, all) = text.split_once('/')?;
        Some(f64::from(own.parse::<u16>().ok()?) / f64::from(all.parse::<u16>().ok()?.max(1)))
    };

    Share {
        servers: environment.list("PICORED_ALL_NODES").len().max(1) as u32,
        jobs: environment.get("PICORED_SHARE").and_then(fraction).unwrap_or(1.0),
    }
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
            assert_eq!(of(reason, &[("PICORED_REMOVE", "c")]), Occasion::Change(Priority::Failover));
        }
        assert_eq!(of("change", &[("PICORED_ADD", "b")]), Occasion::Change(Priority::Addition));
        assert_eq!(of("change", &[("PICORED_ADD", "a b")]), Occasion::Change(Priority::Setup));
        assert_eq!(of("change", &[("PICORED_SHARE", "")]), Occasion::Change(Priority::Failover));
        assert_eq!(of("resync", &[("PICORED_PURPOSE", "repair")]), Occasion::Repair);
        assert_eq!(of("", &[("PICORED_DRY_RUN", "1")]), Occasion::ByHand);
    }
}
