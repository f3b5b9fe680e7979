//! Tests `nsupdate` behind a proxy that loses updates or answers.

use std::net::UdpSocket;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;

use rustix::process::{Pid, Signal, kill_process};

use super::{Bind, with_bind};
use crate::support::{code, run, text};

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    /// The proxy itself answers that the update is done.
    FalseSuccess,
    /// The update arrives, and nothing more is answered.
    SilentFromUpdate,
    /// The update is answered, and nothing after it.
    SilentAfterUpdate,
}

/// Makes the handler use a proxy. The channel gets a message when the proxy first keeps silent.
fn behind_proxy(bind: &Bind, handler: &mut Command, fault: Fault) -> Receiver<()> {
    let [front, back] = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").expect("a port"));
    back.connect(("127.0.0.1", bind.port)).expect("loopback");
    handler.env("DNS_PORT", front.local_addr().expect("bound").port().to_string());

    let (silence, receiver) = mpsc::channel();
    thread::spawn(move || {
        let (mut buffer, mut has_updated) = ([0; 2_048], false);
        while let Ok((mut length, client)) = front.recv_from(&mut buffer) {
            let is_update = buffer[2] >> 3 & 15 == 5;
            if is_update && fault == Fault::FalseSuccess {
                buffer[2] |= 0x80;
                buffer[4..12].fill(0);
                length = 12;
            } else {
                back.send(&buffer[..length]).expect("loopback");
                length = back.recv(&mut buffer).expect("BIND answers");
                if has_updated || (is_update && fault == Fault::SilentFromUpdate) {
                    let _ = silence.send(());
                    has_updated = true;
                    continue;
                }
                has_updated = is_update;
            }
            front.send_to(&buffer[..length], client).expect("loopback");
        }
    });
    receiver
}

#[test]
fn an_update_that_is_accepted_but_not_applied_exits_with_75() {
    with_bind(|bind, shell| {
        assert_eq!(run(&mut bind.handler(shell, "192.0.2.1")).0, 0);
        for set in ["192.0.2.2", ""] {
            let mut handler = bind.handler(shell, set);
            behind_proxy(bind, handler.env("DNS_ALLOW_EMPTY", "1"), Fault::FalseSuccess);
            let (exit, said) = run(&mut handler);
            assert!(exit == 75 && said.contains("is not signed"), "{exit}: {said}");

            let (exit, said) = run(handler.env_remove("DNS_KEY_FILE"));
            assert!(
                exit == 75 && said.contains("still differ, www.example.test A: 192.0.2.1"),
                "{exit}: {said}"
            );
        }
    });
}

#[test]
fn a_server_that_hangs_between_question_and_update_exits_with_75() {
    with_bind(|bind, shell| {
        let mut handler = bind.handler(shell, "192.0.2.1");
        behind_proxy(bind, handler.env("DNS_TIMEOUT", "4"), Fault::SilentFromUpdate);
        let (exit, said) = run(&mut handler);
        assert!(
            exit == 75 && said.contains("may have applied this: www.example.test: would add A"),
            "{exit}: {said}"
        );
    });
}

/// The operator must be able to find out what a run has changed before its timeout.
#[test]
fn a_terminated_run_reports_what_it_may_have_changed() {
    with_bind(|bind, shell| {
        for (fault, set, said) in [
            (
                Fault::SilentFromUpdate,
                "192.0.2.1",
                "may have applied this: www.example.test: would add A 192.0.2.1",
            ),
            (
                Fault::SilentAfterUpdate,
                "192.0.2.1 192.0.2.2",
                "Changes already made: www.example.test: added A 192.0.2.2",
            ),
        ] {
            let mut handler = bind.handler(shell, set);
            let silence = behind_proxy(bind, handler.env("DNS_TIMEOUT", "120"), fault);
            let child = handler.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("starts");
            silence.recv_timeout(std::time::Duration::from_mins(1)).expect("the handler sends its update");

            kill_process(Pid::from_child(&child), Signal::TERM).expect("our child");
            let output = child.wait_with_output().expect("it ends");
            assert!(code(&output) == 75 && text(&output).contains(said), "{}", text(&output));
        }
    });
}
