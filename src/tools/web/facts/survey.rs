//! All that one server's files are made from.
//!
//! `install` and deploy collect this *survey* on the server, and render from it the files that its web server includes.

use core::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::challenges::Challenges;
use super::plan::HandOverPlan;
use super::trust::Trust;

/// The file in picored's folder that says `yes` or `no`, for a web server with which the operator must choose the
/// hand-over.
pub const CHOICE_FILE: &str = "hand-over";

#[derive(Serialize, Deserialize)]
pub struct WebSurvey {
    /// The sites, and their peers: the servers that visitors can be handed over to.
    pub plan: HandOverPlan,
    /// The text with which this server answers a test.
    pub answer: String,
    /// All addresses of all servers in picored's configuration.
    pub servers: Vec<IpAddr>,
    /// The public addresses that this server's connections come from.
    pub sources: Vec<IpAddr>,
    /// The IPv4 address at which the web server reaches itself.
    pub local: IpAddr,
    /// The certificates with which the web server verifies the peers.
    pub trust: Trust,
    /// For each web server, the advice on how to include picored's file, with all changes that go with that. Each text may
    /// have several lines.
    pub lines: Vec<String>,
    #[serde(default)]
    pub challenges: Challenges,
    /// A new file that would make the web server keep its connections to the peers.
    pub pools_file: Option<PathBuf>,
    /// The operator's choice in [`CHOICE_FILE`], or `None` if he has not made one.
    pub wants_hand_over: Option<bool>,
    /// The lines of advice on what the operator must still change, either in the way that the web server is started, or in
    /// a configuration that has picored's line already.
    #[serde(default)]
    pub preparations: Vec<String>,
    /// The reasons why renewals would fail once DNS has several servers, each with its remedy.
    #[serde(default)]
    pub warnings: Vec<String>,
}
