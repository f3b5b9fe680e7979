//! Remembers the home page that the other servers show, and finds out whether this server has missed a change of it.
//!
//! Pages are compared as for a new server's admission, so only a page with another title and other words counts as changed.
//! `agent/home_pages.rs` decides when.

use core::convert::identity;
use core::net::IpAddr;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::control::children::pages::{PageFinding, PageQuestion};
use crate::driver::disk::files;
use crate::encoding::versioned;
use crate::tools::host::file::{Access, Replacement};
use crate::tools::visit::{Outline, Website};

const FORMAT: u64 = 1;
/// How often both pages are loaded before this server counts as old. A page that varies by itself rarely passes that.
const LOADS: usize = 5;

/// The file beside the state file. Losing it only means that the next absence holds no server out.
#[derive(Default, Serialize, Deserialize)]
struct PageFile {
    apps: BTreeMap<String, Remembered>,
}

/// The pages that the other servers have shown.
#[derive(Default, Serialize, Deserialize)]
struct Remembered {
    last: Option<Outline>,
    /// The one before `last`. A server that shows it may be the one that has missed a change.
    earlier: Option<Outline>,
}

/// Answers the daemon's questions in `input`. `path` is the configuration file.
pub fn run(path: &Path, input: &str) -> Result<String, String> {
    let config = files::load(path).map_err(|error| error.text(""))?;
    let path = PathBuf::from(format!("{}.pages", config.state));
    let before = fs::read(&path).unwrap_or_default();
    let mut file: PageFile = versioned::read(&before, FORMAT, identity).unwrap_or_default();
    file.apps.retain(|name, _| config.agent.apps.iter().any(|app| *app.check.name == **name));

    let (mut output, mut silent) = (String::new(), Vec::new());
    for question in input.lines().filter_map(PageQuestion::read) {
        let app = config.agent.apps.iter().find(|app| *app.check.name == *question.app);
        let Some(site) = app.and_then(|app| Website::of(&config, app)) else { continue };

        // A server that has not answered is not asked for the other sites.
        let mut load = |server: Option<IpAddr>| match server {
            None => site.outline().ok()?,
            Some(addr) if silent.contains(&addr) => None,
            Some(addr) => site.at(addr).outline().inspect_err(|_| silent.push(addr)).ok()?,
        };
        let remembered = file.apps.entry(question.app.into()).or_default();
        if let Some(finding) = remembered.compare(&question, &mut load) {
            output += &finding.line(question.app);
        }
    }

    // A full disk must not hide the findings.
    let text = versioned::text(&file, FORMAT);
    if text.as_bytes() != before {
        let _ = Replacement::of(&path, Access::Private).write(text.as_bytes());
    }
    Ok(output)
}

/// Loads the home page of the server at an address, or else this server's.
type Load<'a> = dyn FnMut(Option<IpAddr>) -> Option<Outline> + 'a;

impl Remembered {
    /// Returns `None` if a page that is needed does not load.
    fn compare(&mut self, question: &PageQuestion<'_>, load: &mut Load<'_>) -> Option<PageFinding> {
        let mut changed = Vec::new();
        for &addr in &question.live {
            let Some(page) = load(Some(addr)) else { continue };
            // As long as one live server has the last page, visitors get that too.
            if !question.was_away || self.last.as_ref().is_none_or(|last| !page.is_unlike(last)) {
                self.remember(page);
                return Some(PageFinding::Current);
            }
            changed.push((addr, page));
        }

        let (addr, page) = changed.into_iter().next()?;
        if self.is_left_behind(addr, &page, load)? {
            return Some(PageFinding::Former);
        }
        self.remember(page);
        Some(PageFinding::Current)
    }

    /// Whether this server steadily shows the last page, and the one at `addr` the `new` one.
    fn is_left_behind(&self, addr: IpAddr, new: &Outline, load: &mut Load<'_>) -> Option<bool> {
        let last = self.last.as_ref()?;
        if self.earlier.as_ref().is_some_and(|earlier| !new.is_unlike(earlier)) {
            return Some(false);
        }
        for _ in 0..LOADS {
            let (own, theirs) = (load(None)?, load(Some(addr))?);
            if own.is_unlike(last) || theirs.is_unlike(new) || !own.is_unlike(&theirs) {
                return Some(false);
            }
        }
        Some(true)
    }

    fn remember(&mut self, page: Outline) {
        if let Some(last) = self.last.take().filter(|last| last.is_unlike(&page)) {
            self.earlier = Some(last);
        }
        self.last = Some(page);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Pages = &'static [&'static str];

    const SUMMER: &str = "<title>Summer sale</title>Every sandal for ten euros";
    const WINTER: &str = "<title>Winter boots</title>Our warm collection has arrived";
    const SPRING: &str = "<title>Spring</title>Light shoes in fresh colours";

    /// The others have shown the pages in `history`. After an absence, each server shows its pages by turns.
    fn compare(history: &[&str], own: &[&str], others: &[&[&str]]) -> Option<PageFinding> {
        let mut remembered = Remembered::default();
        history.iter().for_each(|html| remembered.remember(Outline::of(html)));

        let live = Vec::from_iter((0..others.len()).map(|index| IpAddr::from([192, 0, 2, index as u8])));
        let mut pages = Vec::from_iter(others.iter().chain([&own]).map(|pages| pages.iter().cycle()));
        let question = PageQuestion { app: "web", was_away: true, live: live.clone() };
        remembered.compare(&question, &mut |server| {
            let index = live.iter().position(|addr| Some(*addr) == server).unwrap_or(live.len());
            pages[index].next().map(|html| Outline::of(html))
        })
    }

    #[test]
    fn a_server_with_the_former_page_is_old() {
        assert_eq!(compare(&[SUMMER], &[SUMMER], &[&[WINTER]]), Some(PageFinding::Former));
        assert_eq!(compare(&[SPRING, SUMMER], &[SUMMER], &[&[], &[WINTER]]), Some(PageFinding::Former));
    }

    #[test]
    fn no_other_server_is_old() {
        let cases: [(&str, Pages, Pages, &[Pages]); 8] = [
            ("nothing has changed", &[SUMMER], &[SUMMER], &[&[SUMMER]]),
            ("it was updated first", &[SUMMER], &[WINTER], &[&[SUMMER]]),
            ("it was updated too", &[SUMMER], &[WINTER], &[&[WINTER]]),
            ("only one other was updated", &[SUMMER], &[SUMMER], &[&[WINTER], &[SUMMER]]),
            ("the other is the old one", &[SUMMER, WINTER], &[WINTER], &[&[SUMMER]]),
            ("nothing is remembered", &[], &[SUMMER], &[&[WINTER]]),
            ("both pages vary", &[SUMMER], &[SUMMER, SUMMER, WINTER], &[&[WINTER, WINTER, SUMMER]]),
            ("the other's page varies", &[SUMMER], &[SUMMER], &[&[WINTER, SPRING]]),
        ];
        for (what, history, own, others) in cases {
            assert_eq!(compare(history, own, others), Some(PageFinding::Current), "{what}");
        }
    }

    #[test]
    fn a_page_that_does_not_load_gives_no_finding() {
        assert_eq!(compare(&[SUMMER], &[SUMMER], &[&[]]), None);
        assert_eq!(compare(&[SUMMER], &[], &[&[WINTER]]), None);
    }
}
