//! The web servers: the files that they include, and the hand-over and the relay for certificates. See `README.md`.

mod facts;
mod hand_over;
mod includes;
mod marks;
mod names;
mod render;
mod renewals;
mod report;
mod request;
mod servers;
mod update;

pub use facts::FOLDER as WEB_FOLDER;
pub use facts::learned::{Learned, Renewal, Renewals};
pub use facts::plan::{Container, HandOverPlan, SharedSite};
pub use facts::survey::WebSurvey;
#[cfg(test)]
pub use hand_over::proof::Proof;
pub use hand_over::proof::Tester;
pub use hand_over::run as run_hand_over_step;
pub use hand_over::standby::{Writes, takes_test_write};
pub use hand_over::survey::survey as survey_sites;
pub use includes::{WEB_FILES, alone as own_files, serve as render_files};
pub use marks::{is_primary, is_primary_for_anyone, is_read_only};
pub use render::relay::{FOLDER as RELAY_FOLDER, in_url};
pub use renewals::{
    RENEWALS, RenewalFault, find as find_renewals, list as list_renewals, survey as survey_renewals,
};
pub use report::{
    HandOverReport, OperatorAdvice, SiteResult, for_deploy as report_for_deploy, proofs, test as test_sites,
    warning,
};
pub use servers::command::{WEB_SERVER, run as run_web_server_step};
pub use servers::{Leftover, LineRemoval, SiteEdit, WebServers};
pub use update::{AppliedUpdate, WebUpdate};
