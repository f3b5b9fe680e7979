//! `picored __upkeep STEP CONFIG`: the daemon's children that follow a changing cluster.
//!
//! - `locate` finds this server's new address.
//! - `pages` compares this server's home pages with those of the other servers.
//! - `peers` brings the marks about the other servers up to date. `release` ends their leases, as the daemon exits.
//! - `web-files` brings picored's files for the web server up to date.

mod locate;
mod pages;
mod web_files;

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use crate::agent::UpkeepJob;
use crate::control::children::upkeep::AddressQuestion;
use crate::driver::os::console::{print, print_then};
use crate::driver::os::exit;
use crate::tools::web;

/// Runs the command with the arguments `STEP CONFIG`. Returns the exit code.
pub fn run(mut args: impl Iterator<Item = OsString>) -> u8 {
    let step = args.next().unwrap_or_default();
    let config = PathBuf::from(args.next().unwrap_or_default());
    match perform(&step.to_string_lossy(), &config) {
        Ok(output) => print(&output),
        // The daemon shows this text in one line of `status`.
        Err(why) => print_then(&why.replace('\n', " "), exit::SYSTEM),
    }
}

fn perform(step: &str, config: &Path) -> Result<String, String> {
    match UpkeepJob::parse(step).ok_or("there is no such step")? {
        UpkeepJob::Locate => {
            let question = AddressQuestion::read(&input()?).ok_or("the input has no address")?;
            Ok(locate::run(config, question)?.map(|addr| addr.to_string()).unwrap_or_default())
        }
        UpkeepJob::Pages => pages::run(config, &input()?),
        UpkeepJob::Peers => web::follow_members(config).map(|result| result.as_str().into()),
        UpkeepJob::Release => web::release_leases(config).map(|()| String::new()),
        UpkeepJob::WebFiles => web_files::run(config).map(|result| result.as_str().into()),
    }
}

fn input() -> Result<String, String> {
    io::read_to_string(io::stdin()).map_err(|error| error.to_string())
}
