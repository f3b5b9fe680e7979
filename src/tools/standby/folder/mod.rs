//! Copies a folder, such as that of the uploads, from the primary to a standby. Unlike a database, it needs no dump.
//!
//! `survey.rs` and `totals.rs` describe a folder, and `listing.rs` lists its files. `compare.rs` finds in such listings what must
//! be copied, and whether that has worked. `receive.rs` runs rsync on the standby, and `links.rs` handles the symbolic links that
//! lead out of the folder.

pub mod compare;
pub mod links;
pub mod listing;
pub mod receive;
pub mod survey;
mod totals;
