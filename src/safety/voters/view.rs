//! What the agent tells the list of voters in each pass: the members, and the nodes that the configuration expects.

use std::rc::Rc;

use crate::time::Instant;

/// The input of [`super::Voters::update`].
#[derive(Clone, Copy)]
pub struct View<'a> {
    pub me: &'a str,
    /// Sorted by name.
    pub members: &'a [Voter<'a>],
    /// The nodes that the configuration expects: its `members`, and its `join` entries other than this node.
    pub expected: &'a [Box<str>],
    /// False while a handler's very first run still waits for the expected servers. Until it is true, the initial voters
    /// are not replaced, so a server that has never been seen keeps its vote.
    pub first_run_done: bool,
    /// Whether a node has a published address. Such a node stays in the list of nodes that were seen alive, because the
    /// stranger rule removes only the addresses of those.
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
    /// A live member at this failed member's address, and since when both have been in these states.
    pub replaced_by: Option<(&'a Rc<str>, Instant)>,
}
