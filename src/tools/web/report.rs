//! Whether the hand-over works: the tests of a server's sites, and what `install` and deploy say about them.
//!
//! Each server's tests give a [`HandOverReport`]. A *fault* is the text of any problem that they have found. A *flaw* is a
//! problem that shows in the web server's configuration, and so can be found without a second server.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::facts::plan::HandOverPlan;
use super::hand_over::proof::Proof;
use super::servers::WebServers;
use crate::control::App;
use crate::safety::hand_over::Protection;

const FAULTS_SHOWN_MAX: usize = 6;
const FAULTS_HEADING: &str =
    "not every visitor of a failed application would be handed over. See hand-over.md.";
const APACHE_CAVEAT: &str =
    "The hand-over works once picored has noticed a failure. Until then, Apache's visitors get errors.";

/// What the test has found on one server.
#[derive(Default, Serialize, Deserialize)]
pub struct HandOverReport {
    pub node: String,
    pub sites: Vec<SiteResult>,
    pub advice: OperatorAdvice,
}

/// What the operator should change in one server's web server. The JSON of a whole
/// [`WebSurvey`](super::facts::survey::WebSurvey) can be read as this type.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OperatorAdvice {
    /// For each web server, how to add picored's line, with all that must change in the same edit.
    pub lines: Vec<String>,
    /// The changes that are due apart from that, such as a missing mount of a container.
    pub preparations: Vec<String>,
}

/// The part of a [`Proof`] that the operator is told.
#[derive(Default, Serialize, Deserialize)]
pub struct SiteResult {
    pub app: String,
    pub protection: Protection,
    pub faults: Vec<String>,
    lacks_line: bool,
    /// Set if the web server hands over only once picored has noticed a failure, as Apache does.
    needs_mark: bool,
    /// The notice on whether this server, as a standby, refuses writes.
    about_writes: Option<String>,
}

/// The result for all tested servers together.
#[derive(Debug, PartialEq)]
enum Conclusion {
    /// No web server has picored's line.
    Unused,
    Works,
    /// A web server hands over only once picored has noticed the failure.
    WorksOnceNoticed,
    Faulty(Vec<String>),
}

impl SiteResult {
    /// What the daemon reports about the site, if that differs from this result.
    fn disputed_as<'a>(&self, apps: &'a [App]) -> Option<&'a str> {
        match apps.iter().find(|app| app.name == self.app) {
            Some(app) if app.hand_over == self.protection => None,
            Some(app) if !app.hand_over.is_empty() => Some(&app.hand_over),
            _ => Some("nothing"),
        }
    }
}

impl From<Proof> for SiteResult {
    fn from(Proof { app, protection, faults, lacks_line, needs_mark, about_writes, .. }: Proof) -> Self {
        Self { app, protection, faults, lacks_line, needs_mark, about_writes }
    }
}

impl HandOverReport {
    /// Tests all sites of the `plan` with real requests.
    pub fn test(node: String, plan: &HandOverPlan, advice: OperatorAdvice) -> Self {
        let mut tester = plan.tester();
        let sites = plan.sites.iter().map(|site| tester.test(site).into()).collect();
        Self { node, sites, advice }
    }

    /// Whether the daemon's own test, as its status shows it in `apps`, has found the same.
    pub fn agrees_with(&self, apps: &[App]) -> bool {
        self.sites.iter().all(|site| site.disputed_as(apps).is_none())
    }

    /// Adds a fault to each faultless site for which the daemon has found something else.
    pub fn note_disputes(&mut self, apps: &[App]) {
        for site in self.sites.iter_mut().filter(|site| site.faults.is_empty()) {
            if let Some(found) = site.disputed_as(apps) {
                let app = &site.app;
                site.faults.push(format!(
                    "{app}: picored itself reports `{found}`; see `picored doctor` and its log"
                ));
            }
        }
    }

    /// Whether a site lacks picored's line, and picored can say where it belongs.
    pub fn asks_for_line(&self) -> bool {
        self.sites.iter().any(|site| site.lacks_line) && !self.advice.lines.is_empty()
    }

    /// The lines that `install` prints. `awaits_peer` says that another server has yet to be set up. The test must then
    /// fail, so only the flaws of this server's own configuration are named.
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
                if awaits_peer && !plan.is_waived {
                    text.extend(warning(FAULTS_HEADING, &own_flaws(plan)));
                }
            }
        }
        text.extend(notices_about_writes(reports));

        if !self.advice.preparations.is_empty() {
            text.push(format!("\n{}", self.advice.preparations.join("\n")));
        }
        if self.asks_for_line() {
            text.push(
                "\nTo renew certificates over HTTP, and to hand visitors over when an application fails, add picored's line:"
                    .into(),
            );
            text.push(self.advice.lines.join("\n"));
            for edit in WebServers::find(plan.addr()).edits(plan) {
                text.push(format!("\n{}", edit.diff.trim_end()));
            }
            text.push(
                "Reload the web server. Once all servers have the line, run `picored install` on each."
                    .into(),
            );
        }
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

/// A warning that lists the first of the `faults`. It is `None` if there are none.
pub fn warning(heading: &str, faults: &[String]) -> Option<String> {
    if faults.is_empty() {
        return None;
    }
    let shown = &faults[..faults.len().min(FAULTS_SHOWN_MAX)];
    Some(format!("\nWARNING: {heading}\n  {}", shown.join("\n  ")))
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

fn notices_about_writes(reports: &[HandOverReport]) -> Vec<String> {
    let sites = reports.iter().flat_map(|report| &report.sites);
    without_repeats(sites.filter_map(|site| site.about_writes.clone()))
}

/// The faults that this server's own configuration shows, without another server.
fn own_flaws(plan: &HandOverPlan) -> Vec<String> {
    let web_servers = WebServers::find(plan.addr());
    let mut faults = Vec::new();
    for name in plan.sites.iter().flat_map(|site| &site.names) {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn report(node: &str, protection: Protection, faults: &[&str]) -> HandOverReport {
        let faults = faults.iter().map(|&fault| fault.into()).collect();
        let site = SiteResult { app: "web".into(), protection, faults, ..SiteResult::default() };
        HandOverReport { node: node.into(), sites: vec![site], advice: OperatorAdvice::default() }
    }

    #[test]
    fn a_missing_line_is_a_fault_only_once_another_server_has_it() {
        let lacking = || report("a", Protection::Off, &["no line"]);
        assert_eq!(HandOverReport::for_deploy(&[lacking()]), [""; 0]);
        assert!(
            HandOverReport::for_deploy(&[lacking(), report("b", Protection::On, &[])])[0]
                .ends_with("\n  a: no line")
        );
    }

    #[test]
    fn it_works_only_if_the_daemon_agrees() {
        let faults = |by_daemon: Protection| {
            let mut report = report("a", Protection::On, &[]);
            report.note_disputes(&[App {
                name: "web".into(),
                hand_over: by_daemon.into(),
                ..App::default()
            }]);
            report.sites[0].faults.join("\n")
        };
        assert_eq!(faults(Protection::On), "");
        assert!(faults(Protection::Broken).contains("reports `broken`"));
    }

    #[test]
    fn both_ways_give_the_caveat_about_apache() {
        let plan = r#"{ "node": "a", "marks": "/marks", "peers": [], "sites": [] }"#;
        let mut apache = report("a", Protection::On, &[]);
        apache.sites[0].needs_mark = true;
        assert_eq!(apache.for_install(&crate::encoding::json::read(plan).unwrap(), false), [APACHE_CAVEAT]);
        assert_eq!(HandOverReport::for_deploy(&[apache]), [APACHE_CAVEAT]);
    }
}
