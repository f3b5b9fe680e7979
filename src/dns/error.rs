//! Why a request, a zone or the whole run has failed.

use core::time::Duration;

pub type Result<T> = core::result::Result<T, Error>;

#[derive(Clone, Debug, PartialEq)]
pub struct Error {
    pub kind: ErrorClass,
    /// The message. It begins with the cause, in the provider's words if possible, because an alert may show only the
    /// beginning.
    pub message: String,
    /// Sentences about what to check. They are guesses, so they are printed after all causes.
    pub advice: Vec<&'static str>,
    /// The HTTP status or the name server's response code, if the answer was an error.
    pub status: Option<u16>,
    /// The messages and codes in the API's answer.
    pub reasons: Vec<String>,
    /// No request should be sent before this time has passed.
    pub retry_after: Option<Duration>,
}

/// The kind of an error, which decides the exit code and whether the run goes on.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ErrorClass {
    /// The request was refused, and repeating it would not help.
    Refused,
    /// The token is the cause of the refusal.
    Unauthorized,
    /// One record is locked or broken, but the API is up.
    Busy,
    /// The API cannot be reached or does not work, which may pass.
    Unavailable,
    /// More time or a later attempt would help: a timeout or a rate limit.
    OutOfTime,
    /// The API's answer is larger than we read.
    TooLarge,
    /// The addresses that the run was given must not be published, for example because all of them are private.
    BadAddresses,
    /// One of the handler's settings is invalid.
    BadSetting,
}

impl Error {
    pub fn new(kind: ErrorClass, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { kind, message, advice: Vec::new(), status: None, reasons: Vec::new(), retry_after: None }
    }

    pub fn refused(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::Refused, message)
    }

    pub fn setting(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::BadSetting, message)
    }

    pub fn with_advice(mut self, advice: &'static str) -> Self {
        if !self.advice.contains(&advice) {
            self.advice.push(advice);
        }
        self
    }

    /// The handler's exit code. Those other than 1 are from sysexits.h: 65 is EX_DATAERR, 75 is EX_TEMPFAIL, and 78 is
    /// EX_CONFIG.
    pub fn exit_code(&self) -> u8 {
        match self.kind {
            ErrorClass::Refused | ErrorClass::Unauthorized => 1,
            ErrorClass::BadAddresses => 65,
            ErrorClass::Busy | ErrorClass::Unavailable | ErrorClass::OutOfTime | ErrorClass::TooLarge => 75,
            ErrorClass::BadSetting => 78,
        }
    }

    pub fn is_refusal(&self) -> bool {
        matches!(self.kind, ErrorClass::Refused | ErrorClass::Unauthorized)
    }

    pub fn is_not_found(&self) -> bool {
        self.kind == ErrorClass::Refused && self.status == Some(404)
    }

    /// Whether the API has refused only this one write, so that the run should go on with its other writes.
    pub fn affects_one_write(&self) -> bool {
        self.status.is_some() && matches!(self.kind, ErrorClass::Refused | ErrorClass::Busy)
    }

    pub fn has_reason(&self, reason: &str) -> bool {
        self.reasons.iter().any(|known| known == reason)
    }

    /// The reasons in brackets, as in `" (A, B)"`. It is empty if there are none.
    pub fn reasons_text(&self) -> String {
        if self.reasons.is_empty() { String::new() } else { format!(" ({})", self.reasons.join(", ")) }
    }
}
