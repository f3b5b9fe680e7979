//! The command `why`. It explains for each known address whether it is published, and why.
//!
//! This file builds the reply for each app and its jobs. `address.rs` explains one address. Its text begins with how the
//! server is and goes on with remarks (`verdict.rs`).

mod address;
mod verdict;

use super::view::View;
use crate::agent::OwnApp;
use crate::agent::decisions::sets::ranking;
use crate::control::{Block, Flag, Why, WhyApp, WhyJob, reply_within_limit};
use crate::delivery::inputs::tag;
use crate::delivery::{AppDecision, HandlerStatus, Record};
use crate::membership::Member;
use crate::safety::addresses::{contains, has_node};
use crate::tags::Name;
use crate::text::{nearest, printable};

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
        let pairs = self.apps.iter().zip(&self.facts.decisions);
        let asked = pairs.filter(|(_, decision)| app.is_none_or(|app| *decision.name == *app));
        let mut why = Why {
            node: self.facts.identity.node.to_string(),
            waiting: self.waiting(),
            blocked_by: self.facts.rules.may_act.as_ref().err().map(|reason| Block::from(reason).into()),
            short: None,
            apps: asked.map(|(own, decision)| self.why_app(own, decision)).collect(),
        };
        Ok(reply_within_limit(&mut why, shorten))
    }

    /// One app's part of the reply.
    fn why_app(&self, own: &OwnApp, decision: &AppDecision) -> WhyApp {
        let jobs = self.handlers.iter().filter(|job| job.app == Some(&decision.name));
        WhyApp {
            name: decision.name.to_string(),
            site: decision.site.into(),
            guard: decision.overall.guard.as_ref().map(|guard| self.explain(guard)),
            addresses: self.why_addresses(own, decision),
            not_served: !own.checks.has_instance(),
            holds: Some(self.acts_and_is_published(own, decision)),
            primary: if self.facts.rules.has_settled {
                decision.confirmed_primary(&self.facts.identity.node).map(Into::into)
            } else {
                None
            },
            advice: decision.stand_in().and_then(|standby| Some(format!("{}.", standby.promotion?))),
            jobs: jobs.map(|job| self.why_job(job)).collect(),
        }
    }

    /// The answer of `picored holds`: whether this node may act and is published for the app.
    fn acts_and_is_published(&self, own: &OwnApp, app: &AppDecision) -> bool {
        let me = &self.facts.identity.node;
        let is_published = match own.shared_record(&self.facts.delivery).map(Record::addresses) {
            Some(published) => {
                // A run may have added the server that replaces this one, but failed to remove this one. So a server
                // that is no longer desired counts as published only as long as no desired address is published.
                let desired = app.overall.desired.as_deref().unwrap_or_default();
                let has_successor = desired.iter().any(|address| contains(published, address.addr));
                has_node(published, me) && (has_node(desired, me) || !has_successor)
            }
            // Without a shared job, the nodes do not agree on what is published. So this server counts as published if
            // it is up without a fault, and the safety rules would choose it. `&[]` makes them decide without any job.
            None => {
                let ranking = ranking(self.facts.evidence(self.now), &self.facts.delivery, own);
                app.instance(me).is_some_and(|local| app.status(local).is_fit)
                    && ranking.overall(&app.instances, &own.memory, &[]).desires(me)
            }
        };
        self.facts.rules.may_act.is_ok() && is_published
    }

    /// One job's part of the reply. It includes each member's tag for the job, which announces that member's last run.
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
            records: self.facts.membership.members().filter_map(record).collect(),
        }
    }
}

/// Shortens a reply that is too long. It drops the members' tags for the jobs, and truncates each app's list of
/// addresses.
fn shorten(why: &mut Why) {
    let most = ADDRESSES_MAX / why.apps.len().max(1);
    for app in &mut why.apps {
        app.jobs.iter_mut().for_each(|job| job.records.clear());
        // Addresses that are desired (`publish`) exactly if they are published (`shown`) sort last, so pending changes
        // are kept.
        app.addresses.sort_by_key(|address| address.publish.is_some() && address.publish == address.shown);
        app.addresses.truncate(most);
    }
    why.short = Some(format!(
        "output shortened: no runs, and at most {most} addresses per app, pending changes first; try \
         `picored why APP` for one app, or `picored status -v` for all servers"
    ));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::WhyAddress;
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
