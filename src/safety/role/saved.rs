//! What the state file keeps of this server's role as the primary or a standby of an app. The field names are part of the
//! file's format. A standby is *called* when the configuration asks for its promotion.

use std::rc::Rc;

use serde::Serialize;

use crate::encoding::json::objects;
use crate::encoding::names::names;
use crate::encoding::packed::packed;

objects! {
    /// The part of a [`super::Role`] that the state file keeps. [`super::Role::term`] is saved separately.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedRole {
        /// The primary that the configuration named last.
        pub named: Box<str>,
        /// The configuration has changed to name this server as the primary, and the promotion is still to come.
        pub is_called: bool,
        /// The server that this primary's configuration now names instead of it, or empty. Announcing it calls that server.
        pub successor: Box<str>,
        /// The term of the primary that this server's data is from, or 0.
        pub term: u64,
        /// How far the data goes within that term.
        pub serial: u64,
        /// The Unix time of the last copy, or 0. A standby notes when it began, and a primary when it gave one out.
        pub copied_at: u64,
        /// On the primary: the serial of the last copy that each standby has got.
        pub served: Vec<(Rc<str>, u64)>,
        /// The primary has yet to hear its standbys.
        pub is_waiting: bool,
        /// The standby has refused a test write.
        pub is_proven: bool,
        pub data_check: DataCheck,
    }
}

packed! {
    struct SavedRole {
        named, is_called, successor, term, serial, copied_at, served, is_waiting, is_proven, data_check,
    }
}

names! {
    /// What a primary knows about its own data.
    #[derive(Default)]
    pub enum DataCheck {
        #[default]
        Intact = "intact",
        /// The machine has booted, perhaps without its volume.
        Pending = "pending",
        /// The data was created anew, and most of it is gone.
        Emptied = "emptied",
    }
}
