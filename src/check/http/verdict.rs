//! Judges an HTTP response by a check's settings, and words the outcome. The status is judged first. If it passes and the
//! check expects a certain body, the verdict stays open until the body has shown a match or a difference. For example, a
//! page with status 200 passes as soon as the expected text has arrived.

use super::framing::Framing;
use super::matcher::Matcher;
use crate::check::attempt::{Body, Outcome, Remarks};

/// Whether the outcome of a response is known yet, while its body is arriving.
pub(super) enum BodyVerdict {
    /// The outcome depends on more of the body.
    Open(Matcher),
    /// The outcome is known, but a pass still becomes a failure if the body turns out to be incomplete.
    Known(Outcome),
}

impl BodyVerdict {
    /// The verdict once the head has arrived. `accepted` lists the status codes that pass, or is empty for the default.
    /// `framing_error` says why the head does not show where the body ends.
    pub(super) fn after_head(
        code: u16,
        accepted: &[u16],
        wanted: &Body,
        framing_error: Option<&str>,
    ) -> Self {
        // Status 429 passes by default, because a per-client rate limit can refuse the checks while visitors still get
        // their pages.
        if code == 429 && accepted.is_empty() {
            return Self::Known(Outcome::PassWith(
                "http 429: the site answers, but its rate limit counts the checks".into(),
                Remarks { is_rate_limited: true, ..Remarks::default() },
            ));
        }

        let passes = if accepted.is_empty() { (200..=299).contains(&code) } else { accepted.contains(&code) };
        if !passes {
            return Self::Known(wrong(code, ""));
        }
        if *wanted == Body::Any {
            return Self::Known(judged(code, Ok(())));
        }
        match framing_error {
            Some(reason) => Self::Known(wrong(code, &format!(", {reason}"))),
            None => Self::Open(Matcher::new(wanted)),
        }
    }

    /// The outcome of a complete body.
    pub(super) fn at_end(&self, code: u16) -> Outcome {
        match self {
            Self::Open(matcher) => matched(code, matcher, matcher.end()),
            Self::Known(outcome) => outcome.clone(),
        }
    }

    /// The outcome of a body that is cut off or malformed, as `detail` describes. If the response has already failed
    /// for another reason, that outcome is kept.
    pub(super) fn broken(&self, code: u16, detail: &str) -> Outcome {
        match self {
            Self::Known(outcome) if !outcome.passed() => outcome.clone(),
            _ => wrong(code, detail),
        }
    }
}

/// Consumes more of the body, and returns the outcome at its end. Returns `None` if more data is needed.
pub(super) fn read_body(
    code: u16,
    framing: &mut Framing,
    verdict: &mut BodyVerdict,
    mut data: &[u8],
) -> Option<Outcome> {
    loop {
        let Ok(part) = framing.take(data) else {
            return Some(verdict.broken(code, ", bad chunked body"));
        };
        if let BodyVerdict::Open(matcher) = verdict
            && let Some(result) = matcher.look(part.body)
        {
            *verdict = BodyVerdict::Known(matched(code, matcher, result));
        }
        if part.ended {
            return Some(verdict.at_end(code));
        }
        if part.rest.is_empty() {
            return None;
        }
        data = part.rest;
    }
}

/// The outcome for the matcher's result. If the matcher has hashed the body to find the site's release, the outcome is
/// a pass with that hash as its text.
fn matched(code: u16, matcher: &Matcher, result: Result<(), String>) -> Outcome {
    match matcher.digest() {
        Some(digest) => Outcome::Pass(digest.text().into()),
        None => judged(code, result),
    }
}

/// The outcome for an accepted status. `body` says why the body is wrong, if it is.
fn judged(code: u16, body: Result<(), String>) -> Outcome {
    match body {
        Ok(()) => Outcome::Pass(format!("http {code}").into()),
        Err(reason) if (200..=299).contains(&code) => {
            Outcome::Mismatch(format!("http {code}, {reason}").into(), Remarks::default())
        }
        Err(reason) => wrong(code, &format!(", {reason}")),
    }
}

/// Whether a proxy has said that it got no answer from the application.
pub fn is_bad_gateway(outcome: &Outcome) -> bool {
    *outcome == wrong(502, "")
}

/// The outcome for a response that fails. `detail` is appended to its status.
fn wrong(code: u16, detail: &str) -> Outcome {
    let text = format!("http {code}{detail}").into();
    if (500..=599).contains(&code) { Outcome::ServerError(text) } else { Outcome::Wrong(text) }
}
