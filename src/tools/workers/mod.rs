//! The daemon's child processes, which do what could block its loop. `driver/children/` starts them.

pub mod audit;
pub mod exec;
mod history;
pub mod parse;
pub mod resolve;
pub mod status_page;
pub mod store;
pub mod version;
