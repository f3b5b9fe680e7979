//! `init --each`: groups the names into separate sites, and writes the setting `sites` for them.
//!
//! Names form one site if they have the same *bare* name, which is the name without `www.` or `*.`. For example,
//! `a.com www.a.com b.org` gives `"a-com": "a.com www.a.com"` and `"b-org": "b.org"`. All sites share one app in the file, so
//! their health checks may differ only in the host name.

use super::earlier::SiteNames;
use super::settings::app_settings;
use super::site::{SiteUrl, page_to_check};
use super::{InitOptions, quote};
use crate::text::cut;

/// The longest key in `sites` that is made from a domain. It leaves room for the `dns-` in the name of the site's
/// handler, and for a number.
const KEY_LENGTH_MAX: usize = 56;

/// The result of [`group`].
pub struct SeparateSites {
    /// The JSON text of the setting `sites`.
    pub setting: String,
    /// The page to check on every site. Its name is the placeholder `{host}`.
    pub page: SiteUrl,
}

/// Groups the names. `earlier` has the site of each name in the file that is being replaced.
pub fn group(all: &[SiteUrl], earlier: &SiteNames) -> Result<SeparateSites, String> {
    let mut rest = all.to_vec();
    let mut lines = String::new();
    let mut common_page: Option<SiteUrl> = None;

    // Each round takes the first remaining name, with all others that have the same bare name.
    while let Some(SiteUrl { bare, .. }) = rest.first().cloned() {
        let site: Vec<SiteUrl> = rest.iter().filter(|url| url.bare == bare).cloned().collect();
        rest.retain(|url| url.bare != bare);

        let checked = page_to_check(&site)?;
        let page = SiteUrl { name: "{host}".into(), ..checked.clone() };
        match &common_page {
            None => common_page = Some(page),
            Some(common) if have_same_check(common, &page) => {}
            Some(_) => {
                return Err(format!(
                    "{}: with --each, give all sites the same scheme, port and path",
                    checked.name
                ));
            }
        }

        // The number of remaining names differs in each round, so it can make a key unique.
        let key = choose_key(&site, earlier, &lines, rest.len());
        lines += &format!(",\n    {}: \"{}\"", quote(&key), names_of(&site, checked));
    }
    let page = common_page.ok_or("--each needs the names of the sites")?;
    Ok(SeparateSites { setting: format!("\n  \"sites\": {{{}\n  }},", lines.trim_start_matches(',')), page })
}

/// Whether both URLs would give the same settings for the app.
fn have_same_check(one: &SiteUrl, other: &SiteUrl) -> bool {
    let options = InitOptions::default();
    app_settings(one, &options) == app_settings(other, &options)
}

/// The site's names with spaces between them. The `checked` one comes first.
fn names_of(site: &[SiteUrl], checked: &SiteUrl) -> String {
    let mut names = checked.name.clone();
    for SiteUrl { name, .. } in site {
        if names.split(' ').all(|known| known != name) {
            names += &format!(" {name}");
        }
    }
    names
}

/// The site's key in `sites`, such as `a-com`. It must not occur in the `lines` written so far.
///
/// The uptime history is kept under that key, so the key from the earlier file is preferred. A new one is made from the
/// domain. If that is taken, `unique_number` is appended.
fn choose_key(site: &[SiteUrl], earlier: &SiteNames, lines: &str, unique_number: usize) -> String {
    if let Some(key) = site.iter().find_map(|url| earlier.get(&url.name))
        && !lines.contains(&quote(key))
    {
        return key.clone();
    }

    let key = cut(&site[0].bare, KEY_LENGTH_MAX).replace('.', "-");
    let is_taken = lines.contains(&quote(&key)) || earlier.values().any(|known| *known == key);
    if is_taken { format!("{key}_{unique_number}") } else { key }
}
