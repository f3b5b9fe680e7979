//! When the web servers' files are written although a test has failed, because the site may need them to pass it.

use std::collections::BTreeMap;

use super::doctor::{DoctorFinding, DoctorVerdict, Test};
use crate::encoding::json::objects;
use crate::tools::web::WebUpdate;

objects! {
    /// A server whose files would change, with what `doctor` has found there.
    pub struct PendingUpdate {
        name: String,
        update: WebUpdate,
        findings: Vec<DoctorFinding>,
    }
}

/// Whether the site fails, and its web server is known to wait for the files. `install` writes them only then, because
/// otherwise it promises that a failed test changes nothing.
pub fn is_due(update: &WebUpdate, findings: &[DoctorFinding]) -> bool {
    update.is_awaited && has_failed_site(findings)
}

/// The updates that deploy writes ahead, by server. A failed check on one new server is reason enough for all new ones,
/// because the operator cannot bring the site's configuration there while the files that it includes are missing.
pub fn for_deploy(servers: &[PendingUpdate]) -> BTreeMap<String, WebUpdate> {
    let new = Vec::from_iter(servers.iter().filter(|server| server.update.is_first));
    if !new.iter().any(|one| is_due(&one.update, &one.findings) || has_failed(&one.findings, Test::Check)) {
        return BTreeMap::new();
    }
    new.iter().map(|server| (server.name.clone(), server.update.files_only())).collect()
}

/// Whether one of the tests has failed that need a working web server.
pub fn has_failed_site(findings: &[DoctorFinding]) -> bool {
    has_failed(findings, Test::Check) || has_failed(findings, Test::Name)
}

fn has_failed(findings: &[DoctorFinding], test: Test) -> bool {
    findings.iter().any(|finding| finding.test == test && finding.verdict == DoctorVerdict::Fail)
}
