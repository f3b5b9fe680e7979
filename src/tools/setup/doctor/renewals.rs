//! Reports whether this server can renew its certificates.

use super::report::{DoctorReport, Test};
use crate::config::Config;
use crate::tools::web::{Renewal, survey_renewals};

/// Reports the obstacles to a renewal. Each is only a note, because failover works anyway.
pub(super) fn test(report: &mut DoctorReport, config: &Config, renewals: &[Renewal]) {
    let Some(survey) = survey_renewals(config, renewals).filter(|survey| survey.is_needed) else {
        return;
    };

    for fault in &survey.faults {
        report.begin(Test::Renewal, &fault.server);
        report.note(&format!("certificates may fail to renew: {}", fault.text));
    }

    report.begin(Test::Renewal, "");
    if survey.faults.is_empty() {
        report.ok("every server passes the CA's request on to this one");
    }
    if survey.faults.iter().any(|fault| fault.lacks_include) {
        for include in survey.includes {
            report.note(&format!("add this line and reload {include}"));
        }
        report.note(
            "if that server has the line, its relay is out of date: run `picored install` or scripts/deploy",
        );
    }
}
