//! What the state file keeps of this server's role as the primary or a standby of an app. The field names are part of the
//! file's format. A standby is called when the configuration asks for its promotion.

use std::rc::Rc;

use serde::Serialize;

use crate::encoding::json::objects;
use crate::encoding::names::names;
use crate::encoding::packed::packed;

objects! {
    /// The part of a [`super::Role`] that the state file keeps. [`super::Role::term`] is saved separately.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedRole {
        /// The primary that the configuration named in the last pass. A change is noticed by comparing with it.
        pub named: String,
        /// The configuration has changed to name this server as the primary, and the promotion is still to come.
        pub is_called: bool,
        /// Set on a primary whose configuration has changed to name another server as the primary: that server's name.
        /// Otherwise it is empty. The primary announces it in a tag, and the named server then counts as called.
        pub successor: String,
        /// The term of the primary that this server's data is from, or 0.
        pub term: u64,
        /// How new the data is within that term. The primary counts this number up.
        pub serial: u64,
        /// The Unix time of the last copy, or 0. A standby notes when it began, and a primary when it gave one out.
        pub copied_at: u64,
        /// On the primary: the serial of the last copy that each standby has got.
        pub served: Vec<(Rc<str>, u64)>,
        /// The primary is new or has booted, and takes no writes until it has heard from its standbys.
        pub is_waiting: bool,
        /// The standby has proved that it is read-only, by refusing a test write.
        pub is_proven: bool,
        /// On the primary: whether its data is still there.
        pub data_check: DataCheck,
    }
}

impl SavedRole {
    /// The default, as a constant.
    pub(super) const NONE: Self = Self {
        named: String::new(),
        is_called: false,
        successor: String::new(),
        term: 0,
        serial: 0,
        copied_at: 0,
        served: Vec::new(),
        is_waiting: false,
        is_proven: false,
        data_check: DataCheck::Intact,
    };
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
        /// Nothing suggests that data was lost.
        #[default]
        Intact = "intact",
        /// The data has not been inspected since the machine booted. The disk that holds it may be missing.
        Pending = "pending",
        /// The inspection has found that the data, such as a database, was created anew, and that most of it is gone.
        Emptied = "emptied",
    }
}
