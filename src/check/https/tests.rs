use core::time::Duration;

use super::reply::WORDS;
use super::*;
use crate::check::attempt::{Body, Exit, Expiry, HttpTarget, Outcome, Remarks, Tls};
use proptest::prelude::*;

fn target(text: &str, flag: bool) -> HttpTarget {
    let file = || flag.then(|| text.into());
    let tls = Tls {
        ca_file: file(),
        client_cert: file(),
        any_certificate: flag,
        credentials: file(),
        is_probe: flag,
        is_handshake_only: flag,
    };
    HttpTarget {
        is_localhost: flag,
        extras: crate::check::attempt::Extras { headers: text.into(), proxy_protocol: flag, is_post: flag },
        status: vec![200, 401],
        body: if flag { Body::Contains(text.into()) } else { Body::Equals(text.into()) },
        tls: Some(Box::new(tls)),
        ..HttpTarget::new("[::1]:8443".parse().unwrap(), "www.example.com:8443", text)
    }
}

proptest! {
    #[test]
    fn a_request_arrives_unchanged_or_not_at_all(text in "[%025a=é\\x00\n]{0,12}", flag: bool) {
        let (target, timeout) = (target(&text, flag), Duration::from_millis(1_500));
        let trusted = Trusted(vec![text.into()]);
        let sent = String::from_utf8(request(&target, target.tls.as_ref().unwrap(), timeout, &trusted)).unwrap();
        prop_assert_eq!(parse_request(&sent), Some((target, timeout, trusted)));
        prop_assert!(sent.char_indices().all(|(at, _)| parse_request(&sent[..at]).is_none()));
        prop_assert_eq!(parse_request(&format!("newer=1\0{sent}")), None);
    }
}

#[test]
fn a_mismatch_keeps_its_certificate_and_is_a_wrong_answer_to_an_older_daemon() {
    let remarks = Remarks { certificate: Some(Expiry { at: 7, is_near: true }), ..Remarks::default() };
    let sent = Outcome::Mismatch("http 200, no".into(), remarks);
    let text = reply(&sent, None);

    assert_eq!(outcome(&Exit::Code(0), text.as_bytes()), sent);
    assert_eq!(text.lines().next(), Some("wrong http 200, no"));
}

#[test]
fn only_a_reply_in_due_form_says_anything_about_the_server() {
    for (_, kind) in WORDS {
        let sent = kind("http 200, fine".into());
        assert_eq!(outcome(&Exit::Code(0), reply(&sent, Some("abc")).as_bytes()), sent);
    }
    for (exit, output, text) in [
        (Exit::Code(0), "", "picored-https gave no result (exit 0)"),
        (Exit::Code(0), "passing", "picored-https gave no result (exit 0) passing"),
        (Exit::Signal(9), "fail x", "picored-https gave no result (signal 9) fail x"),
        (Exit::Code(127), "picored: cannot run it\n", "cannot run it"),
    ] {
        assert_eq!(outcome(&exit, output.as_bytes()), Outcome::NoResources(text.into()));
    }
}
