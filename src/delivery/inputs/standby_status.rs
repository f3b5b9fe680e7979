//! What reports say about a site that has a primary and standbys. `status`, `why` and the alerts read these values.
//!
//! When the primary fails, a standby may serve in its place: it is then the [`StandIn`]. When no server has the data to
//! be the primary, the site has a [`Vacancy`], and the operator must promote one. Both print as the sentence for the
//! operator.

use core::fmt;
use core::time::Duration;

use super::world::AppDecision;
use crate::safety::hand_over::{is_out, is_primary, is_trusted_with_reads, takes_writes};
use crate::safety::ranking::Instance;
use crate::text::duration;

/// A standby that serves in place of the primary.
pub struct StandIn<'a> {
    pub node: &'a str,
    pub primary: &'a str,
    /// No server takes writes.
    pub is_read_only: bool,
    /// The standby's instance of the app.
    pub instance: &'a Instance,
    /// Set if the primary is dead, so that only a promotion may bring the writes back.
    pub promotion: Option<Promotion<'a>>,
}

/// The advice to promote a standby.
pub struct Promotion<'a> {
    app: &'a str,
    node: &'a str,
    primary: &'a str,
    /// For how long the primary has taken writes since the standby's last copy, if that is known.
    loss: Option<Duration>,
}

/// A site without a usable primary. No server can take writes until the operator chooses whose data counts.
pub struct Vacancy<'a> {
    app: &'a str,
    /// A server that was the primary, but whose data is older than a standby's or whose state is lost.
    older: Option<&'a str>,
    /// The server with the newest data, whether or not it is running.
    newest: &'a str,
    /// The running server with the newest data. It is the one that reports the vacancy.
    pub reporter: &'a str,
}

impl AppDecision {
    /// The primary to show in reports. `None` if there is none, or if it is this node, `me`, and this node has to
    /// refuse writes for now.
    pub fn confirmed_primary(&self, me: &str) -> Option<&str> {
        // `is_only_writer` is set on the primary of a site with read-only standbys. `is_primary` also requires that it
        // may take writes now.
        let is_in_doubt = self.instance(me).is_some_and(|own| own.is_only_writer && !is_primary(own));
        if is_in_doubt { None } else { self.primary.as_deref() }
    }

    /// The site's vacancy, if it has a read-only standby and no primary with usable data.
    pub fn vacancy(&self) -> Option<Vacancy<'_>> {
        let primary = self.instances.iter().find(|server| server.is_only_writer);
        // The site is vacant if its primary lacks data that a standby has, or if no primary is known at all.
        let is_vacant = primary.map_or(self.primary.is_none(), |primary| primary.stage.lacks_data());
        if !self.has_read_only_standby || !is_vacant {
            return None;
        }

        let running = || self.instances.iter().filter(|server| server.member.is_running());
        let newest = with_newest_data(self.instances.iter())?;
        // Without a primary, name a running server that lacks data.
        let older = primary
            .or_else(|| running().find(|server| server.stage.lacks_data() && server.node != newest.node));
        Some(Vacancy {
            app: &self.name,
            older: older.map(|server| &*server.node),
            newest: &newest.node,
            reporter: &with_newest_data(running())?.node,
        })
    }

    /// The standby that serves in place of the primary, either through DNS or because the primary hands its visitors
    /// over.
    pub fn stand_in(&self) -> Option<StandIn<'_>> {
        // No handler publishes the app.
        if !self.has_jobs {
            return None;
        }
        let primary = self.primary.as_deref()?;
        // `is_out` means that the application on a server should get no visitors.
        let hands_over = self.instance(primary).is_some_and(is_out);

        // Look among the desired servers. If the primary hands over, also look among the *spares*, the healthy servers
        // that only `publish_max` keeps out of DNS.
        let desired = self.overall.desired.as_deref()?.iter();
        let spares = if hands_over { &self.overall.spares[..] } else { &[] };
        let spares = spares.iter().map(|(address, _)| address);
        let mut servers = desired.chain(spares).filter_map(|address| self.instance(&address.node));
        let standby = servers.find(|server| *server.node != *primary && !is_out(server))?;

        let is_read_only = self.has_read_only_standby && !self.instances.iter().any(takes_writes);
        let is_dead = self.instance(primary).is_some_and(|server| !server.member.is_running());
        let has_copy = self.has_copy_ages && standby.copied_at > 0;
        let loss =
            has_copy.then(|| Duration::from_secs(self.writes_until.saturating_sub(standby.copied_at.into())));
        let promotion = (is_read_only && is_dead).then_some(Promotion {
            app: &self.name,
            node: &standby.node,
            primary,
            loss,
        });
        Some(StandIn { node: &standby.node, primary, is_read_only, instance: standby, promotion })
    }

    /// Whether the standby `node` may get visitors now: the primary is in trouble, or DNS is to have the standby.
    pub fn may_need(&self, node: &str) -> bool {
        let primary = self.instances.iter().find(|server| server.is_only_writer);
        primary.is_some_and(|primary| {
            is_out(primary) || !is_trusted_with_reads(primary, &self.overall) || self.overall.desires(node)
        })
    }
}

/// The age of a standby's last complete copy of the data, in seconds. `None` before its first copy. The time of the
/// copy comes from the standby's clock.
pub fn copy_age(standby: &Instance, unix_now: u64) -> Option<u64> {
    if standby.copied_at > 0 { Some(unix_now.saturating_sub(standby.copied_at.into())) } else { None }
}

/// The server with the latest copy of the data. Those that lack data come last.
fn with_newest_data<'a>(servers: impl Iterator<Item = &'a Instance>) -> Option<&'a Instance> {
    servers.max_by_key(|server| (!server.stage.lacks_data(), server.copied_at))
}

impl fmt::Display for StandIn<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let writes = if self.is_read_only { ", and refuses writes" } else { "" };
        write!(f, "the standby {} serves instead of {}{writes}", self.node, self.primary)
    }
}

impl fmt::Display for Promotion<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { app, node, primary, .. } = self;
        write!(f, "If {primary} will not return soon, run `picored promote {app}` on {node}")?;
        match self.loss {
            Some(loss) => write!(f, ", which loses up to {} of writes", duration(loss)),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Vacancy<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { app, newest, .. } = self;
        match self.older {
            Some(older) => write!(
                f,
                "{older} has older data than {newest}, so no server accepts writes. To keep the newer data, run \
                 `picored promote {app}` on {newest}. To go on with the older data, run `picored promote {app} --force` \
                 on {older}"
            ),
            None => write!(
                f,
                "no server is the primary, so none accepts writes. Run `picored promote {app}` on {newest}"
            ),
        }
    }
}
