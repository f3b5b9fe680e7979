//! What a survey finds, and what the web servers' files are made from. Deploy carries it between versions as JSON.

pub mod challenges;
pub mod flaw;
pub mod learned;
pub mod plan;
pub mod survey;
pub mod trust;

/// The web servers include the hand-over from here.
pub const FOLDER: &str = "/etc/picored-web";
