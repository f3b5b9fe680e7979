//! Leads from each of the operator's commands to its code.

use core::time::Duration;
use std::path::PathBuf;

use super::client;
use super::commands::{cron, private_page, requests, stuck_daemon, uptime, withdraw};
use super::release;
use super::standby;
use crate::control::Request;
use crate::driver::os::console::{complain, fail, print, print_or_fail};
use crate::driver::os::exit;
use crate::text::typed;
use crate::tools::setup::{
    DoctorOptions, InitOptions, InstallOptions, Removal, Sources, check_config, check_for, doctor, init,
    install, keygen, uninstall,
};
use crate::tools::web::is_primary_for_anyone;

/// The options that every command takes.
#[derive(Debug, PartialEq)]
pub struct CommonOptions {
    /// The configuration file.
    pub config: PathBuf,
    /// Whether the file was given with `--config`. If so, it must exist.
    pub is_named: bool,
    /// The value of `--socket`, which replaces the control socket of the configuration.
    pub socket: Option<PathBuf>,
    /// Whether `--json` was given.
    pub json: bool,
}

impl CommonOptions {
    fn control_socket(&self) -> PathBuf {
        self.socket.clone().unwrap_or_else(|| client::named(&self.config).control)
    }
}

/// An operator's command, with its parsed arguments.
#[derive(Debug, PartialEq)]
pub enum Command {
    /// `run --cron`.
    Cron,
    /// Prints a new configuration.
    Init(InitOptions),
    /// Sets this server up, or brings it up to date.
    Install(InstallOptions),
    /// Removes picored from this server.
    Uninstall(Removal),
    /// Validates the configuration. `show` prints its effective values.
    CheckConfig { show: bool },
    /// Tries everything that a failover needs.
    Doctor(DoctorOptions),
    /// Prints a gossip key: a random one, or the given bytes in base64.
    Keygen { from_raw: Option<String> },
    /// Tells by its exit code whether the app is active on this server, so that a cron job can run on one server only.
    Holds { app: String },
    /// Tells by its exit code whether this server is the app's primary.
    IsPrimary { app: String },
    /// Copies the primary's data now.
    Copy { app: Option<String>, is_forced: bool },
    /// Makes this server the primary.
    Promote { app: String, is_forced: bool },
    /// Shows the uptime. With `page`, it writes the data of the operator's status page into that folder instead.
    Uptime { page: Option<String> },
    /// `status --prometheus`.
    Prometheus,
    /// `maint on --wait`.
    TakeTurn { request: Request, wait: Duration },
    /// `maint run`.
    MaintRun { turn: Request, options: release::TurnOptions },
    /// A request to the daemon.
    Ask(Request),
}

/// Runs the command, and returns the exit code. `sources` has the files that are embedded in this program, which
/// `install` and `uninstall` need.
pub fn run(command: Command, common: &CommonOptions, sources: Sources) -> u8 {
    let CommonOptions { ref config, is_named, json, .. } = *common;

    // A mistyped `--config` would send the command to the daemon at the default socket, so the file is checked first.
    let checks_file_itself =
        matches!(command, Command::Cron | Command::CheckConfig { .. } | Command::Doctor(_));
    if is_named
        && !checks_file_itself
        && let Err(why) = client::require_config(config)
    {
        let text = format!("{}: {why}; nothing was done", typed(&config.to_string_lossy()));
        return match command {
            Command::Ask(Request::Status { .. }) => requests::no_status(&text, json),
            _ => fail(exit::CONFIGURATION, &text),
        };
    }

    match command {
        Command::Cron => cron::run(config, common.socket.as_deref()),
        Command::Init(options) => init(&options),
        Command::Install(options) => install(&options, sources),
        Command::Uninstall(removal) => uninstall(&removal, sources),
        Command::Doctor(options) => doctor(config, &options, json),
        Command::CheckConfig { show } => {
            let (text, code) = check_config(config, show);
            // `print` returns an exit code too, which is not 0 if the output could not be written.
            print(&text).max(code)
        }
        Command::Keygen { from_raw } => {
            print_or_fail(keygen(from_raw.as_deref()).map(|key| key + "\n"), exit::REFUSED)
        }
        Command::IsPrimary { app } => {
            requests::is_primary(&common.control_socket(), &app, &|| is_primary_for_anyone(&app))
        }
        Command::Copy { app, is_forced } => standby::copy(config, app.as_deref(), is_forced),
        Command::Promote { app, is_forced } => standby::promote(config, &app, is_forced),
        Command::Holds { app } => requests::holds(&common.control_socket(), app),
        Command::Prometheus => requests::prometheus(&common.control_socket(), config),
        Command::Uptime { page: None } => {
            requests::finish(uptime::uptime(&common.control_socket(), config, json))
        }
        Command::Uptime { page: Some(folder) } => {
            requests::finish(private_page::write(&common.control_socket(), config, folder.as_ref()))
        }
        Command::TakeTurn { request, wait } => requests::finish(withdraw::in_turn(
            &common.control_socket(),
            &request.with_operator(login()),
            wait,
        )),
        Command::MaintRun { turn, options } => requests::finish(release::run(
            &common.control_socket(),
            config,
            turn.with_operator(login()),
            &options,
        )),
        Command::Ask(request) => ask_daemon(request, common),
    }
}

/// Sends a request to the daemon, and returns the exit code. It also checks the configuration before a restart, and
/// looks for a daemon that does not answer.
fn ask_daemon(request: Request, common: &CommonOptions) -> u8 {
    let CommonOptions { ref config, ref socket, json, .. } = *common;

    // After a restart the daemon runs this program, and would exit if this program rejects the configuration. So the
    // configuration is checked first. The exception is `--socket` with a missing file: that daemon must be using
    // another file, which is not known here.
    let has_config = socket.is_none() || config.exists();
    let paths = client::named(config);
    if request == Request::Restart && has_config {
        let (text, code) = check_for(socket.as_ref().unwrap_or(&paths.control), config);
        if code != exit::DONE {
            let said = text.trim_start_matches("picored: ").trim_end();
            return fail(code, &format!("{said}\nnothing was done; the daemon keeps running unchanged"));
        }
    }

    // Whether the request goes to the daemon of this configuration. If that daemon does not answer, it can still be
    // found by its lock on the state file. A daemon at another `--socket` cannot.
    let is_own = socket.as_ref().is_none_or(|path| *path == paths.control);
    let is_stop = request == Request::Stop && is_own;
    let socket = socket.as_ref().unwrap_or(&paths.control);
    let code = match requests::ask(socket, &request.with_operator(login()), json, config) {
        exit::NO_DAEMON if is_stop => stuck_daemon::stop(&paths),
        code => code,
    };

    let has_no_answer = matches!(code, exit::NO_DAEMON | exit::STATUS_NO_DAEMON) && is_own;
    if has_no_answer && let Some((pid, place)) = stuck_daemon::elsewhere(&paths) {
        complain(&format!(
            "the daemon (process {pid}) listens at {place}: was \"control\" changed since it started? \
                     Run `picored stop --socket {place}`; the next start uses the new path"
        ));
    }
    code
}

/// Returns the operator's login name, looking through sudo.
fn login() -> Option<String> {
    let names = ["SUDO_USER", "LOGNAME", "USER"].into_iter().filter_map(std::env::var_os);
    names.filter_map(|name| name.into_string().ok()).find(|name| !name.is_empty())
}
