//! `status --prometheus`: this node's figures in Prometheus's text format.
//!
//! Each node reports only its own figures, so a sum over all nodes counts nothing twice. For that reason, a handler's
//! last run is reported only by the node that runs the handler. The sites' states and uptime are the exception: all
//! nodes report the same.
//!
//! This file has the metrics about the node and its handlers, and `apps.rs` those about the apps.

mod apps;
mod format;

use crate::control::{Handler, LastRun, Status};
use crate::delivery::Where;
use crate::history::archive::report::UptimeReport;
use format::{Metrics, Series};

/// Formats all metrics. `status` is `None` if the daemon has not answered.
pub fn text(status: Option<(&Status, &UptimeReport<'_>)>) -> String {
    let mut out = Metrics::default();
    out.one("up", "Whether the daemon answers.", Some(status.is_some().into()));
    if let Some((status, report)) = status {
        add_cluster(&mut out, status);
        add_daemon(&mut out, status);
        apps::add_instances(&mut out, status);
        apps::add_states(&mut out, status);
        add_handlers(&mut out, status);
        apps::add_uptime(&mut out, report);
    }
    out.0
}

/// Adds the metrics about this node's place in the cluster.
fn add_cluster(out: &mut Metrics, status: &Status) {
    // As is usual in Prometheus, `info` is always 1, and its labels carry the information.
    let info = Series::flag(vec![&status.node, &status.cluster, &status.version], true);
    let has_quorum = status.quorum.as_ref().map(|quorum| quorum.has.into());
    let members =
        status.members.by_state().map(|(state, count)| Series::new(vec![state.as_str()], Some(count)));

    out.add("info", "The names and the version.", &["node", "cluster", "version"], vec![info]);
    out.one("status", "0 is OK, 1 is degraded, 2 is critical.", Some(status.code.into()));
    // `waiting` is the reason why this node may make no changes.
    out.one("may_act", "Whether this node may make changes.", Some(status.waiting.is_none().into()));
    out.one("quorum", "Whether this node has quorum.", has_quorum);
    out.one("witnesses_answering", "Witnesses that answer this node.", status.witnesses_answering);
    out.add("members", "Members as this node sees them.", &["state"], members.into());
}

/// Adds the metrics about the daemon's process and its traffic.
fn add_daemon(out: &mut Metrics, status: &Status) {
    let own = status.servers.iter().find(|server| server.node == status.node);
    let has_packet_loss = own.map(|own| own.packet_loss.into());
    let bad_messages = status.counters.as_ref().map(|counters| counters.bad.values().sum());

    out.one("uptime_seconds", "The time since the daemon started.", Some(status.uptime_secs));
    out.one("resident_memory_bytes", "The daemon's memory.", Some(status.rss_kib * 1024));
    out.one("stalls_total", "Stalls of more than 2 s.", Some(status.loop_late.count));
    out.one("packet_loss", "Whether this server has heavy packet loss.", has_packet_loss);
    out.one("bad_messages_total", "Invalid gossip messages, as with a wrong key.", bad_messages);
}

/// Adds the metrics about each handler and its last run.
fn add_handlers(out: &mut Metrics, status: &Status) {
    let runner = by_handler(status, |handler| Some(is_runner(status, handler).into()));
    let failures = by_handler(status, |handler| Some(handler.failures_in_a_row.into()));
    let gave_up = by_handler(status, |handler| Some(handler.gave_up.into()));
    let last_ok = by_handler(status, |handler| Some(last_run(status, handler)?.ok.into()));
    let last_start = by_handler(status, |handler| Some(last_run(status, handler)?.started));

    let labels = &["handler", "app"];
    out.add("handler_runner", "Whether this node runs the handler.", labels, runner);
    out.add("handler_failures", "Failed runs in a row here.", labels, failures);
    out.add("handler_gave_up", "Whether the handler gave up here.", labels, gave_up);
    out.add("handler_last_run_ok", "Whether the last run succeeded.", labels, last_ok);
    out.add("handler_last_run_timestamp_seconds", "When the last run began.", labels, last_start);
}

/// One series for each handler and app.
fn by_handler(status: &Status, number: impl Fn(&Handler) -> Option<u64>) -> Vec<Series<'_>> {
    let mut all = Vec::new();
    for handler in &status.handlers {
        let app = handler.app.as_deref().unwrap_or_default();
        all.push(Series::new(vec![&handler.name, app], number(handler)));
    }
    all
}

/// Whether this node runs the handler. Every node does, unless the handler's `where` setting, here `place`, is `one`.
fn is_runner(status: &Status, handler: &Handler) -> bool {
    handler.place != Where::One || handler.runner.as_ref() == Some(&status.node)
}

/// The handler's last run, if that has ended and this node is the runner.
fn last_run<'a>(status: &Status, handler: &'a Handler) -> Option<&'a LastRun> {
    if !is_runner(status, handler) {
        return None;
    }
    handler.last_run.as_ref().filter(|run| run.exit.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Strain;
    use crate::control::{App, Instance};
    use crate::safety::ranking::Verdict;
    use crate::safety::ranking::site::SiteState;

    #[test]
    fn only_the_sites_state_and_this_servers_verdict_and_strain_are_set() {
        let instance = |node: &str, strain: Strain| Instance {
            node: node.into(),
            verdict: Verdict::Flaky.into(),
            strain: Some(strain.into()),
            ..Instance::default()
        };
        let instances = vec![instance("fra1", Strain::Flaky), instance("par1", Strain::Kept)];
        let web = App { name: "web".into(), site: SiteState::Overloaded.into(), instances, ..App::default() };

        let mut metrics = Metrics::default();
        apps::add_states(&mut metrics, &Status { node: "par1".into(), apps: vec![web], ..Status::default() });

        let set: Vec<&str> = metrics.0.lines().filter_map(|line| line.strip_suffix(" 1")).collect();
        assert_eq!(
            set,
            [
                r#"picored_site_state{app="web",state="overloaded"}"#,
                r#"picored_app_verdict{app="web",verdict="flaky"}"#,
                r#"picored_app_strain{app="web",strain="kept"}"#
            ]
        );
        assert!(metrics.0.contains(r#"picored_site_state{app="web",state="down"} 0"#));
    }
}
