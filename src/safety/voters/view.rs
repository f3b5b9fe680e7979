//! What the agent tells the list of voters in each pass: the members, and the nodes that the configuration expects.

use std::rc::Rc;

use crate::time::Instant;

/// The input of [`super::Voters::update`].
#[derive(Clone, Copy)]
pub struct View<'a> {
    pub me: &'a str,
    /// Sorted by name.
    pub members: &'a [Voter<'a>],
    /// The nodes that the configuration expects: the names in the setting `members`, and the entries of the setting
    /// `join` other than this node.
    pub expected: &'a [Box<str>],
    /// False while a handler's very first run still waits for the expected servers. Until it is true, all expected or
    /// known nodes keep their votes, even one that has never been seen.
    pub first_run_done: bool,
    /// Set in a pool, whose unlisted members come and go.
    pub is_pool: bool,
    /// Set in a pool while another unsuspected member offers to change DNS, which shows that it has a quorum.
    pub has_acting_peer: bool,
    /// Whether a node has a published address. The list of voters also remembers which nodes were ever seen alive, and
    /// keeps a published node in that memory. Otherwise its address could not be removed, because a node does not
    /// remove servers that it has never seen.
    pub is_published: &'a dyn Fn(&str) -> bool,
}

/// The facts about a member that matter for voting.
#[derive(Clone, Copy, Debug)]
pub struct Voter<'a> {
    pub name: &'a Rc<str>,
    /// The member is this node, or it is running and was heard from since the start.
    pub alive: bool,
    pub suspect: bool,
    pub left: bool,
    /// When the member entered its state.
    pub since: Instant,
    /// Set if this member has failed, and a live member has the same address, as after a rename. It has that member's
    /// name, and the time since which the one has been failed and the other alive.
    pub replaced_by: Option<(&'a Rc<str>, Instant)>,
}
