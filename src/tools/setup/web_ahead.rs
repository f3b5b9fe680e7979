//! Decides whether picored's files for the web server are written *ahead*, although a test of the set-up has failed.
//!
//! Normally a failed test changes nothing. But if the operator's web server already has picored's line, it may be unable to
//! start until the included files exist, and the site could never pass its test. `update.is_awaited` says that the web
//! server waits for the files, and `update.is_first` that this server gets them for the first time.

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
