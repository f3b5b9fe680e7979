//! `doctor`: tries everything that a failover needs, and changes nothing. It works with or without a daemon.
//!
//! [`doctor`] has the order of the tests. Each has its own file, and adds its results to the `report`. `install` and deploy
//! run the same tests on the staged files, before they change a server.

mod address;
mod aliases;
mod checks;
mod circumstances;
mod config_file;
mod copies;
mod dry_run_addresses;
mod dry_runs;
mod handlers;
mod host;
mod listen;
mod name_visit;
mod names;
pub mod pages;
mod ports;
mod protections;
mod report;
mod verify;
mod witnesses;

use std::ffi::OsString;
use std::path::Path;

use crate::config::Config;
use crate::tools::roster;
use crate::tools::setup::facts::refuse_old_members;
use crate::tools::web::WebCheckup;
use circumstances::Circumstances;
use dry_runs::DryRunOptions;
use ports::PeerState;
use report::DoctorReport;
pub use report::{DoctorFinding, DoctorVerdict, Test};

/// The internal command `__try-handler FILE NAME`, with which `install` tests one handler of a staged file. A handler
/// for alerts sends a real message.
pub const TRY_HANDLER: &str = "__try-handler";

#[derive(Debug, PartialEq)]
pub struct DoctorOptions {
    /// The user that the daemon will run as. By default it is looked up.
    pub user: Option<String>,
    /// Set by a set-up to test a file that is not installed yet. For each file of secrets, `FILE.new` is then read
    /// where it exists.
    pub is_staged: bool,
    /// Set by `--listen`: `doctor` tests nothing, and only answers at the gossip port.
    pub listens: bool,
}

/// Prints one line for each thing that was tried. Returns the exit code.
pub fn doctor(path: &Path, options: &DoctorOptions, json: bool) -> u8 {
    if options.listens {
        return listen::run(path, options.is_staged);
    }
    let mut report = DoctorReport::new(json);
    let circumstances = Circumstances::from_environment();
    // What to expect at the other servers' gossip ports. For a staged file, deploy has made them all listen. `install`
    // works alone, and knows nothing about them.
    let peers = match options.is_staged {
        false => PeerState::Installed,
        true if circumstances.is_alone => PeerState::Unknown,
        true => PeerState::Listening,
    };
    // The tests of the relay and the hand-over. They are prepared before this process gives up root, which they need to
    // read some files. A staged file skips them, because the set-up tests both once it has written the web server's
    // files.
    let web = if options.is_staged { None } else { Some(WebCheckup::prepare()) };
    // All further tests run as the daemon's user. `become_user` first looks for what starts picored, because those
    // files may be readable only by root.
    if let Some(user) = host::become_user(&mut report, path, options.user.as_deref())
        && let Some(config) = config_file::load(&mut report, path, options.is_staged, &user, &circumstances)
    {
        host::rights(&mut report, &config, &user);
        address::own(&mut report, path, &config, options.is_staged);
        copies::test(&mut report, path, &config, options.is_staged);
        let passed = checks::all(&mut report, &config, &circumstances.broken_apps);
        pages::all(&mut report, &config, &passed);
        names::all(&mut report, &config, &passed, options.is_staged);
        // How many servers make their dry runs at once and share the provider's rate limit. Under deploy, all do.
        let servers = if peers == PeerState::Listening { config.servers.len().max(1) } else { 1 };
        let absent_nodes = &circumstances.absent_nodes;
        dry_runs::all(&mut report, &config, DryRunOptions { servers, sends: false, absent_nodes });
        handlers::name_servers(&mut report, &config, options.is_staged);
        handlers::limits(&mut report, &config);
        witnesses::all(&mut report, &config);
        ports::peers(&mut report, &config, peers);
        verify::others(&mut report, &config);
        old_members(&mut report, &config);
        if let Some(web) = web {
            web.run(&mut report, path, &config);
            protections::missing(&mut report, path, &config);
        }
    }
    report.finish()
}

fn old_members(report: &mut DoctorReport, config: &Config) {
    let members = roster::members_at(Path::new(&*config.control)).unwrap_or_default();
    if let Err(why) = refuse_old_members(&members) {
        report.begin(Test::Version, "");
        report.fail(&why, "");
    }
}

/// Runs [`TRY_HANDLER`], and returns the exit code. It prints its results as JSON.
pub fn try_handler(mut args: impl Iterator<Item = OsString>) -> u8 {
    let [path, name] = [args.next(), args.next()].map(Option::unwrap_or_default);
    let mut report = DoctorReport::new(true);
    match roster::load_staged(path.as_ref()) {
        Ok((mut config, _)) => {
            config.agent.handlers.retain(|handler| name == *handler.name);
            let absent_nodes = &Circumstances::from_environment().absent_nodes;
            dry_runs::all(&mut report, &config, DryRunOptions { servers: 1, sends: true, absent_nodes });
        }
        Err(error) => report.fail(&error.text(""), ""),
    }
    report.finish()
}
