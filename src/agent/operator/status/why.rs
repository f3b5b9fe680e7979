//! The command `why`. It explains for each known address whether it is published, and why.
//!
//! Each address gets a text for people and flags for programs. The text begins with the server's verdict and its cause.
//! Remarks follow: the safety rule that overrules the verdict, what the observers say, and which handlers have yet to apply
//! the change. In the reply, `publish` says whether the address is in the desired set, and `shown` whether the handlers
//! have published it.

use super::problem::untried_text;
use super::view::{View, hold};
use crate::agent::OwnApp;
use crate::agent::decisions::sets::ranking;
use crate::agent::inputs::observer::{unreachable_text, unreached};
use crate::agent::logging::event_text::SILENT;
use crate::check::AppState;
use crate::control::{Block, Flag, Why, WhyAddress, WhyApp, WhyJob, reply_within_limit};
use crate::delivery::inputs::server_status::{Contact, Placement, ServerStatus, VerdictCause};
use crate::delivery::inputs::tag;
use crate::delivery::{AppDecision, Config, Door, HandlerStatus, Job, Place, Record, Verified};
use crate::membership::Member;
use crate::safety::addresses::{Address, contains, difference, has_node, union};
use crate::safety::copies::{CopyState, release_of};
use crate::safety::outside::Reports;
use crate::safety::ranking::{Instance, Rank, Untried, Verdict};
use crate::tags::Name;
use crate::text::{duration, nearest, printable, visible};
use crate::time::Instant;

/// The most addresses in a shortened reply. With the longest names and reasons they fill half of `REPLY_MAX`.
const ADDRESSES_MAX: usize = 500;

/// A part of an explanation, and the flag that tells programs the same.
type Flagged = (String, Option<Flag>);

impl View<'_> {
    /// Answers `why` for one app, or for all. Returns the reply line.
    pub fn why(&self, app: Option<&str>) -> Result<String, String> {
        let known = || self.apps.iter().map(|own| own.name());
        if let Some(name) = app.filter(|name| !known().any(|known| known == *name)) {
            let near = nearest(name, known()).map_or(String::new(), |near| format!("; did you mean {near}?"));
            return Err(format!("no app {} here{near}", printable(name)));
        }
        let pairs = self.apps.iter().zip(&self.decisions);
        let asked = pairs.filter(|(_, decision)| app.is_none_or(|app| *decision.name == *app));
        let mut why = Why {
            node: self.identity.node.to_string(),
            waiting: self.waiting(),
            blocked_by: self.rules.may_act.as_ref().err().map(|reason| Block::from(reason).into()),
            short: None,
            apps: asked.map(|(own, decision)| self.why_app(own, decision)).collect(),
        };
        Ok(reply_within_limit(&mut why, shorten))
    }

    fn why_app(&self, own: &OwnApp, decision: &AppDecision) -> WhyApp {
        let jobs = self.handlers.iter().filter(|job| job.app == Some(&decision.name));
        WhyApp {
            name: decision.name.to_string(),
            site: decision.site.into(),
            guard: decision.overall.guard.as_ref().map(|guard| self.explain(guard)),
            addresses: self.why_addresses(own, decision),
            not_served: !own.app.has_instance(),
            holds: Some(self.holds(own, decision)),
            primary: if self.rules.has_settled {
                decision.confirmed_primary(&self.identity.node).map(Into::into)
            } else {
                None
            },
            jobs: jobs.map(|job| self.why_job(job)).collect(),
        }
    }

    /// `picored holds`: whether this node may act and is published for the app.
    fn holds(&self, own: &OwnApp, app: &AppDecision) -> bool {
        let me = &self.identity.node;
        let is_published = match own.shared_record(&self.delivery).map(Record::addresses) {
            Some(published) => {
                // A run may have added the server that replaces this one, and failed to remove this one. So a server that
                // is no longer desired counts as published only while no desired address is.
                let desired = app.overall.desired.as_deref().unwrap_or_default();
                let has_successor = desired.iter().any(|it| contains(published, it.addr));
                has_node(published, me) && (has_node(desired, me) || !has_successor)
            }
            // Other records differ between the nodes, so they do not count.
            None => {
                let ranking = ranking(self.evidence(self.now), &self.delivery, own);
                app.instance(me).is_some_and(|local| app.status(local).is_fit)
                    && ranking.overall(&app.instances, &own.memory, &[]).desires(me)
            }
        };
        self.rules.may_act.is_ok() && is_published
    }

    /// Returns for each handler whether it has published `entry`, if that is known. Handlers with `where: self` count
    /// only for this node's addresses.
    fn published_by_handlers<'a>(&'a self, app: &'a str, entry: &Address) -> Vec<(&'a str, Option<bool>)> {
        let is_own = entry.node == self.identity.node;
        let jobs = self.delivery.jobs_of(app).filter(|(config, _)| is_own || config.place != Place::SelfOnly);
        let state = |(config, job): (&'a Config, &Job)| {
            let published = if job.has_new_settings(config) { None } else { job.record().published.as_ref() };
            (&*config.name, published.map(|set| contains(set, entry.addr)))
        };
        jobs.map(state).collect()
    }

    /// Explains the addresses of all instances, of the published set and of the desired set.
    fn why_addresses(&self, own: &OwnApp, decision: &AppDecision) -> Vec<WhyAddress> {
        let published = own.published(&self.delivery);
        let (shown, publish) = (published.as_deref(), decision.overall.desired.as_deref());
        let in_sets = union(shown.unwrap_or_default(), publish.unwrap_or_default());
        let mut known = difference(&in_sets, &decision.addresses(&|_| true));
        known.extend(decision.instances.iter().flat_map(Instance::addresses));
        known.sort_unstable();
        let reports = Reports::read(own.name(), own.policy.outside, self.membership.members());
        known.iter().map(|entry| self.why_address(own, decision, &reports, entry)).collect()
    }

    fn why_address(&self, own: &OwnApp, app: &AppDecision, reports: &Reports, entry: &Address) -> WhyAddress {
        let publish = app.overall.desired.as_deref().map(|set| contains(set, entry.addr));
        let mut flags = Vec::new();
        let instance = app.instance(&entry.node);
        // The text is the state, followed by remarks.
        let (state, mut remarks) = match instance {
            None if entry.node.is_empty() => ("a fallback address of `all_down`".into(), String::new()),
            None => (format!("{} no longer has this app", entry.node), String::new()),
            Some(instance) => {
                let (state, of_state) = self.why_state(own, app, instance);
                let (mut remarks, of_rule) = self.why_rule(app, instance, entry);
                flags.extend(of_state.into_iter().chain(of_rule));
                if let Some(text) = unreachable_text(&self.identity.node, own, reports, instance) {
                    remarks += &format!("; {text}");
                    let observers_agree =
                        unreached(reports, instance).is_some_and(|found| found.observer.is_none());
                    if observers_agree && !instance.is_silent() {
                        flags.push(Flag::Unreachable);
                    }
                }
                (state, remarks)
            }
        };
        if entry.node == self.identity.node {
            remarks += self.door_text(own, app, entry);
        }
        let by_handler = self.published_by_handlers(&app.name, entry);
        // The handlers that are not known to have brought this address into the desired state.
        let late = by_handler.iter().filter(|(_, shown)| publish.is_some() && *shown != publish);
        let late: Vec<&str> = late.map(|(name, _)| *name).collect();
        if !late.is_empty() {
            let hold = instance.and_then(|instance| hold(app, instance));
            remarks += &match hold {
                Some(reason) if publish == Some(true) => {
                    format!("; not published yet, because {reason}")
                }
                _ => format!("; not yet applied by {}", late.join(", ")),
            };
            flags.push(Flag::Pending);
        }
        flags.retain(|flag| *flag != Flag::Well || remarks.is_empty());
        WhyAddress {
            address: entry.addr.to_string(),
            node: entry.node.to_string(),
            publish,
            shown: same(by_handler.iter().map(|(_, shown)| *shown)),
            verdict: instance.map(|instance| app.status(instance).verdict.into()),
            strain: instance.and_then(|instance| app.status(instance).strain).map(Into::into),
            flags: flags.into_iter().map(Into::into).collect(),
            why: state + &remarks,
        }
    }

    /// The remark on whether this node refuses visitors at one of its addresses while the app is down. A `fence` handler
    /// does that by closing the server's *door* (`delivery/fence.rs`).
    fn door_text(&self, own: &OwnApp, app: &AppDecision, entry: &Address) -> &'static str {
        let fences = || self.handlers.iter().filter(|it| it.door.is_some() && it.config.has_app(&app.name));
        let has_substitute = app.substitutes.iter().any(|it| it.addr.is_ipv4() == entry.addr.is_ipv4());
        let is_down =
            app.instance(&entry.node).is_some_and(|it| it.effective() == AppState::Down && !it.forced);
        match fences().any(|it| it.door == Some(Door::Closed)) {
            true if has_substitute || app.substitutes.is_empty() => "; it refuses visitors",
            _ if !is_down || fences().next().is_none() => "",
            _ if !own.app.answers_wrongly() => {
                "; it accepts visitors: only a wrong status or body makes it refuse"
            }
            _ if self.rules.may_act.is_err() => "; it accepts visitors: this node may not act",
            _ if !has_substitute => {
                "; it accepts visitors: no other server of this address family is up and published"
            }
            _ if fences().any(|it| it.failures_in_a_row > 0) => "; it accepts visitors: the handler fails",
            _ => "; it accepts visitors: no other server has confirmed yet that it is up",
        }
    }

    /// The remark about the rule that decides on the address, if the instance's state alone does not.
    fn why_rule(&self, decision: &AppDecision, instance: &Instance, entry: &Address) -> Flagged {
        let is_others = || {
            let running = |there: &&Instance| there.node != entry.node && there.member.is_running();
            decision.instances.iter().filter(running).any(|there| there.addrs.contains(&entry.addr))
        };
        if let Some(bar) = instance.stage.bar() {
            return (format!(", but it {bar}"), Some(Flag::Backup));
        }
        if let Some((_, reason)) = decision.overall.held.iter().find(|(held, _)| held.addr == entry.addr) {
            return (format!(": {}", self.explain(reason)), None);
        }
        if let Some((_, reason)) = decision.overall.backups.iter().find(|(backup, _)| backup == entry) {
            return (format!("; {reason}"), Some(Flag::Backup));
        }
        if !instance.member.is_running() && is_others() {
            let text = "; a running node now has this address, so its checks decide";
            return (text.into(), Some(Flag::Reassigned));
        }
        let publish = decision.overall.desired.as_deref().map(|set| contains(set, entry.addr));
        let text = match (implied_by(decision.status(instance)), publish, &decision.overall.guard) {
            (Some(wanted), Some(publish), Some(guard)) if wanted != publish => {
                format!(", but {}", self.explain(guard))
            }
            (None, Some(true), _) => ": stays published".into(),
            (None, Some(false), _) => ": stays unpublished".into(),
            _ => String::new(),
        };
        (text, None)
    }

    /// Describes how the server is, and whether its picored is heard.
    fn why_state(&self, own: &OwnApp, decision: &AppDecision, instance: &Instance) -> Flagged {
        let status = decision.status(instance);
        let age = duration(self.now.since(instance.since));
        let text = self.why_verdict(own, &instance.node, status);

        match status.contact {
            Contact::Left => (format!("left the cluster {age} ago"), None),
            _ if matches!(status.cause, VerdictCause::WithdrawnBy(_)) => (text, None),
            Contact::Silent => (format!("silent: {SILENT}"), Some(Flag::Unreachable)),
            Contact::Failed => {
                let tried = decision.verified.iter().find(|tried| tried.node == instance.node);
                let (probe, flag) = tried.map(|tried| verify_text(self.now, tried)).unwrap_or_default();
                (format!("failed {age} ago, {text}{probe}"), flag)
            }
            Contact::Suspected => (format!("{text}, suspected"), None),
            Contact::Heard => {
                let is_well = status.verdict == Verdict::Well && status.cause == VerdictCause::Checks;
                (text, is_well.then_some(Flag::Well))
            }
        }
    }

    /// The verdict with its cause, or with who has set it.
    fn why_verdict(&self, own: &OwnApp, node: &str, status: ServerStatus<'_>) -> String {
        let found =
            if *node == *self.identity.node { self.operator.overrides.of_own(own.name()) } else { None };
        let by = found.map(|entry| &*entry.by).filter(|by| !by.is_empty());
        let by = by.map_or(String::new(), |by| format!(" by {by}"));
        let (words, cause) = (status.verdict.words(), self.cause(node, own.name()));

        match status.cause {
            VerdictCause::WithdrawnBy(other) => format!("{words}, set on {other}"),
            VerdictCause::Turn => {
                let reason = cause.map(|reason| format!(" ({reason})")).unwrap_or_default();
                format!("{words}{by}: its turn to reboot or to run a command{reason}")
            }
            VerdictCause::Maintenance => format!("{words}{by}"),
            _ if !status.is_heard() => words.into(),
            VerdictCause::Forced => format!("forced {words}{by}"),
            VerdictCause::Untried(Untried::Dropped) => "this app is no longer in its configuration".into(),
            VerdictCause::Untried(Untried::TagsMissing) => "its check results are not arriving".into(),
            VerdictCause::Untried(Untried::NoResources) => untried_text(cause.as_deref()),
            VerdictCause::Absence => words.into(),
            VerdictCause::Checks => [words, &self.why_checks(own, node, status, cause)].concat(),
        }
    }

    /// The text that follows the name of a verdict which rests on the server's checks: the cause, the copy and the
    /// outlook.
    fn why_checks(
        &self,
        own: &OwnApp,
        node: &str,
        status: ServerStatus<'_>,
        cause: Option<String>,
    ) -> String {
        let copy = self.other_copy(own.name(), node).unwrap_or_default();
        if status.verdict == Verdict::Well {
            return copy + if status.strain.is_some() { ", but some checks have failed lately" } else { "" };
        }

        let cause = cause.map(|cause| {
            if *node == *self.identity.node { self.identity.summary(self.now, own) } else { cause }
        });
        let cause = cause.map(|cause| format!(": {}", visible(&cause))).unwrap_or_default();
        let outlook = match status.placement {
            Placement::Kept => "; kept because the site is overloaded",
            Placement::Out if status.verdict == Verdict::Flaky => &flaky_outlook(own),
            _ => "",
        };
        cause + &copy + outlook
    }

    fn other_copy(&self, app: &str, node: &str) -> Option<String> {
        let member = self.membership.member(node)?;
        let state = CopyState::parse(member.tags().get(Name::Copy(app))?)?;
        Some(format!(", but it {}; {}", state.alarm()?, self.advice_for_copy(state, release_of(member))))
    }

    fn why_job(&self, job: &HandlerStatus<'_>) -> WhyJob {
        let key = tag::key(&job.config.name, job.app);
        let record = |member: &Member| {
            Some((member.name.to_string(), member.tags().get(Name::Handler(&key))?.to_owned()))
        };
        WhyJob {
            handler: job.config.name.to_string(),
            runner: job.runner.as_deref().map(str::to_owned),
            phase: job.phase.into(),
            waits: self.waits_for(job),
            said: job.words(),
            records: self.membership.members().filter_map(record).collect(),
        }
    }
}

/// Says when a flaky server returns. The time comes from this node's checks, so a node without checks cannot name it.
fn flaky_outlook(own: &OwnApp) -> String {
    let calm_time = own.app.config().calm_time();
    let time = if calm_time.is_zero() { "a while".into() } else { duration(calm_time) };
    format!("; it returns after {time} without repeated failures")
}

/// Whether the server would be published without a safety rule. `None` means that it stays as it is.
fn implied_by(status: ServerStatus<'_>) -> Option<bool> {
    match status.verdict.rank() {
        _ if status.placement == Placement::Kept => Some(true),
        _ if status.verdict == Verdict::Unchecked => None,
        Rank::Well => Some(true),
        Rank::Unknown => None,
        Rank::Mismatch => Some(status.is_fit),
        Rank::Impaired | Rank::Failing | Rank::Dead | Rank::Excluded => Some(false),
    }
}

/// Returns the common value, or `None` if the values differ or there are none.
fn same(mut all: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    let first = all.next()??;
    all.all(|other| other == Some(first)).then_some(first)
}

/// Drops the nodes' run tags and truncates the address lists. Pending changes are kept first.
fn shorten(why: &mut Why) {
    let most = ADDRESSES_MAX / why.apps.len().max(1);
    for app in &mut why.apps {
        app.jobs.iter_mut().for_each(|job| job.records.clear());
        app.addresses.sort_by_key(|address| address.publish.is_some() && address.publish == address.shown);
        app.addresses.truncate(most);
    }
    why.short = Some(format!(
        "output shortened: no runs, and at most {most} addresses per app, pending changes first; try \
         `picored why APP` for one app, or `picored status -v` for all servers"
    ));
}

/// Describes the last probe of the verify rule.
fn verify_text(now: Instant, tried: &Verified) -> Flagged {
    let Some((_, ended)) = tried.last else { return ("; its public address is being tested".into(), None) };
    let (what, flag) =
        if tried.answered { ("answers", Some(Flag::Serves)) } else { ("does not answer", None) };
    (format!("; its public address {what} (tested {} ago)", duration(now.since(ended))), flag)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::REPLY_MAX;

    #[test]
    fn a_reply_that_is_too_long_is_shortened_to_what_differs_first() {
        let address = |n: usize| WhyAddress {
            address: "2001:db8::1".into(),
            node: "n".repeat(128),
            publish: Some(true),
            shown: Some(n != 3_000),
            strain: None,
            verdict: None,
            flags: vec![Flag::Pending.into()],
            why: "y".repeat(300),
        };
        let job = WhyJob { records: vec![("n".into(), "i:1:00000000".into()); 1_000], ..WhyJob::default() };
        let app = |count: usize| WhyApp {
            addresses: (0..count).map(address).collect(),
            jobs: vec![job.clone()],
            ..WhyApp::default()
        };
        let read = |line: &str| -> Why { serde_json::from_str(line).expect("a reply") };
        let small = Why { apps: vec![app(10)], ..Why::default() };
        assert_eq!(read(&reply_within_limit(&mut small.clone(), shorten)), small);
        let mut large = Why { apps: vec![app(4_000), app(4_000)], ..Why::default() };
        let line = reply_within_limit(&mut large, shorten);
        assert!(line.len() <= REPLY_MAX, "{}", line.len());
        let short = read(&line);
        assert!(short.short.is_some_and(|text| text.contains("at most 250 addresses")));
        for app in &short.apps {
            assert_eq!((app.addresses.len(), app.jobs[0].records.len()), (250, 0));
            assert_eq!(app.addresses.iter().position(|address| address.shown == Some(false)), Some(0));
        }
    }
}
