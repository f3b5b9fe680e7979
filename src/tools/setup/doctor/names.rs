//! Tries each of a site's DNS names at this server's web server.
//!
//! A name need not be meant for this web server, or for a website at all, so a fault is often only a note. It is a
//! failure in these cases:
//!
//! - For a staged file, if the set-up would make things worse: the name works better on another server, and DNS does
//!   not send its visitors here yet.
//! - For the installed file, if the name works better on another server, or if the certificate is at fault.

use core::net::IpAddr;

use super::name_visit::{NameFault, visit};
use super::report::{DoctorReport, FAILURES_MAX, Test};
use crate::check::attempt::HttpTarget;
use crate::check::{self, names, redirect};
use crate::config::Config;
use crate::tools::lookup::{self, DnsClient, Managed, NameAnswer};

/// How many other servers a fault is compared with.
const OTHERS_MAX: usize = 3;

/// Tests the DNS names of the apps in `passed`, whose checks pass. For any other app, each name would only repeat the
/// check's fault.
pub fn all(report: &mut DoctorReport, config: &Config, passed: &[&check::Config], is_staged: bool) {
    let mut tester = NameTester { config, is_staged, client: DnsClient::default(), unanswering: Vec::new() };
    for app in passed {
        // `request` is that of the app's first check for one of the site's names. It gives the address, the port and
        // the TLS settings.
        let Some((_, request)) = app.site_check() else { continue };
        report.begin(Test::Name, &app.name);

        let mut good = Vec::new();
        for name in tester.names_of(app) {
            // The app's check has already tested the name that it asks for.
            if names::asks_for(request, &name.name) || report.failures >= FAILURES_MAX {
                continue;
            }
            match visit(request, &name.name) {
                Ok(()) => good.push(name.name),
                Err(fault) => tester.judge(report, &app.name, request, &name, &fault),
            }
        }
        if !good.is_empty() {
            report.ok(&format!("this server also serves {}", good.join(", ")));
        }
    }
}

/// What the tests of all names share.
struct NameTester<'a> {
    config: &'a Config,
    is_staged: bool,
    client: DnsClient,
    /// The other servers that did not answer. They are not asked again, so each costs only one timeout.
    unanswering: Vec<IpAddr>,
}

impl<'a> NameTester<'a> {
    /// The app's names to test. These are the names that its handlers update. If `www.example.com` is a CNAME of
    /// `example.com` and only one of the two is listed, the other is added. The names in the app's `untested_names` are
    /// left out.
    fn names_of(&mut self, app: &check::Config) -> Vec<Managed<'a>> {
        let mut names = lookup::managed(self.config);
        names.retain(|name| name.handler.has_app(&app.name));

        for name in names.clone() {
            // The same name with `www.` added or removed.
            let other = name.renamed(&redirect::other_name(&name.name));
            if name.name.starts_with('*') || names.iter().any(|known| known.name == other.name) {
                continue;
            }
            let (www, bare) =
                if other.name.len() > name.name.len() { (&other, &name) } else { (&name, &other) };
            if self.client.look_up(www).is_some_and(|answer| answer.alias.as_ref() == Some(&bare.name)) {
                names.push(other);
            }
        }

        names.retain(|name| !app.names.untested.contains(&name.name.as_str().into()));
        names
    }

    /// Reports a name's fault, as a failure or as a note.
    fn judge(
        &mut self,
        report: &mut DoctorReport,
        app: &str,
        request: &HttpTarget,
        name: &Managed<'_>,
        fault: &NameFault,
    ) {
        let (why, remedy) = match fault {
            NameFault::Certificate(why) => (why, "Get a certificate with this name"),
            NameFault::Page(why) | NameFault::NoAnswer(why) => (why, "Let the web server serve this name"),
        };
        let text = format!("{}: {why}", name.name);
        let advice = format!("{remedy}, or list it in the app's \"untested_names\"");

        let answer = self.client.look_up(name).unwrap_or_default();
        // Visitors reach a proxied name through Cloudflare's proxy, and not at this server.
        if answer.is_proxied {
            return report
                .note(&format!("{text}. The name is proxied, and the proxy may accept that. {advice}"));
        }
        if self.is_staged && self.own_addresses(app).iter().any(|&addr| answer.has(addr)) {
            return report.note(&format!("{text}. Its visitors come here already. {advice}"));
        }

        if let Some(other) = self.better_server(app, request, &name.name, &answer, fault) {
            report.fail(
                &text,
                &format!("It works at {other}, but visitors who come here get an error. {advice}."),
            );
        } else if !self.is_staged && matches!(fault, NameFault::Certificate(_)) {
            report.fail(&text, &format!("Browsers refuse that. {advice}."));
        } else {
            report.note(&format!("{text}. No other server was found to do better. {advice}"));
        }
    }

    /// This server's addresses for the app, from the configuration.
    fn own_addresses(&self, app: &str) -> &'a [IpAddr] {
        let agent = &self.config.agent;
        let own = self.config.servers.iter().find(|server| *server.name == *agent.membership.node);
        own.map_or(&agent.publish, |server| server.addresses(app))
    }

    /// Looks for another server on which the name does not have this fault. The servers that DNS has for the name are
    /// tried first.
    fn better_server(
        &mut self,
        app: &str,
        request: &HttpTarget,
        name: &str,
        answer: &NameAnswer,
        fault: &NameFault,
    ) -> Option<IpAddr> {
        let in_dns = answer.addresses.iter().filter_map(|addr| addr.parse().ok());
        let in_file = self.config.servers.iter().flat_map(|server| server.addresses(app)).copied();
        let mut others: Vec<IpAddr> = Vec::new();
        for addr in in_dns.chain(in_file) {
            let is_own = self.own_addresses(app).contains(&addr);
            if !is_own && !self.unanswering.contains(&addr) && !others.contains(&addr) {
                others.push(addr);
            }
        }

        for addr in others.into_iter().take(OTHERS_MAX) {
            // The same request, sent to the other server. The two flags would let it fall back to this machine.
            let mut there = HttpTarget { is_localhost: false, is_published: false, ..request.clone() };
            there.addr.set_ip(addr);
            match (visit(&there, name), fault) {
                // A bad page there is still better than a bad certificate here.
                (Ok(()), _) | (Err(NameFault::Page(_)), NameFault::Certificate(_)) => return Some(addr),
                (Err(NameFault::NoAnswer(_)), _) => self.unanswering.push(addr),
                (Err(_), _) => {}
            }
        }
        None
    }
}
