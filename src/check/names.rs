//! Tests that the web server has a valid certificate for each of a site's DNS names.
//!
//! The *site's check* is the app's HTTPS check that asks for one of these names. It proves the certificate of that name
//! only, and a server may have a different one for each. So every other name gets a *test*: one TLS handshake with that
//! name. At most one test starts after each pass of the site's check, so the tests need no timer.
//!
//! A failed test is reported, but never takes the server out of DNS. That would remove it for the names that work too.

use core::time::Duration;

use super::attempt::{Expiry, HttpTarget, Outcome, Remarks, Target};
use super::{Action, App, NAME_TEST};
use crate::time::Instant;

/// The DNS names of a site.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Config {
    /// The names that handlers publish the app under, in lower case and without a final dot.
    pub published: Vec<Box<str>>,
    /// The names whose certificates are not tested (`untested_names`).
    pub untested: Vec<Box<str>>,
}

impl Config {
    /// The published names that get a test.
    pub fn tested(&self) -> impl Iterator<Item = &str> {
        self.published.iter().filter(|name| !self.untested.contains(name)).map(|name| &**name)
    }

    /// Whether `request` is for one of the site's names. A request for any other name may reach a virtual host that
    /// visitors never see, so it proves nothing about the site.
    pub fn is_asked_by(&self, request: &HttpTarget) -> bool {
        self.published.iter().any(|name| asks_for(request, name))
    }
}

/// The certificate tests of one app's names.
#[derive(Default)]
pub struct Names {
    all: Vec<TestedName>,
    running: Option<Box<RunningTest>>,
    /// The hash of the certificate that the site's check has seen last.
    certificate_hash: u32,
    /// The expiry of the certificate that the site's check has seen last.
    expiry: Option<Expiry>,
}

struct RunningTest {
    name: Box<str>,
    /// When to kill the test if it has not ended by itself.
    kill_at: Instant,
}

/// One of the site's names, with the state of its tests.
struct TestedName {
    name: Box<str>,
    /// When the name is to be tested next.
    due: Instant,
    /// The result of the last test, with the reason for a failure. `None` until the name was tested.
    result: Option<Result<(), Box<str>>>,
}

/// The result of the tests for all names together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Verdict {
    /// No name has failed, but some have not been tested yet.
    #[default]
    Unknown,
    /// Every name has passed its test.
    Fine,
    /// A name has failed its test. The text gives the first such name and the cause.
    Failing(Box<str>),
}

impl Names {
    /// Keeps the results of the names that stay, and tests all again.
    pub fn reconfigure(&mut self, now: Instant, names: &[&str]) {
        let mut old = core::mem::replace(&mut self.all, Vec::with_capacity(names.len()));
        for &name in names {
            let known = old.iter_mut().find(|known| *known.name == *name);
            self.all.push(TestedName {
                name: name.into(),
                due: now,
                result: known.and_then(|known| known.result.take()),
            });
        }
    }

    /// Handles a pass of the site's check. Returns the test to start, if one is due.
    pub fn handle_pass(&mut self, now: Instant, request: &HttpTarget, remarks: Remarks) -> Option<Target> {
        let is_renewed = self.certificate_hash != remarks.certificate_hash;
        self.certificate_hash = remarks.certificate_hash;
        self.expiry = remarks.certificate;

        for name in &mut self.all {
            // The check itself has just proved its own name. If it has seen a new certificate, the others may have changed
            // too, so they are due at once.
            if asks_for(request, &name.name) {
                name.result = Some(Ok(()));
                name.due = now + TEST_EVERY;
            } else if is_renewed {
                name.due = name.due.min(now);
            }
        }
        if self.running.is_some() {
            return None;
        }

        // Test the name that has been due for longest. `round` is the time until its next test. It grows with the
        // number of names, so that the site gets about one test per `TEST_EVERY`. The check's own name needs no test,
        // so it is not counted.
        let round = ROUND_MAX.min(TEST_EVERY * self.all.len().saturating_sub(1) as u32);
        let next = self.all.iter_mut().filter(|name| name.due <= now).min_by_key(|name| name.due)?;
        next.due = now + round.max(TEST_EVERY);
        self.running = Some(Box::new(RunningTest { name: next.name.clone(), kill_at: now + 2 * TIMEOUT }));
        Some(handshake(request, &next.name))
    }

    /// Records the outcome of the running test.
    pub fn handle_result(&mut self, now: Instant, outcome: &Outcome) {
        let Some(test) = self.running.take() else { return };
        let Some(name) = self.all.iter_mut().find(|name| name.name == test.name) else { return };

        // A certificate that expires soon fails the test. The exception is the certificate that the site's check sees
        // too, because its expiry is reported elsewhere.
        let expiry = outcome.remarks().certificate;
        let other_certificate_expires = expiry.is_some_and(|expiry| expiry.is_near) && expiry != self.expiry;
        if other_certificate_expires {
            name.result = Some(Err("its certificate expires soon; check its renewal".into()));
        } else if outcome.passed() {
            name.result = Some(Ok(()));
            return;
        } else if let Outcome::Fail(why) = outcome {
            name.result = Some(Err(why.clone()));
        }
        // The test has failed, or has proved nothing, in which case the earlier result stays. Repeat it soon.
        name.due = name.due.min(now + RETRY_AFTER);
    }

    /// Whether the running test is overdue, and must be killed.
    pub fn is_stuck(&self, now: Instant) -> bool {
        self.running.as_ref().is_some_and(|test| test.kill_at <= now)
    }

    pub fn verdict(&self) -> Verdict {
        let mut verdict = Verdict::Fine;
        for TestedName { name, result, .. } in &self.all {
            match result {
                Some(Err(why)) => return Verdict::Failing(format!("{name} fails ({why})").into()),
                Some(Ok(())) => {}
                None => verdict = Verdict::Unknown,
            }
        }
        verdict
    }
}

/// Whether the Host header of `request` is `name`, apart from case and port.
pub fn asks_for(request: &HttpTarget, name: &str) -> bool {
    request.host.split(':').next().is_some_and(|host| host.eq_ignore_ascii_case(name))
}

/// The test of `name` at the server that `request` goes to.
pub fn handshake(request: &HttpTarget, name: &str) -> Target {
    let mut test = HttpTarget { host: sample(name).into(), ..request.clone() };
    if let Some(tls) = &mut test.tls {
        tls.is_handshake_only = true;
    }
    Target::Http(test.into())
}

/// Returns a host name to test `name` with. For a wildcard, that is a made-up name which only the wildcard covers.
pub fn sample(name: &str) -> String {
    match name.strip_prefix("*.") {
        Some(domain) => format!("picored-wildcard.{domain}"),
        None => name.into(),
    }
}

/// The time limit of one test.
pub const TIMEOUT: Duration = Duration::from_secs(5);
/// The average time between two tests of a site's names. By default, that is one test for every 90 checks.
const TEST_EVERY: Duration = Duration::from_mins(15);
/// The longest time between two tests of the same name. The shortest-lived certificates last six days, and their expiry
/// only counts as near in the last 16 hours. A name must be tested well within that time.
const ROUND_MAX: Duration = Duration::from_hours(6);
/// The time after which a test is repeated if it has failed, or has proved nothing.
const RETRY_AFTER: Duration = Duration::from_mins(1);

/// What an app knows about its web server's certificates.
///
/// Each HTTPS check sees the expiry of the certificate that it gets. A site may have further DNS names with other
/// certificates. These names are tested one at a time, each time after the *site's check* has passed. That
/// is the check which requests one of the site's names.
impl App {
    /// The most urgent expiry among the certificates that the checks have seen. Those whose renewal is overdue
    /// (`is_near`) come first, and then the earliest.
    pub fn certificate(&self) -> Option<Expiry> {
        self.checks
            .iter()
            .filter_map(|check| check.certificate)
            .min_by_key(|expiry| (!expiry.is_near, expiry.at))
    }

    /// Whether the web server has a certificate for each of the site's names.
    pub fn names(&self) -> Verdict {
        self.names.verdict()
    }

    /// Starts the certificate test of one of the site's names if one is due. Call this after the check at `index` has
    /// passed. It does nothing unless that is the site's check.
    pub(super) fn test_names(&mut self, now: Instant, index: usize, remarks: Remarks) {
        let Some((_, configured)) = self.config.site_check().filter(|(site_check, _)| *site_check == index)
        else {
            return;
        };
        // If the check has been redirected to or from `www.`, it sends that request in place of the configured one.
        let request = self.checks[index].redirected.as_deref().unwrap_or(configured);

        // The driver runs the test like a check, under the reserved number `NAME_TEST`. An overdue test is killed.
        if let Some(target) = self.names.handle_pass(now, request, remarks) {
            self.actions.push_back(Action::Start { check: NAME_TEST, target, timeout: TIMEOUT });
        } else if self.names.is_stuck(now) {
            self.actions.push_back(Action::Kill { check: NAME_TEST });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Site {
        names: Names,
        now: Instant,
        remarks: Remarks,
    }

    impl Site {
        fn new() -> Self {
            let mut site = Self { names: Names::default(), now: Instant::ZERO, remarks: Remarks::default() };
            site.names.reconfigure(site.now, &["a.test", "www.a.test", "*.a.test"]);
            site
        }

        /// Lets the check pass every 10 s. Returns the hosts that were tested.
        fn run(&mut self, checks: usize, outcome: &Outcome) -> Vec<String> {
            let request = HttpTarget::new(([127, 0, 0, 1], 443).into(), "www.a.test:443", "/");
            let mut tested = Vec::new();
            for _ in 0..checks {
                self.now += Duration::from_secs(10);
                if let Some(Target::Http(test)) = self.names.handle_pass(self.now, &request, self.remarks) {
                    tested.push(test.host.to_string());
                    self.names.handle_result(self.now, outcome);
                }
            }
            tested
        }
    }

    #[test]
    fn names_are_tested_at_the_start_after_a_renewal_and_seldom_otherwise() {
        let mut site = Site::new();
        let pass = Outcome::Pass("".into());
        assert_eq!(site.run(10, &pass), ["a.test", "picored-wildcard.a.test"]);
        assert_eq!(site.run(360, &pass).len(), 4);

        site.remarks.certificate_hash = 1;
        assert_eq!(site.run(10, &pass).len(), 2);
    }

    #[test]
    fn a_test_without_an_answer_neither_raises_nor_ends_a_fault() {
        let mut site = Site::new();
        let silence = Outcome::NoResources("no answer".into());
        let failing = Verdict::Failing("a.test fails (expired)".into());
        for (outcome, verdict) in [
            (&silence, &Verdict::Unknown),
            (&Outcome::Fail("expired".into()), &failing),
            (&silence, &failing),
            (&Outcome::Pass("".into()), &Verdict::Fine),
        ] {
            site.run(7, outcome);
            assert_eq!(site.names.verdict(), *verdict);
        }
    }

    #[test]
    fn an_expiry_is_a_fault_only_if_the_check_does_not_see_it() {
        let near = Remarks { certificate: Some(Expiry { at: 1, is_near: true }), ..Remarks::default() };
        for (remarks, is_fine) in [(near, true), (Remarks::default(), false)] {
            let mut site = Site { remarks, ..Site::new() };
            site.run(2, &Outcome::PassWith("".into(), near));
            assert_eq!(site.names.verdict() == Verdict::Fine, is_fine);
        }
    }
}
