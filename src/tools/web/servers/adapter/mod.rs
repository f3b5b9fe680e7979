//! The interface to all kinds of web server. An [`Adapter`] stands for one kind, such as nginx: it finds and reads such
//! a web server, and renders picored's files for it. A [`WebServer`] is one that was read. It answers questions about
//! its configuration, and can be tested and reloaded.
//!
//! A *flaw* is a setting in the operator's configuration that would harm the hand-over. The *plan* lists this server's
//! shared sites, and the *survey* is the plan with all else that picored's files are made from. "picored's folders" are
//! /etc/picored-web for the hand-over, and /etc/picored-acme for the relay.
//!
//! `instance.rs` describes where a web server runs, and `changes.rs` has the types for changes to the operator's files.

mod changes;
mod instance;
mod networks;
mod support;

pub use changes::{Changes, LineAdvice, LineRemoval, SiteEdit};
pub use instance::WebInstance;
pub use networks::outside_of;
pub use support::{is_header_name, present_flaws, run, version_in};

use core::time::Duration;
use std::path::{Path, PathBuf};

use super::traces::Traces;
use crate::tools::web::facts::challenges::Challenges;
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::facts::plan::{Copied, HandOverPlan};
use crate::tools::web::facts::survey::WebSurvey;
use crate::tools::web::render::hand_over::{HandOverInput, Rendered};

/// The end of a warning about a web server that picored's files cannot be added to.
pub const REFUSE_ADVICE: &str = "It has no hand-over either, so use the handler `refuse`; see refuse.md.";

/// One kind of web server, such as nginx.
pub trait Adapter {
    /// The names that the web server's processes can have.
    fn programs(&self) -> &'static [&'static str];

    /// The folders that show that the web server is installed on the host. One is enough.
    fn folders(&self) -> &'static [&'static str];

    /// Reads the configuration of one such web server.
    fn read(&self, instance: WebInstance) -> Box<dyn WebServer>;

    /// Renders the files for the hand-over. A server gets the files of all adapters, so that a web server can start with a
    /// configuration that was copied from another server.
    fn render(&self, input: &HandOverInput<'_>) -> Rendered;

    /// Renders the files for the relay alone.
    fn render_relay(&self, input: &HandOverInput<'_>) -> Rendered;

    /// Applies changed marks, for a web server that cannot look at them itself. `folder` is the one that has `plan.json`.
    fn follow_marks(&self, _plan: &HandOverPlan, _folder: &str) -> Result<(), String> {
        Ok(())
    }

    /// The lines for tmpfiles.d(5) that take a grant away at a boot, for a web server that cannot look at the marks itself.
    fn boot_rules(&self, _plan: &HandOverPlan) -> Vec<String> {
        Vec::new()
    }
}

/// One web server whose configuration picored has read.
pub trait WebServer {
    /// Where this web server runs.
    fn instance(&self) -> &WebInstance;

    /// The line that includes picored's file, or `None` if the operator cannot or need not add one.
    fn line(&self) -> Option<LineAdvice>;

    /// Whether the web server uses a file from this folder of picored's.
    fn includes(&self, folder: &str) -> bool;

    /// The configuration files that refer to picored.
    fn traces(&self) -> Traces;

    /// The reason why picored knows only a part of the configuration, if that is so.
    fn gap(&self) -> Option<Flaw>;

    /// Stores the operator's settings that picored's files must repeat or take into account.
    fn copy_settings(&self, copied: &mut Copied);

    /// The flaws in the configuration for this name. Returns `None` if no part that serves the name has picored's line.
    fn flaws(&self, site: &ServedName<'_>) -> Option<Vec<Flaw>>;

    /// The changes that the operator's files need. It leaves out the general advice on the line
    /// ([`LineAdvice::advice`]), and what [`Self::flaws`] reports already.
    fn changes(&self, _survey: &WebSurvey) -> Changes {
        Changes::default()
    }

    /// Tests the new files, and puts them into effect. After an error, the web server keeps running with the old ones.
    fn reload(&self) -> Result<Reloaded, String>;

    /// Tests the files on the disk without a reload. It also fails if that is impossible, as with a container.
    fn test(&self) -> Result<(), String>;

    // The remaining methods have a default, because only some kinds of web server have anything to say.

    /// The host names in the configuration, in their order, as they are written.
    fn names(&self) -> Vec<String> {
        Vec::new()
    }

    /// The URL paths under which the configuration serves a folder of another name, as nginx's `alias` does.
    fn aliases(&self) -> Vec<String> {
        Vec::new()
    }

    /// Adds the ways in which the operator's own configuration answers ACME challenges.
    fn add_challenges(&self, _challenges: &mut Challenges) {}

    /// The certificates that are renewed in or by this web server. The script `acme-clients.sh` finds only those of the
    /// ACME clients on the host.
    fn renewals(&self) -> Vec<Renewal> {
        Vec::new()
    }

    /// The lines of advice on what the operator must change in the way that the web server is started, such as its mounts.
    fn preparations(&self, _survey: &WebSurvey) -> Vec<String> {
        self.instance().missing_mounts()
    }

    /// The reasons why certificate renewals would fail once DNS has several servers, each with its remedy.
    fn warnings(&self, _survey: &WebSurvey) -> Vec<String> {
        Vec::new()
    }

    /// The reason why the web server does not follow the marks now, if it does not.
    fn fault(&self, _plan: &HandOverPlan) -> Option<String> {
        None
    }

    /// For a web server that needs no line: the warning that the operator must read before he agrees to the hand-over.
    /// `None` for the others, where adding the line is his agreement.
    fn caveat(&self) -> Option<&'static str> {
        None
    }

    /// Whether the web server hands over only once picored has noticed a failure and set a mark. Other web servers also
    /// hand over a request that has just failed.
    fn needs_mark(&self) -> bool {
        false
    }

    /// Whether a CA's challenge reaches the relay only after it has followed the web server's redirect to HTTPS.
    fn relays_behind_redirect(&self) -> bool {
        false
    }

    /// How long it can take until all of the web server's processes follow a new mark.
    fn mark_delay(&self, _site: &ServedName<'_>) -> Duration {
        Duration::ZERO
    }

    /// The directive with which the web server caches the application's pages for this name.
    fn page_cache(&self, _name: &str) -> Option<&'static str> {
        None
    }

    /// The path of a new file that would make the web server keep its connections to the other servers open, if it needs
    /// one.
    fn pools_file(&self) -> Option<PathBuf> {
        None
    }

    /// Writes the file that [`Self::pools_file`] has named.
    fn add_pools(&self, _file: &Path) -> Result<(), String> {
        Ok(())
    }

    /// The operator's files with picored's line added for these names. There are none unless picored can test the result.
    fn edits(&self, _names: &[&str]) -> Vec<SiteEdit> {
        Vec::new()
    }

    /// The changes that undo [`WebServer::edits`] and [`WebServer::add_pools`]. `None` unless picored can test the
    /// result.
    fn line_removal(&self) -> Option<LineRemoval> {
        None
    }
}

/// One host name of a site, about which a web server is asked.
pub struct ServedName<'a> {
    pub plan: &'a HandOverPlan,
    pub name: &'a str,
    /// Set if a request has shown that picored's line is in effect for the name.
    pub has_line: bool,
}

/// The result of a reload that has not failed.
pub enum Reloaded {
    /// The web server has been told to use the new files.
    Done,
    /// picored has no safe way to reload the web server, so the operator must do it. The new files stay.
    ByOperator,
}
