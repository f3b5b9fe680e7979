//! The facts from which picored's files for one server's web server are made.
//!
//! `install` and deploy collect this *survey* on the server, and render from it the files that its web server includes.

use core::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::challenges::Challenges;
use super::plan::HandOverPlan;
use super::trust::Trust;

/// The file in picored's folder that says whether the operator wants the hand-over: `yes` or `no`. Only Traefik needs
/// it. With the other web servers, the operator chooses the hand-over by adding picored's line.
pub const CHOICE_FILE: &str = "hand-over";

/// What was found about one server's sites and web server, with the advice for its operator.
#[derive(Serialize, Deserialize)]
pub struct WebSurvey {
    /// The sites, and their peers: the servers that visitors can be handed over to.
    pub plan: HandOverPlan,
    /// The text with which this server's web server answers a test request. It identifies the server.
    pub answer: String,
    /// All addresses of all servers, except those that a stranger may have by now.
    pub servers: Vec<IpAddr>,
    /// The addresses that the configuration fixes for the other servers.
    #[serde(default)]
    pub fixed_senders: Vec<IpAddr>,
    /// Set if further servers or addresses can appear without a change of the configuration.
    #[serde(default)]
    pub is_open: bool,
    /// The public addresses that this server's connections come from.
    pub sources: Vec<IpAddr>,
    /// The IPv4 address at which the web server reaches itself.
    pub local: IpAddr,
    /// The certificates with which the web server verifies the peers.
    pub trust: Trust,
    /// For each web server, the advice on how to include picored's file, with all changes that go with that. Each text may
    /// have several lines.
    pub lines: Vec<String>,
    /// How the operator's own configuration answers a CA's challenges.
    #[serde(default)]
    pub challenges: Challenges,
    /// The path of a file that picored should add to nginx's configuration, so that nginx keeps its connections to the
    /// peers open. `None` if no such file is needed or possible.
    pub pools_file: Option<PathBuf>,
    /// The operator's choice in [`CHOICE_FILE`], or `None` if he has not made one.
    pub wants_hand_over: Option<bool>,
    /// The advice on what the operator must still change, apart from adding picored's line. Examples are a missing
    /// mount of a container, or a setting in a configuration that has the line already.
    #[serde(default)]
    pub preparations: Vec<String>,
    /// The reasons why certificate renewals would fail once DNS has several servers, each with its remedy.
    #[serde(default)]
    pub warnings: Vec<String>,
}
