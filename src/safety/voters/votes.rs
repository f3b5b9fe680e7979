//! The result of counting the voters, and what the quorum rule and the reports ask about it. For example, two live voters
//! of four are a half, and no majority.

use std::rc::Rc;

use super::name_list::has;

/// The result of a count of the voters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Votes {
    /// How many of the voters are alive, including the suspected ones.
    pub alive: usize,
    /// How many of the live voters are suspected.
    pub suspects: usize,
    /// The number of voters.
    pub voters: usize,
    /// This node is not among the voters, because it may have joined the smaller side of a split pool.
    pub lacks_own_vote: bool,
    /// The voters that are not alive, including `join` entries that were never reached. Sorted.
    pub missing: Vec<Rc<str>>,
    /// The entries of `missing` that are only the address of a server which `missing` also has by name. Such a server
    /// has two votes until it answers, which only makes a majority harder to reach. Reports count it once. This list is
    /// empty unless all missing servers are of that kind, and have never joined.
    pub doubles: Vec<Rc<str>>,
    /// The name of a voter that was never seen alive, if there is one.
    pub never_seen: Option<Rc<str>>,
    /// The voter whose name sorts first was once seen alive and is now missing. That breaks the tie between two halves.
    pub lowest_name_missing: bool,
}

impl Votes {
    /// Whether this node may take its own addresses out of DNS (`withdraw_self`) after it has lost the quorum. A
    /// minority may, because the rest may have a majority. If two halves both did so, DNS would be empty. So only the
    /// half that lacks the voter whose name sorts first may.
    pub fn may_withdraw(&self) -> bool {
        !self.is_half() || self.lowest_name_missing
    }

    pub fn has_majority(&self) -> bool {
        self.alive * 2 > self.voters
    }

    /// Whether the live voters are a majority even without the suspects. A node that is cut off sees its peers fail one
    /// by one. When the first has failed, the others are still only suspected. They must not give it the majority with
    /// which it would remove that first peer from DNS.
    pub fn has_unsuspected_majority(&self) -> bool {
        (self.alive - self.suspects.min(self.alive)) * 2 > self.voters
    }

    pub fn is_half(&self) -> bool {
        self.alive * 2 == self.voters
    }

    /// Whether this node and one other are the only voters.
    pub fn is_pair(&self) -> bool {
        self.voters == 2 && !self.lacks_own_vote
    }

    /// How many more voters must be suspected or fail to end the unsuspected majority. `None` if there is none.
    pub fn losses_until_no_majority(&self) -> Option<usize> {
        self.has_unsuspected_majority().then(|| self.alive - self.suspects - self.voters / 2)
    }

    /// The number of voters for a report, in which a server with two votes counts once.
    pub fn servers(&self) -> usize {
        self.voters - self.doubles.len()
    }

    /// Whether servers are missing, and none of them has ever joined.
    pub fn awaits_new_servers(&self) -> bool {
        !self.doubles.is_empty()
    }

    /// Lists the first few missing voters for a message.
    pub fn missing_text(&self) -> Box<str> {
        let named = self.missing.iter().filter(|name| !has(&self.doubles, name));
        let some: Vec<&str> = named.take(NAMED_MAX).map(|name| &**name).collect();
        match self.missing.len() - self.doubles.len() - some.len() {
            0 => some.join(", ").into(),
            more => format!("{} and {more} more", some.join(", ")).into(),
        }
    }
}

/// The most names in one message.
const NAMED_MAX: usize = 5;
