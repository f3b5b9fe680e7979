//! The replies to `status`, `members` and `why`. They are built from a [`View`], and cannot change the agent.

mod apps;
mod handlers;
mod members;
mod mismatch;
mod phrases;
mod problem;
mod problem_details;
mod problem_text;
mod problems;
mod replies;
mod servers;
mod view;
mod why;

pub use view::View;
