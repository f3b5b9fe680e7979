//! One round of a standby's work for one app. The daemon's child does it every minute, and so do `picored copy` and `install`.
//!
//! Usually that is one copy from the primary. There are two exceptions:
//!
//! - If the operator copies the data with other tools, picored only asks the operator's program how old the data is.
//! - The app's setting `prefer` lists the servers, and its first is meant to be the primary. If the operator has
//!   changed it to name this server first, this server is promoted. The daemon reports that as `role.is_called`.
//!
//! `role.has_writes` means that the primary takes writes.

use core::time::Duration;

use super::fetch::repair::{self, Threshold};
use super::fetch::{self, CopyOccasion};
use super::link::SshLink;
use super::promotion::{self, Consent};
use super::record::CopyRecord;
use super::site::{Say, StandbyApp};
use super::store::SaveStore;
use crate::config::data::Data;
use crate::control::Role;
use crate::control::copy::CopyStep;
use crate::driver::disk::files;
use crate::safety::ranking::publish_limit::Copying;
use crate::text::duration;
use crate::tools::host::program;

/// The age at which a copy that the operator makes with other tools counts as failing.
const AGE_MAX: Duration = Duration::from_mins(15);
/// The number of dumps with a serving standby's own writes at which its copies pause. An application that writes at each health
/// check would fill the disk with them.
const SERVICE_DUMPS_MAX: u32 = 20;

/// Who has asked for a copy.
#[derive(Clone, Copy, PartialEq)]
pub enum CopyCaller {
    Daemon,
    /// `install` or deploy.
    SetUp,
    Operator,
    /// The operator, with `--force`.
    ForcingOperator,
}

/// Makes one copy from the primary, or the promotion that the configuration asks for. Returns what this standby would miss as the
/// primary, such as a user.
///
/// The caller must hold the app's lock. A failed copy is also reported to the daemon.
pub fn follow_primary(
    site: &StandbyApp<'_>,
    caller: CopyCaller,
    say: Say<'_>,
) -> Result<Vec<String>, String> {
    let role = site.daemon().role()?;
    if role.primary.as_deref() == Some(site.node()) {
        say(&format!("{} is the primary", site.node()));
        return Ok(Vec::new());
    }
    let was_refused = CopyRecord::read(site).is_ok_and(|record| record.refusal.is_some());
    // The promotion is no longer asked for, so its refusal must not block a later one.
    if was_refused && !role.is_called {
        CopyRecord::update(site, |record| record.refusal = None)?;
    }
    // Each attempt at a promotion stops the site's writes for a while. So after a refusal, the daemon does not try
    // again as long as the primary takes writes. Only the operator can.
    let waits_for_operator = was_refused && caller == CopyCaller::Daemon && role.has_writes;
    if role.is_called && !waits_for_operator {
        return promotion::run(site, Consent::Implied, say).map(|()| Vec::new());
    }
    if site.copying() == Copying::Unknown {
        return Ok(Vec::new());
    }

    // The setting `copy` names only a program that tells the data's age.
    if let [(_, Data::Age(program))] = site.parts()[..] {
        return report_age(site, program, say).map(|()| Vec::new());
    }

    let result = copy(site, &role, caller, say);
    if let Err(why) = &result {
        let _ = site.daemon().report(CopyStep::Fail { why });
        let _ = fetch::note_service(site, &role);
        // Even without a copy, delete the expired saves of data that earlier copies have replaced.
        SaveStore::of(site).review(site);
        // The primary takes no writes, so it is probably down. No new copy will come soon, and this server may be
        // serving the readers. If a database here has lost half of its rows, load the last dump again.
        if !role.has_writes {
            let _ = repair::run(site, Threshold::HalfLost);
        }
    }
    result
}

fn copy(site: &StandbyApp<'_>, role: &Role, caller: CopyCaller, say: Say<'_>) -> Result<Vec<String>, String> {
    let primary = role.primary.as_deref().ok_or("no server is the primary; see `picored status`")?;
    if must_pause(&CopyRecord::read(site)?, role.has_writes, caller) {
        return Err(format!(
            "the application here keeps writing to its database, so the copy pauses until {primary} takes writes again"
        ));
    }
    let occasion = match caller {
        CopyCaller::Daemon | CopyCaller::Operator => CopyOccasion::Routine,
        CopyCaller::SetUp => CopyOccasion::SetUp,
        CopyCaller::ForcingOperator => CopyOccasion::Forced,
    };
    fetch::run(&SshLink::open(site, primary)?, occasion, say)
}

/// Whether this standby keeps its own writes in its database for now, instead of saving and replacing them once more.
fn must_pause(record: &CopyRecord, primary_has_writes: bool, caller: CopyCaller) -> bool {
    let has_many_dumps =
        record.service.as_ref().is_some_and(|service| service.dump_count >= SERVICE_DUMPS_MAX);
    has_many_dumps && !primary_has_writes && caller == CopyCaller::Daemon
}

/// Asks the operator's program how old the data here is, and tells the daemon. It fails above [`AGE_MAX`].
fn report_age(site: &StandbyApp<'_>, program: &str, say: Say<'_>) -> Result<(), String> {
    let age = read_age(program).inspect_err(|why| drop(site.daemon().report(CopyStep::Fail { why })))?;
    let text = format!("the data here is {} old", duration(age));

    let fault = if age > AGE_MAX { Some(text.as_str()) } else { None };
    site.daemon().report(CopyStep::Done { age_secs: age.as_secs(), fault })?;
    if age > AGE_MAX {
        return Err(text);
    }
    say(&text);
    Ok(())
}

/// Runs the operator's program for at most 30 s. It must print the data's age in seconds.
fn read_age(program: &str) -> Result<Duration, String> {
    files::check_program(program.as_ref())?;
    let said = program::run(program::command("timeout").args(["30", program]));
    // The error begins with the name of the command, `timeout`. Put the operator's program in its place.
    let said = said.map_err(|why| format!("{program}{}", why.trim_start_matches("timeout")))?;

    let whole = said.trim().split('.').next().unwrap_or_default();
    whole.parse().map(Duration::from_secs).map_err(|_| format!("{program} prints no number of seconds"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::standby::record::Service;

    #[test]
    fn a_standby_that_keeps_writing_pauses_only_while_the_primary_has_nothing_new() {
        let pauses = |dump_count, primary_has_writes, caller| {
            let record =
                CopyRecord { service: Some(Service { save: None, dump_count }), ..CopyRecord::default() };
            must_pause(&record, primary_has_writes, caller)
        };
        assert!(pauses(20, false, CopyCaller::Daemon));
        assert!(!pauses(19, false, CopyCaller::Daemon));
        assert!(!pauses(20, true, CopyCaller::Daemon));
        assert!(!pauses(20, false, CopyCaller::Operator));
    }
}
