//! `picored __web-server STEP [ARGUMENT...]`: what install and deploy ask of a web server.
//!
//! - `users FOLDER...` prints the running web servers that include a file from these folders.
//! - `reload NAME` tests and reloads one.
//! - `widen-sandbox` prepares systemd: it gives picored's service the rights that the hand-over needs, and has the grants
//!   taken away at a boot.

use std::ffi::OsString;
use std::path::Path;

use super::adapter::Reloaded;
use super::{ADAPTERS, WebServers, systemd};
use crate::tools::web::facts::FOLDER;
use crate::tools::web::facts::plan::HandOverPlan;

/// The command's name.
pub const WEB_SERVER: &str = "__web-server";

/// Runs the step that the arguments name, and returns its output.
pub fn run(args: impl Iterator<Item = OsString>) -> Result<String, String> {
    let words = Vec::from_iter(args.map(|word| word.to_string_lossy().into_owned()));
    let plan = HandOverPlan::read_in(FOLDER).unwrap_or_default();

    match Vec::from_iter(words.iter().map(String::as_str))[..] {
        ["users", ref folders @ ..] => {
            return Ok(find().users(folders).iter().flat_map(|name| [name, "\n"]).collect());
        }
        ["reload", name] => return Ok(reload(name)?.map(|note| note + "\n").unwrap_or_default()),
        ["widen-sandbox"] => plan.iter().try_for_each(systemd::prepare)?,
        _ => return Err(format!("{WEB_SERVER} has no such step")),
    }
    Ok(String::new())
}

/// Applies the marks to the web servers that cannot look at them. `folder` is the one that has `plan.json`.
pub fn follow_marks(plan: &HandOverPlan, folder: &str) -> Result<(), String> {
    ADAPTERS.iter().try_for_each(|adapter| adapter.follow_marks(plan, folder))
}

/// Writes the `file` that makes nginx keep its connections to the other servers open.
pub fn add_pools(file: &Path) -> Result<(), String> {
    find().each().try_for_each(|server| server.add_pools(file))
}

/// Tests the web servers with these names, without a reload.
pub fn test(names: &[String]) -> Result<(), String> {
    find().test(names)
}

/// Tests and reloads the web server with this name. Returns a note if the operator has to restart it instead.
///
/// A web server that is not running is left alone, because it reads the new files when it starts.
pub fn reload(name: &str) -> Result<Option<String>, String> {
    let web_servers = find();
    let running = web_servers.named(name).filter(|server| server.instance().process.is_some());
    Ok(match running.map(|server| server.reload()).transpose()? {
        Some(Reloaded::ByOperator) => Some(format!(
            "Note: picored cannot reload {name} safely. Restart its container, so that it reads the new files."
        )),
        Some(Reloaded::Done) | None => None,
    })
}

/// Finds the web servers, by the address of the first site in the installed plan.
fn find() -> WebServers {
    let plan = HandOverPlan::read_in(FOLDER).unwrap_or_default();
    WebServers::find(plan.as_ref().and_then(HandOverPlan::addr))
}
