//! Copies a folder, such as that of the uploads, from the primary to a standby. Unlike a database, it needs no dump.
//!
//! `survey.rs` and `totals.rs` describe a folder, so that a standby can tell whether it has changed. `receive.rs` runs
//! rsync on the standby, and `links.rs` handles the symbolic links that lead out of the folder.

pub mod links;
pub mod receive;
pub mod survey;
mod totals;
