//! What the runs of all modes share: their input, their process, retries and reports.

pub(super) mod child;
pub(super) mod context;
mod ending;
pub(super) mod output;
pub(super) mod pace;
pub(super) mod retest;
pub(super) mod retry;
pub mod run;
pub(super) mod run_state;
pub mod secrets;
pub(super) mod waiting;
