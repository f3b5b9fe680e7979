//! What a survey finds, and what the web servers' files and marks are made from. Deploy carries it between versions as JSON.
//!
//! `survey` has the facts about one server, and `plan` the part of them that is stored. `challenges` and `trust` are other
//! parts. `learned` and `book` have the facts about the other servers, and `flaw` the faults that a web server's
//! configuration can have.

pub mod book;
pub mod challenges;
pub mod flaw;
pub mod learned;
pub mod plan;
pub mod survey;
pub mod trust;

/// The folder with picored's files for the hand-over, which the web servers include.
pub const FOLDER: &str = "/etc/picored-web";
