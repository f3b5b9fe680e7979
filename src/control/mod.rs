//! The requests and replies of the control socket. Each is one line of JSON.
//!
//! A reply is `{"ok":true,…}` or `{"error":"…"}`. `--json` prints replies unchanged, so the field names are a
//! stable interface. The daemon and the command line may differ in version. Readers therefore ignore unknown
//! fields and use defaults for missing ones.
//!
//! Times are seconds since 1970, or 0 while the date is unknown.
//!
//! `request` has the requests, and `arguments` parses some of their fields. `replies/` has the replies, and this file
//! turns them into lines. `children/` has the messages between the daemon and its child processes.

mod arguments;
pub mod by;
pub mod children;
pub mod copy;
mod replies;
mod request;
mod word;

use serde::Serialize;

use crate::collections::long_buffer;
use crate::encoding::json;
use crate::limits::REPLY_MAX;
pub use arguments::{event, level, target_text, targets};
pub use replies::apps::{App, Check, Instance, NOT_SERVED};
pub use replies::commands::{Done, NotYet, Refused, Reloaded, Role, TurnKept};
pub use replies::events::{EventLine, Events, Level};
pub use replies::handlers::{Handler, LastRun, SyncJob, Synced, TestResult};
pub use replies::members::{FORGOTTEN, Joined, MaintElsewhere, Member, MemberApp, Members, Pinged, Trying};
pub use replies::status::{Counters, Late, Lifecycle, MemberCounts, Override, Quorum, Server, Status};
pub use replies::why::{Block, Flag, Why, WhyAddress, WhyApp, WhyJob};
pub use request::{CopyStepName, FOR_MAX_SECS, ForceTo, LEASE_SECS, Lapse, MAINT_SECS, Request, Switch};
pub use word::Word;

/// Serialises the struct `body` with `"ok":true` before its fields.
pub fn reply_line(body: &impl Serialize) -> String {
    // Drop the opening brace of the JSON object, to put `"ok"` in front. A struct without fields leaves only `}`.
    match json::text_in(long_buffer(), body).strip_prefix('{') {
        Some("}") | None => "{\"ok\":true}".into(),
        Some(fields) => ["{\"ok\":true,", fields].concat(),
    }
}

/// Like [`reply_line`], but calls `shorten` if the line would be longer than [`REPLY_MAX`].
pub fn reply_within_limit<T: Serialize>(body: &mut T, shorten: fn(&mut T)) -> String {
    let line = reply_line(body);
    if line.len() <= REPLY_MAX {
        return line;
    }
    shorten(body);
    reply_line(body)
}

/// The reply that refuses a request: `{"error":"…"}`.
pub fn error_line(error: &str) -> String {
    json::text(&Refused { error: error.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_begins_with_ok_and_a_refusal_with_error() {
        assert_eq!(reply_line(&Done { message: "x".into() }), r#"{"ok":true,"message":"x"}"#);
        assert_eq!(error_line("no \"such\" app"), r#"{"error":"no \"such\" app"}"#);
    }

    #[test]
    fn a_status_reads_back_and_an_older_one_with_fewer_fields_too() {
        let status = Status { node: "fra1".into(), apps: vec![App::default()], ..Status::default() };
        let line = reply_line(&status);
        assert_eq!(serde_json::from_str::<Status>(&line).unwrap(), status);
        assert_eq!(serde_json::from_str::<Status>(r#"{"ok":true,"node":"a"}"#).unwrap().node, "a");
    }
}
