//! The web servers: the files that they include, and the hand-over and the relay for certificates. See `README.md`.
//!
//! | To do this | Use |
//! | --- | --- |
//! | Find out what this server has | [`WebSurvey`], [`Renewals`], [`WebServers`] |
//! | Bring picored's files up to date | [`WebUpdate`], which gives an [`AppliedUpdate`] |
//! | Bring the marks about the other servers up to date | [`follow_members`], [`refresh_for_set_up`] |
//! | Add picored's line to the operator's files, or remove it | [`SiteEdit`], [`LineRemoval`] |
//! | Ask about the files and marks that are in effect | [`HandOverPlan`], [`SharedSite`], [`is_primary_for_anyone`] |
//! | Test the result after a set-up, or for `doctor` | [`HandOverReport`], [`WebCheckup`] |
//! | Run an internal command of the daemon or of deploy | [`WebCommand`] |

mod checkup;
mod command;
mod facts;
mod hand_over;
mod includes;
mod installed;
mod marks;
mod names;
mod peers;
mod render;
mod renewals;
mod report;
mod request;
mod servers;
mod update;

pub use checkup::{CheckupReport, WebCheckup};
pub use command::WebCommand;
pub use facts::learned::Renewals;
pub use facts::plan::{HandOverPlan, SharedSite};
pub use facts::survey::WebSurvey;
pub use marks::is_primary_for_anyone;
pub use peers::{follow_members, refresh_for_set_up, release_leases};
pub use render::relay::RELAY_SERVERS_MAX;
pub use report::{HandOverReport, OperatorAdvice};
pub use servers::{LineRemoval, SiteEdit, WebServers};
pub use update::{AppliedUpdate, WebUpdate};
