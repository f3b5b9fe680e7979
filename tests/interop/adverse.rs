//! Sustained packet loss.

use std::env;
use std::rc::Rc;
use std::thread;
use std::time::Duration;

use crate::cell;
use crate::cell::{EVENTUALLY, Setting};
use crate::support::namespaces::net::Net;
use crate::support::namespaces::peer::Kind::{Picored, Serf};
use crate::watch::{Watch, cluster_from};

cell!(loss, "5 % packet loss", super::loss_);
/// The numbers of ordered (accuser, accused) pairs: those that include picored, and those between Serf agents.
const OURS: usize = 2 * 3;
const THEIRS: usize = 3 * 2 + 4 * 3;

fn loss_(setting: &Setting) -> String {
    let secs = env::var("INTEROP_LOSS_SECS");
    let secs = secs.map_or(120, |secs| secs.parse().expect("INTEROP_LOSS_SECS: seconds"));
    // The baseline is a separate cluster of four Serf agents, plus the agents in picored's cluster.
    let net = Rc::new(Net::new(8));
    let mixed = cluster_from(&net, 1, &[Serf, Serf, Serf, Picored], &setting.options());
    let alone = cluster_from(&net, 5, &[Serf, Serf, Serf, Serf], &setting.options());
    mixed.wait_for_agreement(EVENTUALLY);
    alone.wait_for_agreement(EVENTUALLY);
    let (watch, reference) = (Watch::new(&mixed), Watch::new(&alone));
    net.lose(5);
    thread::sleep(Duration::from_secs(secs));
    let (failures, suspicions) = (watch.verdicts(), watch.suspicions());
    let (alone_failed, suspected) = (reference.verdicts(), reference.suspicions().len());
    let refuted = [watch.refutations(Picored), watch.refutations(Serf), reference.refutations(Serf)];
    // Failed direct pings in the agents' logs prove that packets were lost.
    let logs = watch.logs().map(|(_, _, log)| log.matches("Failed ping: ").count());
    let lost: usize = logs.sum();
    assert!(lost > 0, "no ping of Serf's was lost");
    net.lose(0);
    // Now suspects can refute, and failed members come back.
    mixed.wait_for_agreement(Duration::from_mins(1));
    let ours = with_picored(&failures);
    let theirs = failures.len() - ours + alone_failed.len();
    let doubted = with_picored(&suspicions);
    let figures = format!(
        "false failures in {secs} s: {ours} in {OURS} pairs with picored, {theirs} in {THEIRS} pairs without; \
         {lost} pings lost; {doubted} of {} suspicions involve picored (Serf alone has {suspected}); \
         {} of {} refutations are picored's (Serf alone has {})",
        suspicions.len(),
        refuted[0],
        refuted[0] + refuted[1],
        refuted[2]
    );
    setting.note(&figures);
    // Both counts are usually zero.
    let allowed = (theirs * OURS).div_ceil(THEIRS);
    assert!(ours <= allowed, "{figures}; {failures:?}, {alone_failed:?}");
    figures
}

/// Counts the reports by or about picored.
fn with_picored(said: &[(&str, &str)]) -> usize {
    said.iter().filter(|(by, about)| [by, about].contains(&&"n4")).count()
}
