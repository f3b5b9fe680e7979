//! The structs that the daemon sends as replies, in one file for each topic. The module `control` re-exports them all.

pub mod apps;
pub mod commands;
pub mod events;
pub mod handlers;
pub mod members;
pub mod status;
pub mod why;

/// Declares structs that the daemon writes as JSON and the command line reads.
///
/// A field that is missing in the JSON gets its default, unless it is listed after `requires`, as in `pub struct Done
/// requires message { … }`.
macro_rules! replies {
    ($($(#[$doc:meta])* pub struct $name:ident $(requires $($required:ident),+)? { $($fields:tt)+ })+) => {
        $crate::encoding::json::objects! {$(
            $(#[$doc])*
            #[derive(Clone, Debug, PartialEq, serde::Serialize)]
            pub struct $name $(requires $($required),+)? { $($fields)+ }
        )+}
    };
}
use replies;
