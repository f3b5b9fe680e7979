//! Tests whether visitors can download the private files of a `deploy --publish` release.
//!
//! A *private file* is one that deploy has listed as not for visitors, such as `.env`. Each is requested under every URL that
//! may lead to it. It counts as served if an answer begins with the file's content.

use core::time::Duration;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::Instant;

use super::browser::Caches;
use super::release::PublishedFolder;
use super::site::Website;
use crate::config::Config;
use crate::text::visible;
use crate::tools::host::page::Page;
use crate::tools::web::WebServers;

/// The URL prefixes under which files are commonly served: the root, and that of Django and Flask.
const PREFIXES: [&str; 2] = ["", "/static"];
/// How much of a private file is compared.
const SAMPLE_MAX: u64 = 64 << 10;
/// No request for a private file begins after this time. During a turn, the daemon must hear from this process regularly,
/// or it takes the process for dead.
const PRIVATE_TIME: Duration = Duration::from_secs(10);
/// The most requests for private files at the public address. CrowdSec's scenario `http-sensitive-files` bans an address
/// at the fifth such path.
const PUBLIC_REQUESTS_MAX: usize = 4;

/// Whether visitors can download a private file. The worst comes last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Exposure {
    /// No URL has given the file's content.
    Hidden,
    /// A request has got no clear answer, or was not made for lack of time or because of [`PUBLIC_REQUESTS_MAX`].
    Untested,
    /// A URL has given the file's content.
    Served,
}

impl PublishedFolder {
    /// Requests each private file of the current release from the sites that are served from this folder. It fails if
    /// one can be downloaded. Otherwise it returns a warning about the files that could not be tested, or an empty
    /// text.
    pub fn test_private_files(&self, config: &Config) -> Result<String, String> {
        // Deploy has listed the private files in `.picored/RELEASE/private`, with a NUL between their paths.
        let record = self.0.join(".picored").join(self.current().unwrap_or_default());
        let list = fs::read(record.join("private")).unwrap_or_default();
        let apps = config.agent.apps.iter().filter(|app| self.has(&app.check));
        let mut searches = Vec::new();
        if !list.is_empty() {
            searches.extend(apps.filter_map(|app| Website::of(config, app)).map(Search::new));
        }

        // The web server's aliases are further URL prefixes under which it serves folders.
        let mut prefixes = WebServers::find(None).aliases();
        prefixes.extend(PREFIXES.map(String::from));
        let until = Instant::now() + PRIVATE_TIME;

        let (mut served, mut untested) = (Vec::new(), Vec::new());
        for path in list.split(|&byte| byte == 0) {
            let Some(content) = sample(&self.0.join("current").join(OsStr::from_bytes(path))) else {
                continue;
            };
            let name = visible(&String::from_utf8_lossy(path)).into_owned();
            let urls = urls_of(path, &prefixes);
            // The worst result of all sites counts. It is `None` if no site could be asked.
            match searches.iter_mut().map(|search| search.exposure(&urls, &content, until)).max() {
                Some(Exposure::Hidden) => {}
                Some(Exposure::Served) => served.push(name),
                Some(Exposure::Untested) | None => untested.push(name),
            }
        }

        result_text(&served, &untested)
    }
}

/// An error if any file is served. Otherwise a warning about those that are untested, which is empty if there are none.
fn result_text(served: &[String], untested: &[String]) -> Result<String, String> {
    if !served.is_empty() {
        return Err(format!(
            "visitors could download private files: {}. Let the web server deny them, or leave them out. See \
             \"Private files\" in releases.md",
            served.join(", ")
        ));
    }
    if untested.is_empty() {
        return Ok(String::new());
    }
    Ok(format!(
        "WARNING: not tested whether visitors can download these private files: {}\n",
        untested.join(", ")
    ))
}

/// The beginning of a file. It is `None` for a folder, and for a blank file, which gives nothing away.
fn sample(path: &Path) -> Option<Vec<u8>> {
    let mut content = Vec::new();
    File::open(path).ok()?.take(SAMPLE_MAX).read_to_end(&mut content).ok()?;
    Some(content).filter(|content| !content.trim_ascii().is_empty())
}

/// The URLs that may lead to a file. The web server may serve any folder above it, under any of the `prefixes`. So
/// `public/.env` gives `/.env`, `/static/.env`, `/public/.env` and `/static/public/.env`.
fn urls_of(path: &[u8], prefixes: &BTreeSet<String>) -> Vec<String> {
    let (mut urls, mut end) = (Vec::new(), String::new());
    for name in path.rsplit(|&byte| byte == b'/') {
        end = format!("/{}{end}", in_url(name));
        urls.extend(prefixes.iter().map(|prefix| format!("{prefix}{end}")));
    }
    urls
}

/// A file name with percent-encoding.
fn in_url(name: &[u8]) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    name.iter()
        .map(|&byte| if is_plain(byte) { char::from(byte).into() } else { format!("%{byte:02X}") })
        .collect()
}

/// Asks one site for private files.
///
/// Such requests look like those of a scanner, and a blocker such as CrowdSec could ban their sender. So they go to the
/// loopback address where possible, which no blocker bans.
struct Search<'a> {
    /// The site at the address that visitors use.
    public: Website<'a>,
    /// The same site at the loopback address, if the web server has it there.
    loopback: Option<Website<'a>>,
    /// The number of requests that were sent to `public` so far.
    public_requests: usize,
}

impl<'a> Search<'a> {
    fn new(public: Website<'a>) -> Self {
        Self { loopback: public.at_loopback(), public, public_requests: 0 }
    }

    /// Tries the `urls` of one file, which begins with `content`, and returns the worst result. No request begins after
    /// `until`.
    fn exposure(&mut self, urls: &[String], content: &[u8], until: Instant) -> Exposure {
        let mut exposure = Exposure::Hidden;
        for url in urls {
            if Instant::now() > until {
                return Exposure::Untested;
            }
            exposure = exposure.max(self.exposure_at(url, content));
            if exposure == Exposure::Served {
                break;
            }
        }
        exposure
    }

    /// Requests one URL, at the loopback address if possible. The web server may serve a file only to local clients. So
    /// a file that is served there is requested again at the public address, while the limit for such requests allows.
    fn exposure_at(&mut self, url: &str, content: &[u8]) -> Exposure {
        let at_loopback = self.loopback.as_ref().map(|site| ask(site, url, content));
        if matches!(at_loopback, None | Some(Exposure::Served)) && self.public_requests < PUBLIC_REQUESTS_MAX
        {
            self.public_requests += 1;
            return ask(&self.public, url, content);
        }
        at_loopback.unwrap_or(Exposure::Untested)
    }
}

/// Requests one URL, and compares the answer with the file's `content`. A rate limit or a gateway's error proves
/// nothing.
fn ask(site: &Website<'_>, url: &str, content: &[u8]) -> Exposure {
    match site.browser(Caches::Bypass).open(url) {
        Ok(page) if page.body.starts_with(content) => Exposure::Served,
        Ok(Page { status: 429 | 502..=504, .. }) | Err(_) => Exposure::Untested,
        Ok(_) => Exposure::Hidden,
    }
}
