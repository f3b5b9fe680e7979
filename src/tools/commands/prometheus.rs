//! `status --prometheus`: this node's figures in Prometheus's text format.
//!
//! Every node reports itself, so a sum over all nodes counts nothing twice. Only its runner reports a handler's last run.
//! The sites' states and uptime are the exception: all nodes report the same.

use serde_json::Value;

use crate::check::{AppState, Strain};
use crate::control::{App, Handler, Instance, LastRun, NOT_SERVED, Status};
use crate::delivery::Where;
use crate::encoding::json;
use crate::history::archive::report::{Figures, UptimeReport};
use crate::safety::ranking::Verdict;
use crate::safety::ranking::site::SiteState;

/// One line of a metric: the values of its labels, and its number. A number of `None` leaves the line out.
type Series<'a> = (Vec<&'a str>, Option<Value>);

/// Formats all metrics. `status` is `None` if the daemon has not answered.
pub fn text(status: Option<(&Status, &UptimeReport<'_>)>) -> String {
    let mut out = Metrics::default();
    out.one("up", "Whether the daemon answers.", Some(status.is_some().into()));
    if let Some((status, report)) = status {
        out.node(status);
        out.apps(status);
        out.sites(status);
        out.handlers(status);
        out.uptime(report);
    }
    out.0
}

#[derive(Default)]
struct Metrics(String);

impl Metrics {
    fn node(&mut self, status: &Status) {
        let info = vec![(vec![&*status.node, &status.cluster, &status.version], Some(1.into()))];
        self.add("info", "The names and the version.", &["node", "cluster", "version"], info);
        self.one("status", "0 is OK, 1 is degraded, 2 is critical.", Some(status.code.into()));
        self.one("may_act", "Whether this node may make changes.", Some(status.waiting.is_none().into()));
        self.one("quorum", "Whether this node has quorum.", status.quorum.as_ref().map(|it| it.has.into()));
        // A daemon of version 0.3 or earlier has the number only in `witness`.
        let of_old_daemon = || status.witness.as_ref()?.split('/').next()?.parse().ok();
        let witnesses = status.witnesses_answering.or_else(of_old_daemon);
        self.one("witnesses_answering", "Witnesses that answer this node.", witnesses);
        let members =
            status.members.by_state().map(|(state, count)| (vec![state.as_str()], Some(count.into()))).into();
        self.add("members", "Members as this node sees them.", &["state"], members);
        self.one("uptime_seconds", "The time since the daemon started.", Some(status.uptime_secs));
        self.one("resident_memory_bytes", "The daemon's memory.", Some(status.rss_kib * 1024));
        self.one("stalls_total", "Stalls of more than 2 s.", Some(status.loop_late.count));
        let own = status.servers.iter().find(|server| server.node == status.node);
        self.one(
            "packet_loss",
            "Whether this server has heavy packet loss.",
            own.map(|own| own.packet_loss.into()),
        );
        let bad = status.counters.as_ref().map(|it| it.bad.values().sum());
        self.one("bad_messages_total", "Invalid gossip messages, as with a wrong key.", bad);
    }

    fn apps(&mut self, status: &Status) {
        let mut add = |name, help, value: &dyn Fn(&App) -> u64| {
            let served = status.apps.iter().filter(|app| app.state != NOT_SERVED);
            self.add(
                name,
                help,
                &["app"],
                served.map(|app| (vec![&*app.name], Some(value(app).into()))).collect(),
            );
        };
        add("app_up", "Whether the app is up here.", &|app| (app.state == AppState::Up).into());
        add("app_maintenance", "Whether the app is in maintenance here.", &|app| {
            (app.state == AppState::Maint || own_instance(status, app).withdrawn_by.is_some()).into()
        });
        add("app_wanted", "Whether this server should be published.", &|app| {
            own_instance(status, app).published.into()
        });
        let days =
            status.apps.iter().map(|app| (vec![&*app.name], app.certificate_days.map(Into::into))).collect();
        self.add("app_certificate_days", "Days until the certificate here expires.", &["app"], days);
        let ages = status
            .apps
            .iter()
            .map(|app| (vec![&*app.name], own_instance(status, app).copy_age_secs.map(Into::into)))
            .collect();
        self.add("app_copy_age_seconds", "The age of this standby's copy of the data.", &["app"], ages);
    }

    /// Adds the sites' states and this server's verdicts. Every possible state has a series, so that none appears or
    /// vanishes. An older daemon reports none of these.
    fn sites(&mut self, status: &Status) {
        let mut states = Vec::new();
        let mut verdicts = Vec::new();
        let mut strains = Vec::new();
        for app in status.apps.iter().filter(|app| !app.site.is_empty()) {
            let sample = |label, is_set: bool| (vec![&*app.name, label], Some(u8::from(is_set).into()));
            states.extend(SiteState::ALL.map(|state| sample(state.as_str(), app.site == state)));

            if let Some(own) = app.instances.iter().find(|instance| instance.node == status.node) {
                if !own.verdict.is_empty() {
                    verdicts
                        .extend(Verdict::ALL.map(|verdict| sample(verdict.as_str(), own.verdict == verdict)));
                }
                strains.extend(
                    Strain::ALL.map(|strain| sample(strain.as_str(), own.strain == Some(strain.into()))),
                );
            }
        }

        self.add("site_state", "Whether the site is in this state.", &["app", "state"], states);
        self.add("app_verdict", "Whether this server has this verdict.", &["app", "verdict"], verdicts);
        self.add(
            "app_strain",
            "Whether the app fails some checks here, by verdict.",
            &["app", "strain"],
            strains,
        );
    }

    fn handlers(&mut self, status: &Status) {
        let mut add = |name, help, value: &dyn Fn(&Handler) -> Option<u64>| {
            let all = status.handlers.iter();
            let samples = all.map(|it| {
                (vec![&*it.name, it.app.as_deref().unwrap_or_default()], value(it).map(Into::into))
            });
            self.add(name, help, &["handler", "app"], samples.collect());
        };
        add("handler_runner", "Whether this node runs the handler.", &|handler| {
            Some(is_runner(status, handler).into())
        });
        add("handler_failures", "Failed runs in a row here.", &|handler| {
            Some(handler.failures_in_a_row.into())
        });
        add("handler_gave_up", "Whether the handler gave up here.", &|handler| Some(handler.gave_up.into()));
        add("handler_last_run_ok", "Whether the last run succeeded.", &|handler| {
            Some(last_run(status, handler)?.ok.into())
        });
        add("handler_last_run_timestamp_seconds", "When the last run began.", &|handler| {
            Some(last_run(status, handler)?.started)
        });
    }

    fn uptime(&mut self, report: &UptimeReport<'_>) {
        let mut add = |name, help, value: &dyn Fn(&Figures) -> Option<f64>| {
            let mut samples = Vec::new();
            for app in &report.apps {
                let periods = app.periods.iter().zip(["1d", "30d", "90d"]);
                samples
                    .extend(periods.map(|(it, period)| (vec![app.name, period], value(it).map(Into::into))));
            }
            self.add(name, help, &["app", "period"], samples);
        };
        add("site_uptime_ratio", "The uptime that visitors had.", &|it| it.site);
        add("average_server_uptime_ratio", "The uptime of the average server.", &|it| it.average_server);
        add("site_lost_seconds", "The downtime that visitors had.", &|it| {
            it.site.and(Some(it.lost_ms as f64 / 1e3))
        });
        add("unseen_seconds", "The time that no server has seen.", &|it| Some(it.unseen_secs as f64));
    }

    /// Adds a metric without labels.
    fn one(&mut self, name: &str, help: &str, value: Option<u64>) {
        self.add(name, help, &[], vec![(Vec::new(), value.map(Into::into))]);
    }

    /// Adds a metric with its `HELP` and `TYPE` lines. It is left out entirely if no series has a number.
    fn add(&mut self, name: &str, help: &str, labels: &[&str], samples: Vec<Series<'_>>) {
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        let mut head = format!("# HELP picored_{name} {help}\n# TYPE picored_{name} {kind}\n");
        for (values, number) in samples {
            let Some(number) = number else { continue };
            // Names cannot contain a quote, a backslash or a newline, so nothing needs an escape.
            let pairs: Vec<String> =
                labels.iter().zip(values).map(|(key, it)| format!("{key}=\"{it}\"")).collect();
            let pairs = if pairs.is_empty() { String::new() } else { format!("{{{}}}", pairs.join(",")) };
            self.0 +=
                &format!("{}picored_{name}{pairs} {}\n", core::mem::take(&mut head), json::text(&number));
        }
    }
}

/// This node's instance of the app, or an empty one if it has none.
fn own_instance(status: &Status, app: &App) -> Instance {
    app.instances.iter().find(|instance| instance.node == status.node).cloned().unwrap_or_default()
}

/// Whether this node runs the handler.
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
    use crate::control::Instance;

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
        metrics.sites(&Status { node: "par1".into(), apps: vec![web], ..Status::default() });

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
