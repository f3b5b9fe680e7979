use super::wording::APACHE_CAVEAT;
use super::*;

fn report(node: &str, protection: Protection, faults: &[&str]) -> HandOverReport {
    let faults = faults.iter().map(|&fault| fault.into()).collect();
    let site = SiteResult { app: "web".into(), protection, faults, ..SiteResult::default() };
    HandOverReport { node: node.into(), sites: vec![site], advice: OperatorAdvice::default() }
}

#[test]
fn a_missing_line_is_a_fault_only_once_another_server_has_it() {
    let lacking = || report("a", Protection::Off, &["no line"]);
    assert_eq!(HandOverReport::for_deploy(&[lacking()]), [""; 0]);
    assert!(
        HandOverReport::for_deploy(&[lacking(), report("b", Protection::On, &[])])[0]
            .ends_with("\n  a: no line")
    );
}

#[test]
fn it_works_only_if_the_daemon_agrees() {
    let faults = |by_daemon: Protection| {
        let mut report = report("a", Protection::On, &[]);
        report.note_disputes(&[App { name: "web".into(), hand_over: by_daemon.into(), ..App::default() }]);
        report.sites[0].faults.join("\n")
    };
    assert_eq!(faults(Protection::On), "");
    assert!(faults(Protection::Broken).contains("reports `broken`"));
}

#[test]
fn both_ways_give_the_caveat_about_apache() {
    let plan = r#"{ "node": "a", "marks": "/marks", "peers": [], "sites": [] }"#;
    let mut apache = report("a", Protection::On, &[]);
    apache.sites[0].needs_mark = true;
    assert_eq!(apache.for_install(&crate::encoding::json::read(plan).unwrap(), false), [APACHE_CAVEAT]);
    assert_eq!(HandOverReport::for_deploy(&[apache]), [APACHE_CAVEAT]);
}
