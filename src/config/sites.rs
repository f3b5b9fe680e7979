//! The `sites` object, which maps a short name to DNS names. It saves writing the same app and handler for each site.
//!
//! An app or handler with `{site}` in its name is a *template*. Before the file is read, it is replaced with one copy for
//! each site. In the copy, `{site}` becomes the short name, `{names}` all DNS names, and `{host}` the first of them. The
//! copies keep the template's position in the file, so that errors point there. `room` is the number of bytes that all
//! further copies may take, so that a small file cannot expand without limit.
//!
//! `report` collects errors. A *spot* is a value with its place in the file.

use std::{borrow::Cow, collections::BTreeSet};

use super::file::{Entry, Kind, Spot, Value};
use super::report::{Report, quoted};
use super::schema::node;
use super::schema::top::{self, Top};
use super::{address, section::Section};

/// An entry of `sites`.
struct SiteEntry {
    name: String,
    /// The site's DNS names, with spaces between them.
    dns_names: String,
}

/// Replaces each app and handler that has `{site}` in its name with a copy for each site.
pub fn expand(report: &mut Report, file: &mut Value<'_>) {
    let Some(sites) = read(report, file) else { return };
    let Kind::Object(parts) = &mut file.kind else { return };
    let mut has_template = false;
    let mut room = crate::limits::CONFIG_FILE_MAX;
    for part in parts {
        if part.key != top::APPS.name() && part.key != top::HANDLERS.name() {
            continue;
        }
        let Kind::Object(entries) = &mut part.value.kind else { continue };
        for entry in core::mem::take(entries) {
            if !entry.key.contains("{site}") {
                entries.push(entry);
                continue;
            }

            has_template = true;
            for site in &sites {
                let Some(copy) = site.copy_of(&entry, &mut room) else {
                    return report.refuse(entry.at, &part.key, "are too long to repeat for each site".into());
                };
                entries.push(copy);
            }
        }
    }

    if !has_template {
        drop_from_nodes(file, &sites);
    }
}

impl SiteEntry {
    /// Returns this site's copy of an app or a handler, or `None` if it needs more than `room` bytes.
    fn copy_of<'v>(&self, template: &Entry<'v>, room: &mut usize) -> Option<Entry<'v>> {
        let mut copy = template.clone();
        self.fill(&mut copy.key, room)?;
        visit(&mut copy.value, &mut |text| self.fill(text, room))?;
        Some(copy)
    }

    /// Replaces the placeholders in `text`, and takes a generous estimate of its new size off `room`. Returns `None` if
    /// there is not enough left.
    fn fill(&self, text: &mut Cow<'_, str>, room: &mut usize) -> Option<()> {
        let Self { name, dns_names } = self;
        let growth = text.matches('{').count() * (name.len() + dns_names.len());
        // Each `{` may begin a placeholder. The 16 bytes are a flat charge for each key or value, however short.
        *room = room.checked_sub(16 + text.len() + growth)?;

        let host = dns_names.split(' ').next().unwrap_or_default().trim_end_matches('.');
        *text = text.replace("{site}", name).replace("{host}", host).replace("{names}", dns_names).into();
        Some(())
    }
}

/// Removes the names of sites that have no app yet from each node's `apps` list.
///
/// A file for `scripts/deploy` may have `sites` and no templates. Deploy then adds an app for each site to the file
/// that it writes for the servers. A node's `apps` may already name those apps, which must not be reported as unknown.
fn drop_from_nodes(file: &mut Value<'_>, sites: &[SiteEntry]) {
    let mut unused = Vec::from_iter(sites.iter().map(|site| &site.name));
    for app in member(file, top::APPS.name()).map(entries).unwrap_or_default() {
        unused.retain(|site| **site != app.key);
    }
    let is_unused =
        |name: &Value<'_>| matches!(&name.kind, Kind::Text(name) if unused.iter().any(|site| *site == name));

    for server in member(file, top::NODES.name()).map(entries).unwrap_or_default() {
        if let Some(Value { kind: Kind::List(names), .. }) = member(&mut server.value, node::APPS.name()) {
            names.retain(|name| !is_unused(name));
        }
    }
}

/// The members of an object. Any other value has none.
fn entries<'a, 'v>(object: &'a mut Value<'v>) -> &'a mut [Entry<'v>] {
    if let Kind::Object(entries) = &mut object.kind { entries } else { &mut [] }
}

/// The value at `key` in an object.
fn member<'a, 'v>(object: &'a mut Value<'v>, key: &str) -> Option<&'a mut Value<'v>> {
    entries(object).iter_mut().find(|entry| entry.key == key).map(|entry| &mut entry.value)
}

/// Calls `fill` for each key and each string within `value`, and stops as soon as it returns `None`.
fn visit(value: &mut Value<'_>, fill: &mut dyn FnMut(&mut Cow<'_, str>) -> Option<()>) -> Option<()> {
    match &mut value.kind {
        Kind::Text(text) => return fill(text),
        Kind::List(all) => all.iter_mut().try_for_each(|item| visit(item, fill))?,
        Kind::Object(all) => {
            for entry in all {
                fill(&mut entry.key)?;
                visit(&mut entry.value, fill)?;
            }
        }
        _ => {}
    }
    // Any value other than a string is passed as an empty string, so that it uses up some `room` too.
    fill(&mut "".into())
}

/// Reads the entries of `sites`, and reports the invalid ones. Returns `None` if the file lacks the key.
fn read(report: &mut Report, file: &Value<'_>) -> Option<Vec<SiteEntry>> {
    // This report is discarded, because the top level is opened again later, and its mistakes are reported then.
    let root = Section::<Top>::open(&mut Report::default(), &Spot { path: String::new(), value: file });
    let (mut sites, mut seen) = (Vec::new(), BTreeSet::new());
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b" .-_*".contains(&byte);
    for (name, at, spot) in root.field(&top::SITES).members(report) {
        let Some(names) = spot.text(report, top::SITES.of.element().length_max()) else { continue };
        if address::plain_name(name).is_err() {
            report.problem(at, &spot.path, "names of sites are letters, digits, - and _ only, at most 64");
        } else if names.starts_with(' ') || !names.bytes().all(is_allowed) {
            report.wrong_type(&spot, "DNS names in ASCII with spaces between them");
        } else if let Some(host) = first_repeated(names, &mut seen) {
            report.at(&spot, format!("{} appears twice in \"sites\"; remove one", quoted(host)));
        } else {
            sites.push(SiteEntry { name: name.into(), dns_names: names.into() });
        }
    }
    if root.is_set(&top::SITES) { Some(sites) } else { None }
}

/// Adds a site's DNS names to `seen`, up to the first one that is already there. Returns that one.
fn first_repeated<'a>(dns_names: &'a str, seen: &mut BTreeSet<String>) -> Option<&'a str> {
    for name in dns_names.split_ascii_whitespace() {
        let is_new = seen.insert(name.trim_end_matches('.').to_ascii_lowercase());
        if !is_new {
            return Some(name);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use crate::config::Config;

    const FILE: &str = r#"{ "insecure": true, "sites": { SITES },
        "apps": { "{site}": { "checks": [{ "https": "https://{host}/" }], "rise": 1 } },
        "handlers": { "dns-{site}": { "run": ["/dns", "{names}"], "apps": ["{site}"] },
            "mail": { "run": ["/mail", "{host}"], "mode": "event" } } }"#;

    fn file(count: usize) -> String {
        let name =
            |n: usize| format!("{}{}", char::from(b'a' + (n / 26) as u8), char::from(b'a' + (n % 26) as u8));
        let sites = (0..count).map(name).map(|it| format!(r#""{it}": "{it}.test www.{it}.test""#));
        FILE.replace("SITES", &sites.collect::<Vec<_>>().join(", "))
    }

    fn parse(text: &str) -> Result<Config, Vec<String>> {
        let parsed = Config::parse(text, "fra1", Ok(()), &mut |_| Err("no file".into()));
        parsed.map_err(|all| all.iter().map(|it| format!("{} {}: {}", it.line, it.path, it.text)).collect())
    }

    #[test]
    fn only_what_has_the_site_in_its_name_is_repeated() {
        let agent = parse(&file(2)).unwrap().agent;
        let runs = agent.handlers.iter().map(|it| format!("{} {:?} {}", it.name, it.apps, it.run[1]));
        assert_eq!(
            runs.collect::<Vec<_>>(),
            [
                r#"dns-aa ["aa"] aa.test www.aa.test"#,
                r#"dns-ab ["ab"] ab.test www.ab.test"#,
                r#"mail ["aa", "ab"] {host}"#
            ]
        );
        assert!(agent.apps[1].check.checks[0].target.to_string().contains("//ab.test"));
        assert!(parse(&file(0)).unwrap().agent.apps.is_empty());
    }

    #[test]
    fn a_node_may_list_a_site_that_only_deploy_makes_an_app_of() {
        let file = r#"{ "insecure": true, "sites": { "shop": "shop.test" },
            "nodes": { "fra1": { "publish": ["192.0.2.1"], "apps": ["shop"] } },
            "apps": { "web": { "checks": [{ "tcp": "127.0.0.1:80" }] } } }"#;
        assert_eq!(parse(file).err(), None);

        for (right, wrong) in [(r#"["shop"]"#, r#"["shap"]"#), ("web", "web-{site}")] {
            let problems = parse(&file.replace(right, wrong)).err().expect(wrong);
            assert!(problems[0].contains("there is no app"), "{problems:?}");
        }
    }

    #[test]
    fn one_mistake_is_one_problem_at_its_line() {
        for (right, wrong, said) in [
            ("rise", "rize", r#"2 apps.aa.rize: unknown key; did you mean "rise"? (and likewise in 63 more"#),
            (r#"["{site}"]"#, r#"["web-{site}"]"#, "3 handlers.dns-aa.apps[0]: there is no app"),
            ("www.ab.test", "AA.test.", r#"1 sites.ab: "AA.test." appears twice"#),
            ("ab.test ", "ab.test, ", "1 sites.ab: must be DNS names"),
            (r#""ab""#, r#""a.b""#, "1 sites.a.b: names of sites are"),
            (r#""ab""#, r#""z": "z.test", "ab""#, "1 sites: there are 65 sites; at most 64"),
            (r#""{site}":"#, r#""db": { "checks": [] }, "{site}":"#, "2 apps: there are 65 apps; at most 64"),
            ("{names}", &"{names}".repeat(9_999), "3 handlers: are too long"),
        ] {
            let problems = parse(&file(64).replace(right, wrong)).err().expect(said);
            assert!(problems.len() == 1 && problems[0].starts_with(said), "{problems:?}");
        }
    }
}
