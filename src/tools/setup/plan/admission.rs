//! Judges the tests of a set-up. A *finding* is the result of one of `doctor`'s tests: ok, a note, or a failure.
//!
//! [`excuse`] drops the findings that should not stop the set-up, such as the closed port of a server that is known to be
//! dead.
//!
//! [`judge`] decides whether a server may be published for the first time. Another server must reach its web port, and its
//! home page must be like that of a *live* server, one that visitors get now. If no other server could test the port, the
//! set-up may go on, but the server stays out of DNS until a running peer has reached it. That is its *admission*.
//!
//! `Test::Port` tries another server's gossip port, and `Test::Verify` its web port. Such a finding has the other server's
//! name.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::encoding::json::objects;
use crate::tools::setup::doctor::{DoctorFinding, DoctorVerdict, Test};
use crate::tools::visit::{Grade, HomePage, Loss};

const OPEN_IT: &str = "Visitors would fail there. Open that port in the server's firewall, and in its provider's. If the \
                       firewall is to admit only a CDN, write \"outside\": \"off\" in the app.";
const CLOSED_TO_ALL: &str = "no server reaches another's web port. That is fine if the firewalls admit only a CDN, but \
                             a server then leaves DNS while its picored is down.";

const ALONE: &str =
    "it is unknown whether visitors reach this server's web port, because no other server can test that";
const TRY_IT: &str =
    "Before you go live, fetch the site from this address on your own machine, with `curl --resolve`.";

objects! {
    /// What `doctor` has found on the servers, and what it cannot know. `install` has only its own server.
    pub struct Examination {
        pub servers: Vec<Examined>,
        /// The other servers whose ports and sites need not answer, such as dead or skipped ones.
        pub absent: Vec<String>,
    }

    /// One server of an [`Examination`].
    #[derive(Serialize)]
    pub struct Examined {
        pub name: String,
        pub findings: Vec<DoctorFinding>,
        /// The apps that were broken on this server before the set-up.
        pub broken_apps: Vec<String>,
        /// The reason why this server could not open its gossip port for the others' tests.
        pub listen_error: Option<String>,
    }

    /// The input of [`judge`]: the test results of all servers. `install` has only its own server.
    pub struct Trial {
        pub servers: Vec<Tested>,
        /// Set by `--any-page`: a new server may show a different home page than the live servers.
        pub admits_any_page: bool,
    }

    /// What the tests have found on one server.
    #[derive(Serialize)]
    pub struct Tested {
        pub name: String,
        /// Whether another server must reach this server's web port before it may be published.
        pub must_answer: bool,
        /// The apps that this server would serve for the first time.
        pub new_apps: Vec<String>,
        /// Set by [`judge`] if no other server has tested the web port, so that the daemon must wait for that test.
        pub awaits_admission: bool,
        pub findings: Vec<DoctorFinding>,
        pub visits: Vec<Visit>,
    }

    /// The home page of one site, as one server has seen it.
    #[derive(Serialize)]
    pub struct Visit {
        pub app: String,
        /// The page that this server shows itself.
        pub own: HomePage,
        /// Whether DNS has this server already.
        pub is_published: bool,
        /// Whether this server is a standby that has yet to get its data.
        pub awaits_copy: bool,
        /// The other servers that visitors get now, with their pages.
        pub live: Vec<(String, HomePage)>,
    }
}

/// Returns the servers without the findings that are expected, or that only repeat another server's fault.
pub fn excuse(Examination { mut servers, mut absent }: Examination) -> Vec<Examined> {
    let silent = servers.iter().filter(|server| server.listen_error.is_some());
    absent.extend(silent.map(|server| server.name.clone()));
    let failing = servers.iter().filter(|server| has_failing_site(server));
    let failing = Vec::from_iter(failing.map(|server| server.name.clone()));

    for server in &mut servers {
        server.findings.retain(|finding| !is_excused(finding, &absent, &failing));
        if let Some(error) = &server.listen_error
            && server.findings.iter().all(|finding| finding.verdict != DoctorVerdict::Fail)
        {
            server.findings.push(DoctorFinding::new(DoctorVerdict::Fail, Test::Port, "", error, ""));
        }
    }
    servers
}

fn has_failing_site(server: &Examined) -> bool {
    !server.broken_apps.is_empty()
        || server.findings.iter().any(|one| one.test == Test::Check && one.verdict == DoctorVerdict::Fail)
}

/// Whether the finding is left out. `absent` has the servers that need not answer, and `failing` those whose own site fails.
fn is_excused(finding: &DoctorFinding, absent: &[String], failing: &[String]) -> bool {
    match finding.test.known() {
        Some(Test::Port) => absent.contains(&finding.name),
        // A site that fails on its own server says nothing about the way there.
        Some(Test::Verify) => absent.contains(&finding.name) || failing.contains(&finding.name),
        // The plan says which supervisor a server without one gets.
        Some(Test::Supervisor) => finding.verdict == DoctorVerdict::Note,
        _ => false,
    }
}

/// Judges whether each new server may be published. Returns the servers with the results among their findings, with
/// `awaits_admission` set, and without their visits.
pub fn judge(Trial { mut servers, admits_any_page }: Trial) -> Vec<Tested> {
    let unproven = Vec::from_iter(servers.iter().map(|server| lacks_probe(server, &servers)));
    let pages = Vec::from_iter(servers.iter().map(|server| of_pages(server, &servers)));
    let is_alone = matches!(&servers[..], [only] if probes(only).next().is_none());
    judge_ports(&mut servers);

    for ((server, is_unproven), pages) in servers.iter_mut().zip(unproven).zip(pages) {
        server.awaits_admission = is_unproven;
        if is_alone && server.must_answer && server.visits.iter().any(|visit| !visit.is_published) {
            server.findings.push(DoctorFinding::new(DoctorVerdict::Note, Test::Newcomer, "", ALONE, TRY_IT));
        }
        server.findings.extend(pages.into_iter().filter(|_| !admits_any_page));
        server.visits.clear();
    }
    servers
}

/// The results of this server's attempts to reach the other servers' web ports. Each has the other server's name.
fn probes(server: &Tested) -> impl Iterator<Item = &DoctorFinding> {
    server.findings.iter().filter(|finding| finding.test == Test::Verify)
}

/// Whether this is a new server of a live site whose web port no other server has tested. It is false if the server reaches
/// no other web port itself. All firewalls may then admit only a CDN, and the server would wait for its admission forever.
fn lacks_probe(server: &Tested, all: &[Tested]) -> bool {
    server.must_answer
        && server.visits.iter().any(|visit| !visit.live.is_empty())
        && probes(server).any(|probe| probe.verdict == DoctorVerdict::Ok)
        && all.iter().flat_map(probes).all(|probe| probe.name != server.name)
}

/// Finds the servers whose web port no other server reaches. Each gets one finding, which replaces those of the servers that
/// have tried. It is a failure only for a new server, and only if the port of some other server is reached.
fn judge_ports(servers: &mut [Tested]) {
    let attempts = Vec::from_iter(servers.iter().flat_map(probes).cloned());
    let reached = BTreeSet::from_iter(
        attempts.iter().filter(|one| one.verdict == DoctorVerdict::Ok).map(|one| &one.name),
    );
    // A failed attempt to reach this server, provided that no attempt has succeeded.
    let failed_at = |name: &String| attempts.iter().find(|one| one.name == *name && !reached.contains(name));
    let closed = Vec::from_iter(servers.iter().filter_map(|server| failed_at(&server.name)));

    for server in servers {
        server
            .findings
            .retain(|one| one.test != Test::Verify || closed.iter().all(|probe| probe.name != one.name));
        let Some(probe) = failed_at(&server.name) else { continue };

        let text = format!("no other server reaches it: {}", probe.text);
        server.findings.push(if reached.is_empty() && closed.len() > 1 {
            DoctorFinding::new(DoctorVerdict::Note, Test::Verify, "", CLOSED_TO_ALL, "")
        } else if !reached.is_empty()
            && server.must_answer
            && server.visits.iter().all(|visit| !visit.awaits_copy)
        {
            DoctorFinding::new(DoctorVerdict::Fail, Test::Verify, "", &text, OPEN_IT)
        } else {
            DoctorFinding::new(DoctorVerdict::Note, Test::Verify, "", &text, &probe.advice)
        });
    }
}

/// The findings about the home pages of the server's new apps.
fn of_pages(server: &Tested, all: &[Tested]) -> Vec<DoctorFinding> {
    let visits =
        server.visits.iter().filter(|visit| server.new_apps.contains(&visit.app) && !visit.awaits_copy);
    visits.filter_map(|visit| of_page(visit, all.iter().filter(|other| other.name != server.name))).collect()
}

/// The finding about one home page, or `None` if it is fine. The page must be like that of a live server, and no worse than
/// that of any other. The `others`' visits to their own pages count too, because a firewall may admit only a CDN.
fn of_page<'a>(visit: &'a Visit, others: impl Iterator<Item = &'a Tested>) -> Option<DoctorFinding> {
    // `live` collects the pages that ours must resemble, and `all` the pages that it must not be worse than.
    let mut live = Vec::from_iter(visit.live.iter().map(|(server, page)| (&**server, page)));
    let mut all = live.clone();
    for other in others {
        let Some(theirs) = other.visits.iter().find(|theirs| theirs.app == visit.app) else { continue };
        let is_live = theirs.is_published || !other.new_apps.contains(&visit.app);
        all.push((&other.name, &theirs.own));
        live.extend((is_live && !visit.is_published).then_some((&*other.name, &theirs.own)));
    }

    // Grades are ordered from worst to best. First compare with the best page that has a higher grade than ours.
    let better =
        all.iter().filter(|(_, page)| page.grade > visit.own.grade).max_by_key(|(_, page)| page.grade);
    let worse = better.and_then(|(server, page)| Some((*server, visit.own.mismatch(page, &visit.app)?)));
    if let Some((server, loss)) = worse.or_else(|| unlike_all(visit, &live)) {
        let way_out = if loss.may_be_intended { " If that is intended, add --any-page." } else { "" };
        let advice = format!("Visitors would not get the site of {server} here, so repair it.{way_out}");
        return Some(DoctorFinding::new(
            DoctorVerdict::Fail,
            Test::Newcomer,
            &visit.app,
            &loss.text,
            &advice,
        ));
    }

    // No difference was found. That proves nothing if all live servers give an error, so the operator gets a note then.
    let (server, page) = live.first().filter(|_| live.iter().all(|(_, page)| page.grade == Grade::Error))?;
    let text = format!(
        "it is unknown whether this server shows the same site as {server}, which gives: {}",
        page.text
    );
    Some(DoctorFinding::new(
        DoctorVerdict::Note,
        Test::Newcomer,
        &visit.app,
        &text,
        "Compare the two yourself before you go live.",
    ))
}

/// A live server with one of the best pages, and how the visit's page differs from that. `None` if it matches any of those.
fn unlike_all<'a>(visit: &Visit, live: &[(&'a str, &HomePage)]) -> Option<(&'a str, Loss)> {
    let best = live.iter().map(|(_, page)| page.grade).max()?;

    let mut found = None;
    for (server, page) in live.iter().filter(|(_, page)| page.grade == best) {
        found = Some((*server, visit.own.mismatch(page, &visit.app)?));
    }
    found
}
