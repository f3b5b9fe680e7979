//! The probes with which this node, as an observer, tests whether visitors can reach another server.
//!
//! With the setting `"outside": "auto"` only the port is tested. A port that is closed on most servers is then *closed by
//! choice*, for example because the firewall admits only a CDN, and is probed less.
//!
//! `own.policy.outside` has the settings of the observers, and `own.policy.verify` the request that tests the app.

use core::net::IpAddr;

use crate::agent::OwnApp;
use crate::agent::probes::ProbeBuilder;
use crate::check::attempt::Target;
use crate::safety::Verify;
use crate::safety::outside::{Observation, Outside, Reports, Verdict};
use crate::safety::ranking::Instance;
use crate::safety::verify::{ProbeKey, Purpose, WantedProbe};

/// The most addresses of other servers that one probe tries. One answer is enough.
const OTHER_ADDRESSES_MAX: usize = 4;

/// The probe of an observed server. While it fails, a second probe asks servers that are known to be reachable. If
/// those answer, the failure is not the fault of this node's own network.
pub fn server_probes(
    builder: ProbeBuilder<'_>,
    reports: &Reports,
    instance: &Instance,
    observation: &Observation,
) -> [Option<WantedProbe>; 2] {
    let ProbeBuilder { own, app, me } = builder;
    let (Some(outside), Some(verify)) = (&own.policy.outside, &own.policy.verify) else {
        return [None, None];
    };
    let probe = builder.endpoint(instance, Purpose::Observed);
    let first = probe.and_then(|probe| as_observed(own, reports, observation, probe));
    let every = observation.interval(outside, own.policy.hold_up);

    if reports.is_closed_by_choice() {
        return [first, None];
    }

    // The second probe asks the healthy, reachable servers other than this one and the observed one.
    let second = observation.failing_since.map(|since| {
        let others = app.instances.iter().filter(|other| *other.node != *me && other.node != instance.node);
        let reachable =
            others.filter(|other| other.is_good() && reports.verdict(&other.node) == Verdict::Reachable);
        let addrs = reachable.flat_map(|other| &other.addrs);
        // An answer over IPv4 says nothing about this node's IPv6.
        let addrs =
            addrs.filter(|addr| instance.addrs.iter().any(|observed| observed.is_ipv4() == addr.is_ipv4()));
        let targets = addrs.take(OTHER_ADDRESSES_MAX).map(|addr| endpoint(outside, verify, *addr));
        let targets = Vec::from_iter(targets).into();
        let key = ProbeKey::node(&app.name, &instance.node, Purpose::OtherServers);
        WantedProbe {
            key,
            since,
            targets,
            healthy_peers: Vec::new().into(),
            request: None,
            needs_reply: false,
            every,
        }
    });
    [first, second.filter(|probe| !probe.targets.is_empty())]
}

/// The probe of one address of an observed server that has several.
pub fn address_probe(
    builder: ProbeBuilder<'_>,
    reports: &Reports,
    addr: IpAddr,
    observation: &Observation,
) -> Option<WantedProbe> {
    let key = ProbeKey::node(&builder.app.name, &observation.node, Purpose::Observed);
    let probe = builder.probe(key, observation.since, &mut core::iter::once(addr))?;
    as_observed(builder.own, reports, observation, probe)
}

/// Adapts a probe of the verify rule to the outside rule, which has its own interval and may only test the port.
fn as_observed(
    own: &OwnApp,
    reports: &Reports,
    observation: &Observation,
    probe: WantedProbe,
) -> Option<WantedProbe> {
    let outside = own.policy.outside?;
    // If the port is closed by choice and this node already reports the server as unreachable, the regular interval is
    // enough. Otherwise the observation chooses the interval.
    let every = if reports.is_closed_by_choice() && observation.is_reported() {
        outside.interval
    } else {
        observation.interval(&outside, own.policy.hold_up)
    };

    let mut probe =
        WantedProbe { since: observation.since, every, needs_reply: observation.is_proof, ..probe };
    // With `auto`, only connect to the port. There is then no response to compare with those of healthy peers.
    if outside.is_auto && !observation.is_proof {
        probe.request = None;
        probe.healthy_peers = Vec::new().into();
    }
    Some(probe)
}

/// What is probed at `addr`: only the port, or the app itself.
pub fn endpoint(outside: &Outside, verify: &Verify, addr: IpAddr) -> Target {
    if outside.is_auto { verify.port_at(addr) } else { verify.target(addr) }
}
