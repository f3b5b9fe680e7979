//! Joins the failures of several zones into the one error with which a run ends.
//!
//! Each message appears once, followed by the zones or names that it affects, as in `… (affects a.example b.example)`.

use super::grouped;
use crate::dns::error::{Error, ErrorClass};

/// The exit code of a temporary failure: `EX_TEMPFAIL` in sysexits.h.
const TEMPORARY: u8 = 75;

/// Joins the failures into one error. Each comes with the zone or the names that it affects. `None` if there are none.
pub fn joined(failures: &[(String, Error)]) -> Option<Error> {
    let kind = joint_class(failures)?;
    // `retry_after` asks the daemon to repeat the run later. The joined error has it only if every failure has it, and
    // then takes the longest wait.
    let waits: Option<Vec<_>> = failures.iter().map(|(_, error)| error.retry_after).collect();
    let retry_after = waits.and_then(|waits| waits.into_iter().max());

    // A refused token comes first, because it may explain the other failures.
    let mut failures = Vec::from_iter(failures);
    failures.sort_by_key(|(_, error)| error.kind != ErrorClass::Unauthorized);
    let texts = Vec::from_iter(failures.iter().map(|(name, error)| (name, &error.message)));
    let causes = Vec::from_iter(grouped(&texts).map(|(names, text)| format!("{text} (affects {names})")));

    let joined = Error { retry_after, ..Error::new(kind, causes.join("; ")) };
    let advice = failures.iter().flat_map(|(_, error)| error.advice.iter().copied());
    Some(advice.fold(joined, Error::with_advice))
}

/// The class of all failures together. It is a temporary one if any of them is.
fn joint_class(failures: &[(String, Error)]) -> Option<ErrorClass> {
    let errors = || failures.iter().map(|(_, error)| error);
    let first = errors().next()?;

    Some(if errors().any(|error| error.kind == ErrorClass::OutOfTime) {
        ErrorClass::OutOfTime
    } else if errors().all(|error| error.exit_code() == first.exit_code()) {
        first.kind
    } else if errors().any(|error| error.exit_code() == TEMPORARY) {
        ErrorClass::Unavailable
    } else {
        ErrorClass::Refused
    })
}
