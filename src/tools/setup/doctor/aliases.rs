//! Reports the CNAMEs that change what a handler writes, or that make it fail. The handler itself cannot see a CNAME in
//! somebody else's zone.

use super::report::DoctorReport;
use crate::config::Config;
use crate::delivery;
use crate::tools::lookup::{self, DnsClient};

/// Prints notes about the CNAMEs among the handler's names. Call it after the line about the handler's dry run.
/// `has_failed` says whether that run has failed.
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
    // With this setting, if `www.example.com` is a CNAME of `example.com`, the handler writes the records of
    // `example.com` instead. That *bare* name then need not be listed in `DNS_NAME`.
    let follows_www = lookup::variable(handler, "DNS_FOLLOW_WWW") == "1";

    for managed in &names {
        let name = &managed.name;
        let bare = name.strip_prefix("www.");
        let may_follow = follows_www && bare.is_some_and(|bare| !is_listed(bare));
        if !has_failed && !may_follow {
            continue;
        }
        let Some(target) = client.alias_of(managed) else { continue };

        let points_to_bare = bare == Some(&target);
        // A CNAME to the bare name does no harm if the handler updates that name too.
        let is_harmless = points_to_bare && is_listed(&target);
        if may_follow && points_to_bare {
            report.note(&format!(
                "{name} is a CNAME of {target}, so the handler writes {target} in its place (DNS_FOLLOW_WWW). To \
                 leave {target} alone, replace the CNAME with an A record."
            ));
        } else if has_failed && !is_harmless {
            report.note(&format!(
                "{name} is a CNAME of {target}. If that name is yours, put it into the handler's DNS_NAME in place of \
                 {name}, and leave the check as it is. If your certificate lacks it, list it in the app's \
                 \"untested_names\". Otherwise delete the CNAME."
            ));
        }
    }
}
