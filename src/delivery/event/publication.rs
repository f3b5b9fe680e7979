//! What the `sync` and `picored1` handlers have confirmed, so that no message reports a change of DNS too early.
//!
//! Each job has a *record* of the set that its successful runs have published. This file compares that with a server's
//! state. DNS *lags* if the server is down and still published, or up and not yet published. It is *pending* if it lags and
//! will probably catch up soon, so that a message should wait. An *obstacle* is the reason for a lag, in words.

use core::fmt;

use crate::delivery::inputs::config::{Config, Place};
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::server_status::{Contact, ServerStatus, StandIn};
use crate::delivery::inputs::world::{AppDecision, World};
use crate::delivery::job::Job;
use crate::membership::State;
use crate::safety::Reason;
use crate::safety::addresses::{Address, has_node};
use crate::safety::ranking::{Instance, Verdict};

/// A view of all jobs on this node, which tells what they have published.
#[derive(Clone, Copy)]
pub struct Publication<'a> {
    pub world: &'a World<'a>,
    pub jobs: &'a [(&'a Config, &'a Job)],
}

/// An instance of an app that some handler publishes.
#[derive(Clone, Copy)]
pub struct PublishedServer<'a> {
    publication: Publication<'a>,
    /// The app, with the safety rules' decisions. Its field `overall` has the decisions of all its handlers together.
    pub app: &'a AppDecision,
    pub instance: &'a Instance,
}

/// How many servers an app has, and how many of them are published and work.
pub struct Pool {
    pub serving: usize,
    pub size: usize,
}

impl<'a> Publication<'a> {
    /// The jobs that publish `app`. Handlers with `where: self` are left out, because they publish only this node.
    pub fn jobs_of(self, app: &'a str) -> impl Iterator<Item = (&'a Config, &'a Job)> {
        let jobs = self.jobs.iter().copied();
        jobs.filter(move |(config, job)| *job.app == *app && config.place != Place::SelfOnly)
    }

    /// Those apps of the `event` handler `config` that some job publishes.
    pub fn apps(self, config: &'a Config) -> impl Iterator<Item = &'a AppDecision> {
        let has_job = move |app: &'a AppDecision| self.jobs_of(&app.name).next().is_some();
        self.world.apps.iter().filter(move |app| config.has_app(&app.name) && has_job(app))
    }

    pub fn server(self, app: &'a AppDecision, node: &str) -> Option<PublishedServer<'a>> {
        Some(PublishedServer { publication: self, app, instance: app.instance(node)? })
    }

    /// The instances whose addresses should follow `event`.
    pub fn servers(self, config: &'a Config, event: &Occurrence) -> Vec<PublishedServer<'a>> {
        let affected = self.apps(config).filter(|app| event.is_about_server_of(&app.name));
        affected.filter_map(|app| self.server(app, &event.node)).collect()
    }

    /// Whether a published set has not followed `event` yet.
    pub fn lags(self, config: &'a Config, event: &Occurrence) -> bool {
        self.servers(config, event).iter().any(PublishedServer::lags)
    }

    /// Whether a message about `event` should wait, because a published set will probably follow soon.
    pub fn is_pending(self, config: &'a Config, event: &Occurrence) -> bool {
        self.servers(config, event).iter().any(PublishedServer::is_pending)
    }

    /// The published sets of the app's handlers, as far as they are known.
    pub fn sets_of(self, app: &'a AppDecision) -> impl Iterator<Item = &'a [Address]> {
        self.jobs_of(&app.name).filter_map(|(_, job)| job.record().published.as_deref())
    }

    /// Whether `name` is a handler that publishes addresses.
    pub fn has_handler(self, name: &str) -> bool {
        self.jobs.iter().any(|(handler, _)| *handler.name == *name)
    }
}

impl<'a> PublishedServer<'a> {
    pub fn status(&self) -> ServerStatus<'a> {
        self.app.status(self.instance)
    }

    fn jobs(&self) -> impl Iterator<Item = (&'a Config, &'a Job)> {
        self.publication.jobs_of(&self.app.name)
    }

    /// Whether every handler has confirmed that the server is published.
    fn is_published(&self) -> bool {
        self.jobs().all(|(_, job)| has_node(job.record().addresses(), &self.instance.node))
    }

    /// Whether every handler has confirmed that the server is not published.
    pub fn is_removed(&self) -> bool {
        let mut records = self.jobs().map(|(_, job)| job.record());
        records.all(|record| record.published.is_some() && !record.has_address_of(&self.instance.node))
    }

    /// Whether only `publish_max` keeps the server out of DNS.
    pub fn is_spare(&self) -> bool {
        self.app.overall.is_spare(&self.instance.node)
    }

    /// The standby that DNS has instead, if this is the primary.
    pub fn stand_in(&self) -> Option<StandIn<'a>> {
        self.app.stand_in().filter(|standby| *standby.primary == *self.instance.node && self.is_removed())
    }

    /// Whether the server's site answers although its picored has failed. The verdict `Unchecked` means that the app
    /// answers at its public address.
    pub fn still_serves(&self) -> bool {
        let status = self.status();
        status.contact == Contact::Failed && status.verdict == Verdict::Unchecked
    }

    /// Whether visitors should be sent there, as far as its node and its checks go.
    pub fn is_expected(&self) -> bool {
        self.instance.member.is_running() && self.instance.may_be_up()
    }

    /// Whether the server is published and should not be, or the reverse. A server that `publish_max` keeps out does
    /// not lag.
    pub fn lags(&self) -> bool {
        if self.is_expected() { !self.is_published() && !self.is_spare() } else { !self.is_removed() }
    }

    /// Whether DNS will probably follow the server's state soon, or its checks have no result yet.
    fn is_pending(&self) -> bool {
        let world = self.publication.world;
        // Waiting is useless if the server stays in DNS on purpose, if this node lacks a quorum, or if a handler fails
        // and no other node is likely to do better.
        let is_stuck = self.still_serves()
            || world.lacks_quorum()
            || self.jobs().any(|(handler, job)| job.is_stuck(handler, world));

        self.instance.awaits_check() || (self.lags() && !is_stuck)
    }

    /// Counts this server and the others of its app.
    pub fn pool(&self) -> Pool {
        let mut pool = Pool { serving: 0, size: 0 };
        for instance in self.app.instances.iter().filter(|instance| instance.member != State::Left) {
            let server = Self { instance, ..*self };
            pool.size += 1;
            if server.is_published() && (self.app.status(instance).is_fit || server.still_serves()) {
                pool.serving += 1;
            }
        }
        pool
    }

    /// Why DNS has not followed the server's state yet.
    pub fn obstacle(&self) -> String {
        if let Some(reason) = self.blocking_rule() {
            // `{:#}` prints the reason without its advice.
            return format!("{reason:#}");
        }
        for (handler, job) in self.jobs() {
            if let Some(failure) = job.failure() {
                return format!("{} fails ({})", handler.name, failure.text);
            }
        }

        let handlers: Vec<&str> = self.jobs().map(|(handler, _)| &*handler.name).collect();
        format!("{} has not confirmed it yet", handlers.join(" or "))
    }

    /// The safety rule that keeps DNS from following the server's state, if any.
    fn blocking_rule(&self) -> Option<&Reason> {
        if let Err(reason) = &self.publication.world.may_act {
            return Some(reason);
        }

        let decision = &self.app.overall;
        // The safety rules already want what the server's state calls for, so none of them is in the way.
        if decision.desires(&self.instance.node) == self.is_expected() {
            return None;
        }
        // Prefer the rule that holds this server's address. Otherwise name the guard, the rule that has changed the
        // desired set.
        let held = decision.held.iter().find(|(address, _)| address.node == self.instance.node);
        held.map(|(_, reason)| reason).or(decision.guard.as_ref())
    }

    /// What is wrong with a server that is published, such as `down, to be removed`. `None` if nothing is.
    pub fn problem(&self) -> Option<String> {
        if self.still_serves() {
            return Some("only picored failed; it still serves".into());
        }
        if self.is_expected() {
            return None;
        }

        let status = self.status();
        let mut problem = String::from(match status.contact {
            Contact::Heard | Contact::Suspected => status.verdict.words(),
            Contact::Silent | Contact::Failed => State::Dead.as_str(),
            Contact::Left => State::Left.as_str(),
        });
        if status.has_failed_probe {
            problem += ", site down";
        }
        if self.publication.world.may_act.is_ok() && !self.app.overall.desires(&self.instance.node) {
            problem += ", to be removed";
        }
        Some(problem)
    }
}

impl fmt::Display for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} servers serve", self.serving, self.size)
    }
}
