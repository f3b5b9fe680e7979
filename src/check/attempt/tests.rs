use core::net::SocketAddr;

use super::*;
use crate::limits::REASON_MAX;

fn exec(warn_ok: bool) -> ExecTarget {
    ExecTarget { argv: vec!["/usr/lib/nagios/plugins/check_disk".into(), "-w".into()], warn_ok }
}

fn fails(exit: Exit, output: &str) -> String {
    let outcome = exec_outcome(&exec(false), &exit, output.as_bytes());
    assert!(!outcome.passed());
    outcome.text().into()
}

#[test]
fn only_the_trampoline_can_report_a_lack_of_resources() {
    let outcome = |output: &[u8]| exec_outcome(&exec(false), &Exit::Code(117), output);
    std::assert_matches!(outcome(b"picored: cannot run /bin/x: out of memory"), Outcome::NoResources(_));
    assert_eq!(outcome(b"needs cleaning"), Outcome::Fail("exit 117: needs cleaning".into()));
}

#[test]
fn exit_0_passes_with_the_program_output() {
    assert_eq!(exec_outcome(&exec(false), &Exit::Code(0), b"DISK OK\n"), Outcome::Pass("DISK OK".into()));
    assert_eq!(exec_outcome(&exec(false), &Exit::Code(0), b""), Outcome::Pass("exit 0".into()));
}

#[test]
fn a_warning_passes_only_with_warn_ok() {
    let warning = Exit::Code(1);
    assert!(!exec_outcome(&exec(false), &warning, b"DISK WARNING").passed());
    let outcome = exec_outcome(&exec(true), &warning, b"DISK WARNING");
    assert_eq!(outcome, Outcome::Pass("exit 1: DISK WARNING".into()));
    assert!(!exec_outcome(&exec(true), &Exit::Code(2), b"").passed());
}

#[test]
fn failures_carry_their_reason() {
    assert_eq!(fails(Exit::Code(2), "DISK CRITICAL\n"), "exit 2: DISK CRITICAL");
    assert_eq!(fails(Exit::Code(2), "DISK CRITICAL | /=9538MB;9000"), "exit 2: DISK CRITICAL");
    assert_eq!(fails(Exit::Code(3), ""), "exit 3");
    assert_eq!(fails(Exit::Signal(9), ""), "killed by signal 9");
    let missing = Exit::NotStarted("no such file".into());
    assert_eq!(fails(missing, ""), "cannot run /usr/lib/nagios/plugins/check_disk: no such file");
}

#[test]
fn output_becomes_one_short_line_without_control_characters() {
    assert_eq!(clean(b"  a\x1b[31m\tb\r\n\nc\x00d "), "a [31m b c d");
    assert_eq!(clean("é".repeat(200).as_bytes()), "é".repeat(98) + "…");
    assert_eq!(clean(format!("x{}", "é".repeat(200)).as_bytes()), format!("x{}…", "é".repeat(98)));
    assert_eq!(clean(format!("{}\n", "x".repeat(200)).as_bytes()), "x".repeat(200));
    assert!(clean(&[0xff; 1_000]).len() <= REASON_MAX);
    assert!(clean(&[0xff; 150]).len() <= REASON_MAX);
}

#[test]
fn targets_are_displayed_with_their_kind() {
    let addr: SocketAddr = ([127, 0, 0, 1], 80).into();
    let http = HttpTarget::new(addr, "localhost", "/health");
    assert_eq!(Target::Tcp(addr).to_string(), "tcp 127.0.0.1:80");
    assert_eq!(Target::Http(http.into()).to_string(), "http://127.0.0.1:80/health");
    assert_eq!(Target::Unix("/run/app.sock".into()).to_string(), "unix /run/app.sock");
    let exec = Target::Exec(Box::new(exec(false)));
    assert_eq!(exec.to_string(), "exec /usr/lib/nagios/plugins/check_disk -w");
}

#[test]
fn an_expiry_is_near_only_well_after_the_usual_renewal() {
    // In hours: the lifetime, what is left at a late renewal, and what is left when the alarm must be on.
    for (lifetime, renewal, alarm) in
        [(160, 48, 15), (90 * 24, 20 * 24, 8 * 24), (398 * 24, 15 * 24, 13 * 24)]
    {
        let is_near = |left: u64| Expiry::new(0, lifetime * 3_600, (lifetime - left) * 3_600).is_near;
        assert_eq!([renewal, alarm].map(is_near), [false, true], "{lifetime}");
    }
}
