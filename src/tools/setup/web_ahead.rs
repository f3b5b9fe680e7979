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

/// Whether `install` writes the files ahead. It does so only if the site fails and its web server is known to wait for
/// them. In all other cases, it keeps its promise that a failed test changes nothing.
pub fn is_due(update: &WebUpdate, findings: &[DoctorFinding]) -> bool {
    update.is_awaited && has_failed_site(findings)
}

/// The updates that deploy writes ahead, by server. If the site fails on one new server, all new servers get the files.
/// The operator must copy the site's web server configuration to each of them, and that configuration includes these
/// files.
pub fn for_deploy(servers: &[PendingUpdate]) -> BTreeMap<String, WebUpdate> {
    let new = Vec::from_iter(servers.iter().filter(|server| server.update.is_first));
    if !new.iter().any(|one| is_due(&one.update, &one.findings) || has_failed(&one.findings, Test::Check)) {
        return BTreeMap::new();
    }
    // `files_only` writes picored's own files, and reloads no web server.
    new.iter().map(|server| (server.name.clone(), server.update.files_only())).collect()
}

/// Whether a test that needs a working web server has failed: the health check, or the request for one of the site's
/// other DNS names.
pub fn has_failed_site(findings: &[DoctorFinding]) -> bool {
    has_failed(findings, Test::Check) || has_failed(findings, Test::Name)
}

fn has_failed(findings: &[DoctorFinding], test: Test) -> bool {
    findings.iter().any(|finding| finding.test == test && finding.verdict == DoctorVerdict::Fail)
}
