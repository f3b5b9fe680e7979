//! The replies to `status`, `members` and `why`. They are built from a [`View`], and cannot change the agent.

mod mismatch;
mod phrases;
mod problem;
mod problem_text;
mod problems;
mod replies;
mod view;
mod why;

pub use view::View;
