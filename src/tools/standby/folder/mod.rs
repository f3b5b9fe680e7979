//! A folder, such as that of the uploads. It is sent as it is, by rsync.

pub mod links;
pub mod receive;
pub mod survey;
mod totals;
