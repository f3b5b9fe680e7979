//! Finds what a name's failover leaves out: records that no handler updates, and addresses that none publishes.
//!
//! For example, with `DNS_TYPES=A` the handler leaves a name's AAAA records alone, so visitors with IPv6 keep going to a
//! dead server. This file finds only such definite faults, for the daemon's regular test of DNS and for `why`. The set-up
//! also warns about records that may be intended, such as those for mail.

use core::fmt;
use core::net::IpAddr;

use domain::base::Rtype;

use super::compare::Comparison;
use super::message::{A, AAAA, Data, HTTPS};
use super::{DnsClient, Managed, managed};
use crate::collections::sorted_set;
use crate::safety::Waiver;

/// Something that a name's failover leaves out. `addrs` is never empty.
pub enum Unmanaged {
    /// The name has records of the type that `DNS_TYPES` leaves out.
    Records { name: String, addrs: Vec<IpAddr> },
    /// The name's HTTPS record has addresses of the servers in its `ipv4hint` or `ipv6hint`, which no handler updates.
    Hints { name: String, addrs: Vec<IpAddr> },
    /// The servers have addresses of the type that `DNS_TYPES` leaves out.
    Addresses(Vec<IpAddr>),
}

/// The error when no name server has answered with authority, or the time is up.
pub struct NoAnswer;

impl DnsClient {
    /// Finds the first thing that the name's failover leaves out. It asks the same name servers as `comparison` did.
    /// `known` has the addresses of all the app's servers.
    pub fn unmanaged(
        &mut self,
        name: &Managed<'_>,
        comparison: &Comparison,
        known: &[IpAddr],
    ) -> Result<Option<Unmanaged>, NoAnswer> {
        // A proxy has addresses of both types, whatever the servers behind it have. And the operator can turn this test off
        // in `safety.without`.
        if comparison.is_proxied || name.config.agent.safety.without.contains(&Waiver::AllRecords) {
            return Ok(None);
        }
        // `owner` is the name that has the records: the target of the CNAME, if there is one. `updaters` has an entry
        // for each handler that updates the name or that target.
        let owner = comparison.answer.alias.as_ref().unwrap_or(&name.name);
        let mut updaters = managed(name.config);
        updaters.retain(|other| other.name == name.name || other.name == *owner);

        // First: records of a type that none of those handlers writes.
        for kind in [A, AAAA] {
            if updaters.iter().any(|updater| updater.kinds().has(kind)) {
                continue;
            }
            let addrs = self.addresses_in(comparison, owner, kind).ok_or(NoAnswer)?;
            if !addrs.is_empty() {
                return Ok(Some(Unmanaged::Records { name: owner.clone(), addrs }));
            }
        }

        // Second: the servers' addresses in an HTTPS record.
        let mut hints = match self.addresses_in(comparison, owner, HTTPS) {
            Some(hints) => hints,
            // There was time for an answer, but none came. Old name servers refuse this type, so that counts as no
            // record.
            None if self.has_time() => Vec::new(),
            None => return Err(NoAnswer),
        };
        hints.retain(|addr| known.contains(addr));
        if !hints.is_empty() {
            return Ok(Some(Unmanaged::Hints { name: owner.clone(), addrs: hints }));
        }

        // Third: the servers' addresses of a type that no handler publishes.
        let left_out = sorted_set(known.iter().copied().filter(|&addr| !is_written(name, addr)).collect());
        Ok(if left_out.is_empty() { None } else { Some(Unmanaged::Addresses(left_out)) })
    }

    /// The addresses in the records of this type, at any of the servers. `None` if none answers with authority.
    fn addresses_in(&mut self, comparison: &Comparison, name: &str, kind: Rtype) -> Option<Vec<IpAddr>> {
        let mut replies = self.ask(&comparison.answer.asked, name, kind);
        replies.retain(|(_, reply)| reply.is_authoritative);
        if replies.is_empty() {
            return None;
        }

        let mut addrs = Vec::new();
        for record in replies.into_iter().flat_map(|(_, reply)| reply.records) {
            match record.data {
                Data::Address(addr) => addrs.push(addr),
                Data::Hints(hints) => addrs.extend(hints),
                _ => {}
            }
        }
        Some(sorted_set(addrs))
    }
}

/// Whether any handler of the name's apps publishes addresses of the same type as `addr`. A handler without
/// `DNS_TYPES`, such as one that does not write to DNS at all, counts for both types.
fn is_written(name: &Managed<'_>, addr: IpAddr) -> bool {
    name.config.agent.handlers.iter().any(|handler| {
        let has_app = name.handler.apps.iter().any(|app| handler.has_app(app));
        handler.mode.publishes() && has_app && Managed { handler, ..name.clone() }.has_type_of(addr)
    })
}

/// The text fits into a tag. It names the fault before the remedy, because alerts cut it short.
impl fmt::Display for Unmanaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Records { addrs, .. } | Self::Hints { addrs, .. } | Self::Addresses(addrs)) = self;
        let kind = if addrs[0].is_ipv4() { "A" } else { "AAAA" };
        let listed = match addrs.len() {
            1 => addrs[0].to_string(),
            count => format!("{} and {} more", addrs[0], count - 1),
        };

        match self {
            Self::Records { name, .. } => write!(
                f,
                "{kind} records of {name} get no failover ({listed}); delete them, or list the addresses in \
                 \"nodes\" and remove DNS_TYPES"
            ),
            Self::Hints { name, .. } => write!(
                f,
                "the HTTPS record of {name} gets no failover ({listed}); remove its ipv4hint and ipv6hint"
            ),
            Self::Addresses(_) => write!(
                f,
                "DNS_TYPES keeps the servers' {kind} records out of DNS ({listed}); remove DNS_TYPES, or take the \
                 addresses out of \"publish\""
            ),
        }
    }
}
