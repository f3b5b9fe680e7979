//! All that one server's files are made from.

use core::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::challenges::Challenges;
use super::plan::Plan;
use super::trust::Trust;

/// In picored's folder. It has `yes` or `no`, for a web server with which the hand-over is the operator's choice.
pub const CHOICE_FILE: &str = "hand-over";

#[derive(Serialize, Deserialize)]
pub struct Survey {
    pub plan: Plan,
    pub answer: String,
    /// All addresses in the file.
    pub servers: Vec<IpAddr>,
    /// The public addresses that this server's connections come from.
    pub sources: Vec<IpAddr>,
    /// Where the web server reaches itself over IPv4.
    pub local: IpAddr,
    pub trust: Trust,
    /// How each web server includes picored's file, with all other changes that go with that. Each may have several lines.
    pub lines: Vec<String>,
    #[serde(default)]
    pub challenges: Challenges,
    /// A new file that would make the web server keep its connections to the peers.
    pub pools_file: Option<PathBuf>,
    /// What [`CHOICE_FILE`] says.
    pub wants_hand_over: Option<bool>,
    /// What the operator must still change in the way that the web server is started, or in a configuration that has
    /// the line already, as lines of text.
    #[serde(default)]
    pub preparations: Vec<String>,
    /// Why renewals would fail once DNS has several servers, each with its remedy.
    #[serde(default)]
    pub warnings: Vec<String>,
}
