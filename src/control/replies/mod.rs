//! The structs that the daemon sends as replies, in one file for each topic. `control` offers them all.

pub mod apps;
pub mod commands;
pub mod events;
pub mod handlers;
pub mod members;
pub mod status;
pub mod why;

/// Declares structs that the daemon writes and the command line reads.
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
