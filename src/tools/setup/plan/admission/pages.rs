//! Judges whether a new server shows the right home page, before a set-up publishes it.
//!
//! The page must be like that of a *live* server, one that visitors get now, and no worse than that of any other server. For
//! example, a new server that still shows its web server's default page passes the health check, but fails here. A page's
//! `grade` says how good it is, and a higher one is better.

use super::{Tested, Visit};
use crate::tools::setup::doctor::{DoctorFinding, DoctorVerdict, Test};
use crate::tools::visit::{Grade, HomePage, Loss};

/// The home page of another server.
#[derive(Clone, Copy)]
struct OtherPage<'a> {
    server: &'a str,
    page: &'a HomePage,
}

/// How the new server's page differs from that of another `server`.
struct Mismatch<'a> {
    server: &'a str,
    /// What visitors would miss on the new server.
    loss: Loss,
}

/// The findings about the home pages of the server's new apps. `all` has every server of the set-up.
pub fn findings(server: &Tested, all: &[Tested]) -> Vec<DoctorFinding> {
    // A standby that awaits its first copy has no data yet, so its page cannot be judged.
    let visits =
        server.visits.iter().filter(|visit| server.new_apps.contains(&visit.app) && !visit.awaits_copy);
    visits.filter_map(|visit| finding(server, visit, all)).collect()
}

/// Judges one `visit`, which has the new server's `own` home page and those of the live servers. Returns `None` if the
/// page is fine.
fn finding(server: &Tested, visit: &Visit, all: &[Tested]) -> Option<DoctorFinding> {
    let mut live_pages = Vec::from_iter(visit.live.iter().map(|(server, page)| OtherPage { server, page }));
    let mut all_pages = live_pages.clone();

    // Add the page that each other server has fetched from itself. The new server may have been unable to fetch it,
    // because a firewall may admit only a CDN.
    for other in all.iter().filter(|other| other.name != server.name) {
        let Some(their_visit) = other.visits.iter().find(|theirs| theirs.app == visit.app) else { continue };
        let page = OtherPage { server: &other.name, page: &their_visit.own };
        all_pages.push(page);

        // A server that is in DNS already need not resemble the live ones. It only must not be worse than any.
        let is_live = their_visit.is_published || !other.new_apps.contains(&visit.app);
        if is_live && !visit.is_published {
            live_pages.push(page);
        }
    }

    match worse_than_best(visit, &all_pages).or_else(|| unlike_all(visit, &live_pages)) {
        Some(mismatch) => Some(failure(visit, mismatch)),
        None => note_if_all_fail(visit, &live_pages),
    }
}

/// Finds the page with the highest grade. If that grade is higher than the new server's, returns how the pages differ.
fn worse_than_best<'a>(visit: &Visit, pages: &[OtherPage<'a>]) -> Option<Mismatch<'a>> {
    let better = pages.iter().filter(|other| other.page.grade > visit.own.grade);
    mismatch(visit, *better.max_by_key(|other| other.page.grade)?)
}

/// Compares the new server's page with each of the `live` pages that have the highest grade. Returns `None` if it
/// matches one of them, and otherwise how it differs from the last.
fn unlike_all<'a>(visit: &Visit, live: &[OtherPage<'a>]) -> Option<Mismatch<'a>> {
    let best = live.iter().map(|other| other.page.grade).max()?;

    let mut last_mismatch = None;
    for &other in live.iter().filter(|other| other.page.grade == best) {
        // At the first page that matches, `?` returns `None`.
        last_mismatch = Some(mismatch(visit, other)?);
    }
    last_mismatch
}

fn mismatch<'a>(visit: &Visit, other: OtherPage<'a>) -> Option<Mismatch<'a>> {
    Some(Mismatch { server: other.server, loss: visit.own.mismatch(other.page, &visit.app)? })
}

fn failure(visit: &Visit, Mismatch { server, loss }: Mismatch<'_>) -> DoctorFinding {
    let way_out = if loss.may_be_intended { " If that is intended, add --any-page." } else { "" };
    let advice = format!("Visitors would not get the site of {server} here, so repair it.{way_out}");
    DoctorFinding::new(DoctorVerdict::Fail, Test::Newcomer, &visit.app, &loss.text, &advice)
}

/// A comparison proves nothing if all live servers give an error, so the operator gets a note then.
fn note_if_all_fail(visit: &Visit, live: &[OtherPage<'_>]) -> Option<DoctorFinding> {
    if live.iter().any(|other| other.page.grade != Grade::Error) {
        return None;
    }
    let OtherPage { server, page } = live.first()?;
    let text = format!(
        "it is unknown whether this server shows the same site as {server}, which gives: {}",
        page.text
    );
    let advice = "Compare the two yourself before you go live.";
    Some(DoctorFinding::new(DoctorVerdict::Note, Test::Newcomer, &visit.app, &text, advice))
}
