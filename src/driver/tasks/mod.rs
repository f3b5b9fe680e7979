//! The work that the loop has in progress. Each file adds its methods to [`super::Driver`].

pub(super) mod attempts;
pub mod control;
pub(super) mod disk_jobs;
mod hand_over;
pub(super) mod history;
mod jobs;
pub(super) mod loading;
pub(super) mod secrets;
pub(super) mod storing;
pub(super) mod streams;
