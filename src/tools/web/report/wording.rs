//! What `install` and deploy print about the hand-over: whether it works, and what the operator must change.
//!
//! A *fault* is the text of any problem that the test has found. A *flaw* is a problem that shows in the web server's
//! configuration, and so can be found without a second server.

use std::collections::BTreeSet;

use super::HandOverReport;
use crate::safety::hand_over::Protection;
use crate::tools::web::facts::plan::HandOverPlan;
use crate::tools::web::servers::WebServers;

const FAULTS_SHOWN_MAX: usize = 6;
/// The text after "WARNING:" above a list of faults.
const FAULTS_HEADING: &str =
    "not every visitor of a failed application would be handed over. See hand-over.md.";
/// The text for [`Conclusion::WorksOnceNoticed`].
pub const APACHE_CAVEAT: &str =
    "The hand-over works once picored has noticed a failure. Until then, Apache's visitors get errors.";

/// The result for all tested servers together.
#[derive(Debug, PartialEq)]
enum Conclusion {
    /// No web server has picored's line.
    Unused,
    /// The hand-over works wherever it is in use.
    Works,
    /// A web server hands over only once picored has noticed the failure.
    WorksOnceNoticed,
    /// The test has found these faults.
    Faulty(Vec<String>),
}

impl HandOverReport {
    /// The lines that `install` prints.
    ///
    /// `awaits_peer` says that another server has yet to be set up. The test cannot pass then, so its faults are not
    /// printed. Only the flaws of this server's own configuration are.
    pub fn for_install(&self, plan: &HandOverPlan, awaits_peer: bool) -> Vec<String> {
        let reports = core::slice::from_ref(self);
        let mut text = Vec::new();
        match conclude(reports, |_, fault| fault.into()) {
            Conclusion::Works => {
                text.push("The hand-over works: a test request was served by another server.".into());
            }
            Conclusion::WorksOnceNoticed => text.push(APACHE_CAVEAT.into()),
            Conclusion::Faulty(faults) if !awaits_peer => text.extend(warning(FAULTS_HEADING, &faults)),
            Conclusion::Faulty(_) | Conclusion::Unused => {
                // `is_waived` means that the operator has chosen to do without the hand-over.
                if awaits_peer && !plan.is_waived {
                    text.extend(warning(FAULTS_HEADING, &own_flaws(plan)));
                }
            }
        }
        text.extend(notices_about_writes(reports));

        // Preparations are the changes that the web server needs apart from picored's line, such as a mount.
        if !self.advice.preparations.is_empty() {
            text.push(format!("\n{}", self.advice.preparations.join("\n")));
        }
        if self.asks_for_line() {
            text.extend(self.request_for_line(plan));
        }
        text
    }

    /// For `install`: asks the operator to add picored's line on this server, and shows the edits.
    fn request_for_line(&self, plan: &HandOverPlan) -> Vec<String> {
        let mut text = Vec::new();
        text.push(
                "\nTo renew certificates over HTTP, and to hand visitors over when an application fails, add picored's line:"
                    .into(),
            );
        text.push(self.advice.lines.join("\n"));
        for edit in WebServers::find(plan.addr()).edits(plan) {
            text.push(format!("\n{}", edit.diff.trim_end()));
        }
        text.push(
            "Reload the web server. Once all servers have the line, run `picored install` on each.".into(),
        );
        text
    }

    /// The lines that deploy prints about all servers.
    pub fn for_deploy(reports: &[Self]) -> Vec<String> {
        let mut text = Vec::new();
        match conclude(reports, |node, fault| format!("{node}: {fault}")) {
            Conclusion::Unused => {}
            Conclusion::Works => text.push(
                "The hand-over works: if an application fails, its visitors are served by another server."
                    .into(),
            ),
            Conclusion::WorksOnceNoticed => text.push(APACHE_CAVEAT.into()),
            Conclusion::Faulty(faults) => text.extend(warning(FAULTS_HEADING, &faults)),
        }
        text.extend(notices_about_writes(reports));

        for Self { node, advice, .. } in reports {
            if !advice.preparations.is_empty() {
                text.push(format!("\nOn {node}:\n  {}", advice.preparations.join("\n  ")));
            }
        }
        text.extend(Self::request_for_lines(reports));
        text
    }

    /// For deploy: asks the operator to add picored's line on all servers that lack it.
    fn request_for_lines(reports: &[Self]) -> Vec<String> {
        let mut text = Vec::new();
        let lacking = Vec::from_iter(reports.iter().filter(|report| report.asks_for_line()));
        if !lacking.is_empty() {
            let nodes = Vec::from_iter(lacking.iter().map(|report| &*report.node)).join(", ");
            text.push(format!(
                "\nTo lose no request when an application fails, add picored's line on {nodes}."
            ));
            text.push("Then reload the web server, and deploy again.".into());
            for advice in without_repeats(lacking.iter().flat_map(|report| report.advice.lines.clone())) {
                text.extend(advice.lines().map(indented));
            }
        }
        text
    }
}

/// Sums up the reports. A site's faults count only if some server has the line for it. `word` makes the text for the operator
/// from a server's name and one of its faults.
fn conclude(reports: &[HandOverReport], word: fn(&str, &str) -> String) -> Conclusion {
    let sites = || reports.iter().flat_map(|report| &report.sites);
    let in_use =
        BTreeSet::from_iter(sites().filter(|site| site.protection != Protection::Off).map(|site| &site.app));

    let mut faults = Vec::new();
    for report in reports {
        for site in report.sites.iter().filter(|site| in_use.contains(&site.app)) {
            faults.extend(site.faults.iter().map(|fault| word(&report.node, fault)));
        }
    }

    if !faults.is_empty() {
        Conclusion::Faulty(without_repeats(faults))
    } else if in_use.is_empty() {
        Conclusion::Unused
    } else if sites().any(|site| site.needs_mark) {
        Conclusion::WorksOnceNoticed
    } else {
        Conclusion::Works
    }
}

/// A warning that lists the `faults`, but at most [`FAULTS_SHOWN_MAX`]. It is `None` if there are none.
pub fn warning(heading: &str, faults: &[String]) -> Option<String> {
    if faults.is_empty() {
        return None;
    }
    let shown = &faults[..faults.len().min(FAULTS_SHOWN_MAX)];
    Some(format!("\nWARNING: {heading}\n  {}", shown.join("\n  ")))
}

/// The notices on whether the standbys refuse writes, each once.
fn notices_about_writes(reports: &[HandOverReport]) -> Vec<String> {
    let sites = reports.iter().flat_map(|report| &report.sites);
    without_repeats(sites.filter_map(|site| site.about_writes.clone()))
}

/// The flaws of this server's own web server, as texts. Finding them needs no other server.
fn own_flaws(plan: &HandOverPlan) -> Vec<String> {
    let web_servers = WebServers::find(plan.addr());
    let mut faults = Vec::new();
    for name in plan.sites.iter().flat_map(|site| &site.names) {
        // `false` says that no request has shown picored's line to be in effect for the name.
        let flaws = web_servers.flaws(plan, name, false);
        faults.extend(flaws.iter().map(|flaw| format!("{name}: {}", flaw.text())));
    }
    faults
}

fn indented(line: &str) -> String {
    if line.trim().is_empty() { line.into() } else { format!("  {line}") }
}

fn without_repeats(texts: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    texts.into_iter().filter(|text| seen.insert(text.clone())).collect()
}
