//! What requests show about a folder of `deploy --publish`. scripts/lib/deployment/README.md has its layout.

use core::time::Duration;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::site::{Caches, Site, TIMEOUT, health_pages, past_caches};
use crate::check;
use crate::check::attempt::Target;
use crate::config::Config;
use crate::text::visible;
use crate::tools::host::page::Page;
use crate::tools::web::servers::WebServers;

pub const STALE_ADVICE: &str =
    "Let the release restart the application, or keep PHP's opcache from holding old files; see releases.md";
const VERSION_FILE: &str = "current/.version";
/// The root, and where Django and Flask serve their folder of files.
const PREFIXES: [&str; 2] = ["", "/static"];
const ID_LENGTH: usize = 12;
/// How much of a private file is compared.
const SAMPLE_MAX: u64 = 64 << 10;
/// No request for a private file begins after this time, so that a turn's lease does not lapse.
const PRIVATE_TIME: Duration = Duration::from_secs(10);
/// CrowdSec's scenario `http-sensitive-files` bans an address at the fifth such path.
const PUBLIC_REQUESTS_MAX: usize = 4;

/// The one with `current` and `releases` in it.
#[derive(PartialEq)]
pub struct Folder(pub PathBuf);

/// Which release the health pages name.
#[derive(PartialEq)]
pub enum Running {
    Current,
    Other(String),
    Unknown,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Exposure {
    Hidden,
    Untested,
    Served,
}

impl Folder {
    pub fn of(app: &check::Config) -> Option<Self> {
        let Some(Target::Exec(reader)) = &app.version else { return None };
        Some(Self(reader.argv.last()?.strip_suffix(VERSION_FILE)?.into()))
    }

    pub fn has(&self, app: &check::Config) -> bool {
        Self::of(app).as_ref() == Some(self)
    }

    pub fn current(&self) -> Option<String> {
        let text = fs::read_to_string(self.0.join(VERSION_FILE)).ok()?;
        Some(text.trim().to_owned()).filter(|id| is_id(id))
    }

    pub fn running(&self, app: &check::Config) -> Running {
        let current = self.current();
        let mut running = Running::Unknown;

        for request in health_pages(app) {
            let fresh =
                Page::fetch_whole(&past_caches(request), TIMEOUT / 2).ok().filter(|page| page.status < 300);
            let Some(page) = fresh.or_else(|| Page::fetch_whole(request, TIMEOUT / 2).ok()) else { continue };

            let text = String::from_utf8_lossy(&page.body);
            for id in text.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| is_id(word)) {
                if Some(id) == current.as_deref() {
                    return Running::Current;
                }
                if self.0.join("releases").join(id).exists() {
                    running = Running::Other(id.into());
                }
            }
        }
        running
    }

    /// Asks for each private file of the current release. Returns a warning if some could not be tested.
    pub fn test_private_files(&self, config: &Config) -> Result<String, String> {
        let record = self.0.join(".picored").join(self.current().unwrap_or_default());
        let list = fs::read(record.join("private")).unwrap_or_default();
        let apps = config.agent.apps.iter().filter(|app| self.has(&app.check));
        let sites = apps.filter(|_| !list.is_empty()).filter_map(|app| Site::of(config, app));
        let mut searches = Vec::from_iter(sites.map(Search::new));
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
            match searches.iter_mut().map(|search| search.exposure(&urls, &content, until)).max() {
                Some(Exposure::Hidden) => {}
                Some(Exposure::Served) => served.push(name),
                Some(Exposure::Untested) | None => untested.push(name),
            }
        }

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
}

fn is_id(word: &str) -> bool {
    word.len() == ID_LENGTH && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// `None` for a folder, and for a file with nothing to give away.
fn sample(path: &Path) -> Option<Vec<u8>> {
    let mut content = Vec::new();
    File::open(path).ok()?.take(SAMPLE_MAX).read_to_end(&mut content).ok()?;
    Some(content).filter(|content| !content.trim_ascii().is_empty())
}

/// The web server may serve any folder above the file, such as `public`, under any of the `prefixes`.
fn urls_of(path: &[u8], prefixes: &BTreeSet<String>) -> Vec<String> {
    let (mut urls, mut end) = (Vec::new(), String::new());
    for name in path.rsplit(|&byte| byte == b'/') {
        end = format!("/{}{end}", in_url(name));
        urls.extend(prefixes.iter().map(|prefix| format!("{prefix}{end}")));
    }
    urls
}

/// Asks one site for private files. That is what a scanner does, so it uses the loopback address, which no blocker bans.
struct Search<'a> {
    public: Site<'a>,
    loopback: Option<Site<'a>>,
    public_requests: usize,
}

impl<'a> Search<'a> {
    fn new(public: Site<'a>) -> Self {
        Self { loopback: public.at_loopback(), public, public_requests: 0 }
    }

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

    /// A rule may allow only the loopback address, so a file that is served there is asked for again.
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

fn ask(site: &Site<'_>, url: &str, content: &[u8]) -> Exposure {
    match site.browser(Caches::Bypass).open(url) {
        Ok(page) if page.body.starts_with(content) => Exposure::Served,
        Ok(Page { status: 429 | 502..=504, .. }) | Err(_) => Exposure::Untested,
        Ok(_) => Exposure::Hidden,
    }
}

fn in_url(name: &[u8]) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    name.iter()
        .map(|&byte| if is_plain(byte) { char::from(byte).into() } else { format!("%{byte:02X}") })
        .collect()
}
