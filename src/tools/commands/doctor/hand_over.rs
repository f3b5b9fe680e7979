//! Tests the hand-over. A fault is only a note, because failover works without it.

use std::path::Path;

use super::report::{Report, Test};
use crate::safety::hand_over::Protection;
use crate::text::alike;
use crate::tools::hand_over::lines;
use crate::tools::hand_over::plan::Plan;
use crate::tools::hand_over::proof::Tester;

pub fn test(report: &mut Report, config: &Path) {
    report.begin(Test::HandOver, "");
    let plan = match Plan::read(config) {
        Ok(Some(plan)) => plan,
        Ok(None) => return,
        Err(why) => return report.note(&why),
    };

    let mut tester = Tester::new(&plan);
    let (mut lacking, mut lacks_pools) = (Vec::new(), false);
    for site in &plan.sites {
        let proof = tester.test(site);
        report.begin(Test::HandOver, &site.app);

        match proof.protection {
            Protection::Off => {}
            Protection::Broken | Protection::Partly => {
                proof.faults.iter().for_each(|fault| report.note(fault))
            }
            Protection::On => {
                let peers = Vec::from_iter(plan.peers_of(site).iter().map(|(_, peer)| &*peer.node));
                report.ok(&format!("a request was handed over to {}", peers.join(", ")));
            }
        }
        lacks_pools |= proof.lacks_pools;
        if proof.lacks_line {
            lacking.push(proof.app);
        }
    }

    report.begin(Test::HandOver, "");
    if lacks_pools {
        report.note(
            "nginx makes a new connection for each request that it hands over; to keep them, add \
             `include /etc/picored-web/nginx-http.conf;` to its http block",
        );
    }
    if !lacking.is_empty() {
        for line in lines() {
            report.note(&format!(
                "off for {}; add this line and reload {}",
                alike::few(&lacking),
                line.advice
            ));
        }
    }
}
