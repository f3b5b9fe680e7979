//! Reports the CNAMEs that change what a handler writes, or that make it fail. The handler itself cannot see a CNAME in
//! somebody else's zone.

use super::report::DoctorReport;
use crate::config::Config;
use crate::delivery;
use crate::tools::lookup::{self, DnsClient};

/// Prints notes about the CNAMEs among the handler's names. Call it after the line about the handler's dry run.
pub fn explain(
    report: &DoctorReport,
    client: &mut DnsClient,
    config: &Config,
    handler: &delivery::Config,
    has_failed: bool,
) {
    let mut names = lookup::managed(config);
    names.retain(|name| name.handler.name == handler.name);
    let is_listed = |other: &str| names.iter().any(|known| known.name == other);
    let follows_www = lookup::variable(handler, "DNS_FOLLOW_WWW") == "1";

    for managed in &names {
        let name = &managed.name;
        let bare = name.strip_prefix("www.");
        let may_follow = follows_www && bare.is_some_and(|bare| !is_listed(bare));
        if !has_failed && !may_follow {
            continue;
        }
        let Some(target) = client.alias_of(managed) else { continue };

        if may_follow && bare == Some(&target) {
            report.note(&format!(
                "{name} is a CNAME of {target}, so the handler writes {target} in its place (DNS_FOLLOW_WWW). To \
                 leave {target} alone, replace the CNAME with an A record."
            ));
        } else if has_failed && !(bare == Some(&target) && is_listed(&target)) {
            report.note(&format!(
                "{name} is a CNAME of {target}. If that name is yours, put it into the handler's DNS_NAME in place of \
                 {name}, and leave the check as it is. If your certificate lacks it, list it in the app's \
                 \"untested_names\". Otherwise delete the CNAME."
            ));
        }
    }
}
