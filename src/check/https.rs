//! The messages between the daemon and the child that makes an HTTPS request for it.
//!
//! The request goes to standard input, so that no password appears in the process list. It is a list of `name=value`,
//! each followed by a NUL. The reply's first line is a word for the kind of [`Outcome`], and its text. Further lines
//! are for [`Remarks`] and [`Trusted`]. During an upgrade the two programs have different versions, so names and words may be added but
//! not changed.

use core::time::Duration;

use super::attempt::{Body, Exit, Expiry, HttpTarget, Outcome, Remarks, Tls, clean};

/// The name under which picored makes such a request.
pub const PROGRAM: &str = "picored-https";

/// The system's trust store on Debian, Alpine and Arch; on Fedora and RHEL; on openSUSE; and elsewhere.
pub const BUNDLES: [&str; 5] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

type MakeOutcome = fn(Box<str>) -> Outcome;
/// The words that a reply can begin with, each with its kind of outcome.
const WORDS: [(&str, MakeOutcome); 6] = [
    ("pass", Outcome::Pass),
    ("fail", Outcome::Fail),
    ("wrong", Outcome::Wrong),
    ("server-error", Outcome::ServerError),
    ("no-status", Outcome::NoStatus),
    ("untried", Outcome::NoResources),
];

/// A line that turns `fail` into [`Outcome::Closed`]. An older daemon would take a new first word for a crash.
const CLOSED: &str = "closed 1";
/// A line that turns `wrong` into [`Outcome::Mismatch`]. An older daemon ignores it.
const MISMATCH: &str = "mismatch 1";

/// The hashes of the certificate chains that were verified before, newest first. Verifying is half of a check's cost, so
/// the daemon passes them to each new child, which need not verify such a chain again.
///
/// A hash also covers the trust store's file and whether each certificate is in date, so it stops matching when either
/// changes. Each entry ends with the period in which the chain's roots are valid.
#[derive(Debug, Default, PartialEq)]
pub struct Trusted(pub Vec<Box<str>>);

impl Trusted {
    /// Remembers the hash in a child's reply, if there is one.
    pub fn note(&mut self, output: &[u8]) {
        let text = String::from_utf8_lossy(output);
        if let Some(hash) = text.lines().find_map(|line| line.strip_prefix("trusted ")) {
            self.0.truncate(TRUSTED_MAX - 1);
            self.0.insert(0, hash.into());
        }
    }
}

/// The most hashes that are remembered. With more sites than this, some are verified at every check.
const TRUSTED_MAX: usize = 32;

/// Encodes a request for the child's standard input.
pub fn request(target: &HttpTarget, tls: &Tls, timeout: Duration, trusted: &Trusted) -> Vec<u8> {
    let mut text = RequestText::default();
    text.add("addr", &target.addr.to_string());
    text.add_flag("localhost", target.is_localhost);
    text.add("host", &target.host);
    text.add("path", &target.path);
    for code in &target.status {
        text.add("status", &code.to_string());
    }
    match &target.body {
        Body::Any => {}
        Body::Contains(part) => text.add("body_contains", part),
        Body::Equals(body) => text.add("body_equals", body),
        Body::Whole => text.add_flag("body_whole", true),
        Body::Version => text.add_flag("body_version", true),
    }
    if !target.extras.headers.is_empty() {
        text.add("headers", &target.extras.headers);
    }
    text.add_flag("proxy_protocol", target.extras.proxy_protocol);
    text.add_flag("post", target.extras.is_post);
    text.add_optional("ca_file", tls.ca_file.as_deref());
    text.add_optional("client_cert", tls.client_cert.as_deref());
    text.add_flag("any_certificate", tls.any_certificate);
    text.add_optional("credentials", tls.credentials.as_deref());
    text.add_flag("probe", tls.is_probe);
    text.add_flag("handshake_only", tls.is_handshake_only);
    for hash in &trusted.0 {
        text.add("trusted", hash);
    }
    // This comes last, so that a request that is cut short is refused.
    text.add("timeout_ms", &(timeout.as_millis() as u64).to_string());
    text.0.into_bytes()
}

/// The `name=value` entries of a request so far.
#[derive(Default)]
struct RequestText(String);

impl RequestText {
    fn add(&mut self, name: &str, value: &str) {
        // Only the text for a body can contain a NUL.
        let escaped = value.replace('%', "%25").replace('\0', "%00");
        self.0.push_str(&format!("{name}={escaped}\0"));
    }

    fn add_optional(&mut self, name: &str, value: Option<&str>) {
        if let Some(value) = value {
            self.add(name, value);
        }
    }

    /// Adds a flag that is set as an entry with an empty value.
    fn add_flag(&mut self, name: &str, is_set: bool) {
        if is_set {
            self.add(name, "");
        }
    }
}

/// Decodes what [`request`] has written. Returns `None` if the request is incomplete or has an unknown name.
pub fn parse_request(text: &str) -> Option<(HttpTarget, Duration, Trusted)> {
    let (mut target, mut tls) = (HttpTarget::new(([0, 0, 0, 0], 0).into(), "", ""), Tls::default());
    let (mut timeout, mut trusted) = (None, Trusted::default());
    for entry in text.strip_suffix('\0')?.split('\0') {
        let (name, value) = entry.split_once('=')?;
        let value: Box<str> = value.replace("%00", "\0").replace("%25", "%").into();
        match name {
            "addr" => target.addr = value.parse().ok()?,
            "localhost" => target.is_localhost = true,
            "host" => target.host = value,
            "path" => target.path = value,
            "status" => target.status.push(value.parse().ok()?),
            "body_contains" => target.body = Body::Contains(value),
            "body_equals" => target.body = Body::Equals(value),
            "body_whole" => target.body = Body::Whole,
            "body_version" => target.body = Body::Version,
            "headers" => target.extras.headers = value,
            "proxy_protocol" => target.extras.proxy_protocol = true,
            "post" => target.extras.is_post = true,
            "ca_file" => tls.ca_file = Some(value),
            "client_cert" => tls.client_cert = Some(value),
            "any_certificate" => tls.any_certificate = true,
            "credentials" => tls.credentials = Some(value),
            "probe" => tls.is_probe = true,
            "handshake_only" => tls.is_handshake_only = true,
            "trusted" => trusted.0.push(value),
            "timeout_ms" => timeout = Some(Duration::from_millis(value.parse::<u32>().ok()?.into())),
            _ => return None,
        }
    }
    Some((HttpTarget { tls: Some(Box::new(tls)), ..target }, timeout?, trusted))
}

/// Encodes the child's reply. `trusted` is the hash of a chain that was verified for the first time.
pub fn reply(outcome: &Outcome, trusted: Option<&str>) -> String {
    let text = outcome.text();
    // For the other kinds, find the word whose constructor builds this very outcome. A kind without a word is a failure.
    let word = match outcome {
        Outcome::PassWith(..) => "pass",
        Outcome::Mismatch(..) => "wrong",
        _ => WORDS.iter().find(|(_, kind)| kind(text.into()) == *outcome).map_or("fail", |(word, _)| word),
    };
    let mut lines = vec![format!("{word} {}", clean(text.as_bytes()))];
    let Remarks { is_rate_limited, certificate, certificate_hash, was_redirected, .. } = outcome.remarks();
    if let Some(hash) = trusted {
        lines.push(format!("trusted {hash}"));
    }
    match outcome {
        Outcome::Closed(_) => lines.push(CLOSED.into()),
        Outcome::Mismatch(..) => lines.push(MISMATCH.into()),
        _ => {}
    }
    if is_rate_limited {
        lines.push("limited 1".into());
    }
    if let Some(Expiry { at, is_near }) = certificate {
        let word = if is_near { "expiring" } else { "valid" };
        lines.push(format!("{word} {at}"));
        lines.push(format!("hash {certificate_hash}"));
    }
    if was_redirected {
        lines.push("redirected 1".into());
    }
    lines.join("\n") + "\n"
}

fn remarks(output: &[u8]) -> Remarks {
    let mut remarks = Remarks::default();
    for (word, value) in String::from_utf8_lossy(output).lines().filter_map(|line| line.split_once(' ')) {
        remarks.is_rate_limited |= word == "limited";
        remarks.was_redirected |= word == "redirected";
        if word == "hash" {
            remarks.certificate_hash = value.parse().unwrap_or_default();
        }
        if let ("valid" | "expiring", Ok(at)) = (word, value.parse()) {
            remarks.certificate = Some(Expiry { at, is_near: word == "expiring" });
        }
    }
    remarks
}

/// Reads the reply. A program that is missing, crashes or says something else proves nothing about the server.
pub fn outcome(exit: &Exit, output: &[u8]) -> Outcome {
    if *exit == Exit::Code(0)
        && let Some(outcome) = parse_reply(output)
    {
        return outcome;
    }

    let printed = clean(output);
    Outcome::NoResources(match printed.strip_prefix("picored: ") {
        Some(of_trampoline) => of_trampoline.into(),
        None => clean(format!("{PROGRAM} gave no result ({exit}) {printed}").as_bytes()).into(),
    })
}

/// Decodes what [`reply`] has written. Returns `None` unless the output begins with one of the [`WORDS`].
fn parse_reply(output: &[u8]) -> Option<Outcome> {
    let line = output.split(|&byte| byte == b'\n').next().unwrap_or_default();
    let (make_outcome, text) = WORDS
        .into_iter()
        .find_map(|(word, make)| Some((make, line.strip_prefix(word.as_bytes())?.strip_prefix(b" ")?)))?;

    let remarks = remarks(output);
    Some(match make_outcome(clean(text).into()) {
        Outcome::Pass(text) if remarks != Remarks::default() => Outcome::PassWith(text, remarks),
        Outcome::Fail(text) if has_line(output, CLOSED) => Outcome::Closed(text),
        Outcome::Wrong(text) if has_line(output, MISMATCH) => Outcome::Mismatch(text, remarks),
        outcome => outcome,
    })
}

fn has_line(output: &[u8], wanted: &str) -> bool {
    String::from_utf8_lossy(output).lines().any(|line| line == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;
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
            extras: crate::check::attempt::Extras {
                headers: text.into(),
                proxy_protocol: flag,
                is_post: flag,
            },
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
}
