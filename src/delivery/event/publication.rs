//! What the `sync` and `picored1` handlers have confirmed, so that a message never calls a change made before it is.

use crate::check::AppState;
use crate::collections::sorted_set;
use crate::delivery::inputs::config::{Config, Place};
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::{AppDecision, World};
use crate::delivery::job::Job;
use crate::delivery::records::record::Said;
use crate::safety::Reason;
use crate::safety::addresses::has_node;
use crate::text::alike;
use crate::view::Instance;

/// All jobs of this node.
#[derive(Clone, Copy)]
pub struct Publication<'a> {
    pub world: &'a World<'a>,
    pub jobs: &'a [(&'a Config, &'a Job)],
}

/// An instance of an app that some handler publishes.
#[derive(Clone, Copy)]
pub struct Server<'a> {
    all: Publication<'a>,
    pub app: &'a AppDecision,
    pub instance: &'a Instance,
}

impl<'a> Publication<'a> {
    pub fn jobs_of(self, app: &'a str) -> impl Iterator<Item = (&'a Config, &'a Job)> {
        let jobs = self.jobs.iter().copied();
        jobs.filter(move |(config, job)| *job.app == *app && config.place != Place::SelfOnly)
    }

    /// The handler's apps that another handler publishes.
    pub fn apps(self, config: &'a Config) -> impl Iterator<Item = &'a AppDecision> {
        let has_job = move |app: &'a AppDecision| self.jobs_of(&app.name).next().is_some();
        self.world.apps.iter().filter(move |app| config.has_app(&app.name) && has_job(app))
    }

    pub fn server(self, app: &'a AppDecision, node: &str) -> Option<Server<'a>> {
        Some(Server { all: self, app, instance: app.instance(node)? })
    }

    /// The instances whose addresses should follow `event`.
    pub fn servers(self, config: &'a Config, event: &Occurrence) -> Vec<Server<'a>> {
        let is_its = |app: &&AppDecision| match event.kind.topic() {
            EventKind::NodeFailed => true,
            EventKind::AppDown => event.app.as_ref() == Some(&app.name),
            _ => false,
        };
        self.apps(config).filter(is_its).filter_map(|app| self.server(app, &event.node)).collect()
    }

    /// Whether a published set has not followed `event` yet.
    pub fn lags(self, config: &'a Config, event: &Occurrence) -> bool {
        self.servers(config, event).iter().any(Server::lags)
    }

    /// Such as `mail: fra1; web: fra1 par1 (down, to be removed), not yet nyc1`. `is_short` joins the apps that agree.
    pub fn describe(self, config: &'a Config, is_short: bool) -> String {
        let mut groups = Vec::new();
        for app in self.apps(config) {
            let sets = || self.jobs_of(&app.name).filter_map(|(_, job)| job.record().published.as_deref());
            let nodes = sorted_set(sets().flatten().map(|address| &*address.node).collect());
            let marked = |node: &&str| match self.server(app, node).and_then(|server| server.mark()) {
                _ if node.is_empty() => "the fallback addresses".into(),
                Some(mark) => format!("{node} ({mark})"),
                None => node.to_string(),
            };
            let servers = match nodes.iter().map(marked).collect::<Vec<_>>().join(" ") {
                _ if sets().next().is_none() => "unknown".into(),
                servers if servers.is_empty() => "none".into(),
                servers => servers,
            };
            let is_coming =
                |it: &&Instance| it.is_good() && !nodes.contains(&&*it.node) && app.overall.desires(&it.node);
            let coming: Vec<&str> = app.instances.iter().filter(is_coming).map(|it| &*it.node).collect();
            let not_yet = if coming.is_empty() { "" } else { ", not yet " };
            let text = [&servers, not_yet, &coming.join(" ")].concat();
            alike::add(&mut groups, if is_short { &text } else { &app.name }, &app.name, &text);
        }
        let parts = groups.iter().map(|it| [&alike::few(&it.names), ": ", &it.text].concat());
        parts.collect::<Vec<_>>().join("; ")
    }
}

impl<'a> Server<'a> {
    fn jobs(&self) -> impl Iterator<Item = (&'a Config, &'a Job)> {
        self.all.jobs_of(&self.app.name)
    }

    /// Whether every handler has confirmed that it is published.
    pub fn is_published(&self) -> bool {
        self.jobs().all(|(_, job)| has_node(job.record().addresses(), &self.instance.node))
    }

    /// Whether every handler has confirmed that it is not published.
    pub fn is_removed(&self) -> bool {
        let mut records = self.jobs().map(|(_, job)| job.record());
        records.all(|record| record.published.is_some() && !record.has_address_of(&self.instance.node))
    }

    /// Whether only `publish_max` keeps it out.
    pub fn is_backup(&self) -> bool {
        self.app.overall.is_backup(&self.instance.node)
    }

    /// Whether its site answers although its picored has failed. `None` without a probe.
    pub fn site_answers(&self) -> Option<bool> {
        let probe = self.app.sites.iter().find(|(node, _)| *node == self.instance.node);
        if self.instance.member.is_running() { None } else { probe.map(|(_, answered)| *answered) }
    }

    /// Whether visitors should be sent there, as far as its node and its checks go.
    pub fn is_expected(&self) -> bool {
        self.instance.member.is_running() && self.instance.may_be_up()
    }

    pub fn lags(&self) -> bool {
        if self.is_expected() { !self.is_published() && !self.is_backup() } else { !self.is_removed() }
    }

    /// Whether a message should wait, because its addresses will probably follow soon.
    pub fn is_pending(&self) -> bool {
        let is_stuck = self.site_answers() == Some(true)
            || self.all.world.may_act.as_ref().is_err_and(Reason::is_no_quorum)
            || self.jobs().any(|(config, job)| job.is_stuck(config, self.all.world));
        self.instance.awaits_check() || (self.lags() && !is_stuck)
    }

    /// Why its addresses have not followed.
    pub fn obstacle(&self) -> String {
        let decision = &self.app.overall;
        let held = decision.held.iter().find(|(address, _)| address.node == self.instance.node);
        let rule = match self.app.overall.desires(&self.instance.node) == self.is_expected() {
            true => None,
            false => held.map(|(_, reason)| reason).or(decision.guard.as_ref()),
        };
        let failure = self.jobs().find_map(|(config, job)| Some((&config.name, job.failure()?)));
        match (self.all.world.may_act.as_ref().err().or(rule), failure) {
            (Some(reason), _) => format!("{reason:#}"),
            (None, Some((handler, Said { text, .. }))) => format!("{handler} fails ({text})"),
            (None, None) => {
                let names: Vec<&str> = self.jobs().map(|(config, _)| &*config.name).collect();
                format!("{} has not confirmed it yet", names.join(" or "))
            }
        }
    }

    /// What is wrong with a server that is published.
    fn mark(&self) -> Option<String> {
        let state = match (self.instance.member, self.instance.effective()) {
            _ if self.site_answers() == Some(true) => {
                return Some("only picored failed; it still serves".into());
            }
            (member, _) if !member.is_running() => member.as_str(),
            (_, state @ (AppState::Down | AppState::Maint)) => state.as_str(),
            _ => return None,
        };
        let goes = self.all.world.may_act.is_ok() && !self.app.overall.desires(&self.instance.node);
        let silent = if self.site_answers() == Some(false) { ", site down" } else { "" };
        Some(format!("{state}{silent}{}", if goes { ", to be removed" } else { "" }))
    }
}
