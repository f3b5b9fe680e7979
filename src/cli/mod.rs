//! Parses the command line and dispatches the commands.

mod advice;
pub mod check_config;
pub mod child;
mod client;
mod commands;
mod dns;
mod doctor;
mod history;
mod init;
mod maint_run;
mod plan;
mod prometheus;
mod render;
mod resolve;
pub mod run;
mod screen;
pub mod stuck_daemon;
pub mod syntax;
mod table;
mod uptime;
pub mod usage;
mod withdraw;

use core::time::Duration;
use std::ffi::OsString;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use lexopt::prelude::*;

use crate::config::address::{join_target, unclear_port};
use crate::config::units;
use crate::control::{self, FOR_MAX_SECS, ForceTo, Request, Switch, target_text};
use crate::driver::children::{EXEC, RESOLVE, STORE};
use crate::limits::{JOIN_ONCE_MAX, REASON_MAX};
use crate::text::{parse_duration, shortened, typed};
use syntax::{OPTIONS, USAGES, WITH_JSON};

/// The exit codes. See picored(8) and sysexits(3).
pub mod exit {
    pub const DONE: u8 = 0;
    pub const REFUSED: u8 = 1;
    /// Only `status` uses this. It is UNKNOWN for Nagios.
    pub const STATUS_NO_DAEMON: u8 = 3;
    pub const USAGE: u8 = 64;
    pub const NO_DAEMON: u8 = 69;
    pub use crate::driver::{ALREADY_RUNNING, SYSTEM_ERROR as SYSTEM};
    /// `EX_CONFIG`.
    pub const CONFIGURATION: u8 = 78;

    pub fn done_if(succeeded: bool) -> u8 {
        if succeeded { DONE } else { REFUSED }
    }
}

const CONFIG_DEFAULT: &str = "/etc/picored.json";
/// RFC 1035, 2.3.4.
const HOST_MAX: usize = 253;

pub fn main() -> ExitCode {
    let mut args = std::env::args_os().skip(1);
    let first = args.next().unwrap_or_default();
    let mut second = || PathBuf::from(args.next().unwrap_or_default());
    // The internal commands run often and need no option parsing.
    ExitCode::from(match first.to_str() {
        Some(EXEC) => child::exec(args),
        Some(RESOLVE) => resolve::resolve(&second().to_string_lossy()),
        Some(STORE) => child::store(args),
        Some(check_config::LIST) => print_or_fail(check_config::list(&second()), exit::CONFIGURATION),
        Some(dns::RECORDS) => print_or_fail(dns::records(&second()), exit::CONFIGURATION),
        Some(run::DAEMON) => run::daemon(&second()),
        _ => parse(lexopt::Parser::from_env()).map_or_else(|error| fail(exit::USAGE, &error), perform),
    })
}

#[derive(Debug, PartialEq)]
struct Invocation {
    config: PathBuf,
    /// The file was given with `--config`, so it must exist.
    is_named: bool,
    socket: Option<PathBuf>,
    json: bool,
    command: Command,
}

#[derive(Debug, PartialEq)]
enum Command {
    /// The help for one command, or for the whole program.
    Help(Option<&'static str>),
    /// `--version`.
    Version,
    /// Starts the daemon.
    Run { cron: bool },
    /// Prints a new configuration.
    Init(init::Options),
    /// Validates the configuration. `show` prints its effective values.
    CheckConfig { show: bool },
    /// Tries everything that a failover needs.
    Doctor(doctor::Options),
    /// Prints a gossip key: a random one, or the given bytes in base64.
    Keygen { from_raw: Option<String> },
    /// Tells by its exit code whether this server holds the app.
    Holds { app: String },
    /// Shows the uptime, or writes the data of a private page.
    Uptime { page: Option<String> },
    /// `status --prometheus`.
    Prometheus,
    /// `maint on --wait`.
    TakeTurn { request: Request, wait: Duration },
    /// `maint run`.
    MaintRun { turn: Request, options: maint_run::Options },
    /// A request to the daemon.
    Ask(Request),
}

fn perform(Invocation { config, is_named, socket, json, command }: Invocation) -> u8 {
    use Command::{CheckConfig, Doctor, Help, Run, Version};
    // These commands either check the file themselves or do not need it.
    let skips_file_check = matches!(command, Help(_) | Version | Run { .. } | CheckConfig { .. } | Doctor(_));
    if is_named
        && !skips_file_check
        && let Err(why) = client::require_config(&config)
    {
        let text = format!("{}: {why}; nothing was done", typed(&config.to_string_lossy()));
        return match command {
            Command::Ask(Request::Status { .. }) => commands::no_status(&text, json),
            _ => fail(exit::CONFIGURATION, &text),
        };
    }
    let control = || socket.clone().unwrap_or_else(|| client::named(&config).control);
    match command {
        Command::Help(name) => print(&usage::help(usage::commands().find(|help| Some(help.name) == name))),
        Command::Version => print(&format!("picored {}\n", env!("CARGO_PKG_VERSION"))),
        Command::Run { cron } => run::run(&config, cron, socket.as_deref()),
        Command::Init(options) => init::init(&options),
        Command::Doctor(options) => doctor::doctor(&config, &options, json),
        Command::CheckConfig { show } => {
            let (text, code) = check_config::check_config(&config, show);
            print(&text).max(code)
        }
        Command::Keygen { from_raw } => {
            print_or_fail(init::keygen(from_raw.as_deref()).map(|key| key + "\n"), exit::REFUSED)
        }
        Command::Holds { app } => commands::holds(&control(), app),
        Command::Prometheus => commands::prometheus(&control(), &config),
        Command::Uptime { page: None } => commands::finish(uptime::uptime(&control(), &config, json)),
        Command::Uptime { page: Some(folder) } => {
            commands::finish(uptime::page(&control(), &config, folder.as_ref()))
        }
        Command::TakeTurn { request, wait } => {
            commands::finish(withdraw::in_turn(&control(), &request.with_operator(login()), wait))
        }
        Command::MaintRun { turn, options } => {
            commands::finish(maint_run::run(&control(), &config, &turn.with_operator(login()), &options))
        }
        Command::Ask(request) => ask_daemon(request, socket, json, &config),
    }
}

fn ask_daemon(request: Request, socket: Option<PathBuf>, json: bool, config: &Path) -> u8 {
    // After a restart the daemon runs this program, and would exit if it rejects the configuration.
    let has_config = socket.is_none() || config.exists();
    let named = client::named(config);
    if request == Request::Restart && has_config {
        let (text, code) = check_config::check_for(socket.as_ref().unwrap_or(&named.control), config);
        if code != exit::DONE {
            let said = text.trim_start_matches("picored: ").trim_end();
            return fail(code, &format!("{said}\nnothing was done; the daemon keeps running unchanged"));
        }
    }
    let is_own = socket.as_ref().is_none_or(|path| *path == named.control);
    let is_stop = request == Request::Stop && is_own;
    let socket = socket.unwrap_or_else(|| named.control.clone());
    let code = match commands::ask(&socket, &request.with_operator(login()), json, config) {
        exit::NO_DAEMON if is_stop => stuck_daemon::stop(&named),
        code => code,
    };
    let is_silent = matches!(code, exit::NO_DAEMON | exit::STATUS_NO_DAEMON) && is_own;
    if is_silent && let Some((pid, place)) = stuck_daemon::elsewhere(&named) {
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

fn print(text: &str) -> u8 {
    let mut out = io::stdout().lock();
    let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    written.map_or_else(|error| write_failed(&error), |()| exit::DONE)
}

fn print_then(text: &str, code: u8) -> u8 {
    match print(text) {
        exit::DONE => code,
        failed => failed,
    }
}

/// Colour is used on a terminal unless NO_COLOR is set (no-color.org).
fn has_colour() -> bool {
    io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Returns the exit code for a failed write. A closed pipe, as with `| head`, is not an error.
fn write_failed(error: &io::Error) -> u8 {
    if error.kind() == io::ErrorKind::BrokenPipe {
        return exit::DONE;
    }
    fail(exit::SYSTEM, &format!("cannot write: {}", client::without_number(error)))
}

/// Prints an error message to standard error.
fn complain(text: &str) {
    let _ = writeln!(io::stderr(), "picored: {text}");
}

/// Prints an error message, and returns `code`.
fn fail(code: u8, text: &str) -> u8 {
    complain(text);
    code
}

fn print_or_fail(result: Result<String, String>, code: u8) -> u8 {
    result.map_or_else(|error| fail(code, &error), |text| print(&text))
}

/// The arguments before validation.
#[derive(Default)]
struct RawArgs {
    config: Option<PathBuf>,
    socket: Option<PathBuf>,
    json: bool,
    help: bool,
    version: bool,
    words: Vec<String>,
    /// Options of single commands, by their long names, with their values.
    options: Vec<(&'static str, String)>,
}

impl RawArgs {
    fn has(&self, option: &str) -> bool {
        self.value(option).is_some()
    }

    /// The comma-separated values of an option that may be repeated.
    fn list(&self, option: &str) -> Vec<String> {
        let lists = self.options.iter().filter(|(long, _)| *long == option);
        let items = lists.flat_map(|(_, list)| list.split(','));
        items.map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }

    /// The last value wins if an option is repeated.
    fn value(&self, option: &str) -> Option<String> {
        self.options.iter().rfind(|(long, _)| *long == option).map(|(_, value)| value.clone())
    }
}

fn parse(mut parser: lexopt::Parser) -> Result<Invocation, String> {
    let mut args = RawArgs::default();
    let wrong = |error: lexopt::Error| format!("{error}; see `picored --help`");
    while let Some(arg) = parser.next().map_err(wrong)? {
        match arg {
            Short('c') | Long("config") => args.config = Some(parser.value().map_err(wrong)?.into()),
            Long("socket") => args.socket = Some(parser.value().map_err(wrong)?.into()),
            Long("json") => args.json = true,
            Short('h') | Long("help") => args.help = true,
            Short('V') | Long("version") => args.version = true,
            Value(word) => args.words.push(text(word)?),
            Short(_) | Long(_) => {
                let found = OPTIONS.iter().find(|option| {
                    args.words.first().is_none_or(|word| word == option.command)
                        && (arg == Long(option.long) || option.short.is_some_and(|short| arg == Short(short)))
                });
                let Some(option) = found else { return Err(wrong(arg.unexpected())) };
                let value = if option.has_value { parser.value().map_err(wrong)? } else { OsString::new() };
                args.options.push((option.long, text(value)?));
            }
        }
    }
    validate(args)
}

fn text(word: OsString) -> Result<String, String> {
    word.into_string().map_err(|word| format!("not UTF-8: {}", typed(&word.to_string_lossy())))
}

fn validate(args: RawArgs) -> Result<Invocation, String> {
    let name = args.words.first().map(String::as_str);
    let command = match name {
        _ if args.version => Command::Version,
        None if args.help => Command::Help(None),
        None => return Err("no command; see `picored --help`".into()),
        Some("help") => Command::Help(args.words.get(1).map(|word| known(word)).transpose()?),
        Some(name) if args.help => Command::Help(Some(known(name)?)),
        Some(name) => command(known(name)?, &args)?,
    };
    let has_json = matches!(command, Command::Help(_) | Command::Version)
        || name.is_some_and(|name| WITH_JSON.contains(&name));
    if args.json && !has_json {
        return Err(format!("--json is for {}", WITH_JSON.join(", ")));
    }
    Ok(Invocation {
        is_named: args.config.is_some(),
        config: args.config.unwrap_or_else(|| CONFIG_DEFAULT.into()),
        socket: args.socket,
        json: args.json,
        command,
    })
}

fn known(name: &str) -> Result<&'static str, String> {
    match units::nearest(name, usage::commands().map(|help| help.name)) {
        Some(same) if same == name => Ok(same),
        Some(near) => Err(format!("unknown command {}; did you mean {near}?", typed(name))),
        None => Err(format!("unknown command {}; see `picored --help`", typed(name))),
    }
}

fn command(name: &'static str, args: &RawArgs) -> Result<Command, String> {
    let is_own = |long| OPTIONS.iter().any(|option| option.command == name && option.long == long);
    if let Some((long, _)) = args.options.iter().find(|(long, _)| !is_own(*long)) {
        return Err(format!("{name} has no option --{long}; see `picored {name} --help`"));
    }
    let words = args.words.get(1..).unwrap_or_default();
    Ok(match (name, words) {
        ("run", []) => Command::Run { cron: args.has("cron") },
        ("init", _) => Command::Init(init_options(words, args)?),
        ("check-config", []) => Command::CheckConfig { show: args.has("show") },
        ("doctor", []) if args.has("listen") && args.json => {
            return Err("use either --json or --listen".into());
        }
        ("doctor", []) => Command::Doctor(doctor::Options {
            user: args.value("user"),
            is_staged: args.has("staged"),
            listens: args.has("listen"),
        }),
        ("keygen", []) => Command::Keygen { from_raw: args.value("from-raw") },
        ("status", []) if args.has("prometheus") && args.json => {
            return Err("use either --json or --prometheus".into());
        }
        ("status", []) if args.has("prometheus") => Command::Prometheus,
        ("uptime", []) => Command::Uptime { page: args.value("page") },
        ("holds", [app]) => Command::Holds { app: app.clone() },
        ("maint", _) => maint(words, args)?,
        _ => Command::Ask(request(name, words, args)?),
    })
}

fn request(name: &str, words: &[String], args: &RawArgs) -> Result<Request, String> {
    let first = words.first().cloned();
    Ok(match (name, words) {
        ("status", []) => Request::Status { verbose: args.has("verbose") },
        ("members", []) => Request::Members,
        ("leave", []) => Request::Leave,
        ("stop", []) => Request::Stop,
        ("restart", []) => Request::Restart,
        ("reload", []) => Request::Reload,
        ("events", []) => {
            let number = |n: String| n.parse().map_err(|_| format!("-n {}: not a number", typed(&n)));
            Request::Events { n: args.value("lines").map(number).transpose()?, follow: args.has("follow") }
        }
        ("app", [app, to]) => force(app, to, args.value("for"))?,
        ("why", [] | [_]) => Request::Why { app: first },
        ("sync", [] | [_]) => {
            Request::Sync { handler: first, dry_run: args.has("dry-run"), force: args.has("force") }
        }
        ("log-level", [level]) => {
            Request::LogLevel { level: control::level(level)?.as_str().to_ascii_lowercase() }
        }
        ("test-handler", [handler]) => Request::TestHandler {
            handler: handler.clone(),
            program: None,
            event: args.value("event").map(|word| control::event(&word).and(Ok(word))).transpose()?,
            app: args.value("app"),
            node: args.value("node"),
            send: args.has("send"),
        },
        ("ping", [] | [_]) => Request::PingMembers { node: first },
        ("forget", [node]) => Request::Forget { node: node.clone() },
        ("join", [_, ..]) => Request::Join { targets: join_targets(words)? },
        _ => return Err(wrong_words(name, &first.unwrap_or_default())),
    })
}

/// The message for a command with too many or too few words.
fn wrong_words(name: &str, first: &str) -> String {
    match USAGES.iter().find(|(command, _)| *command == name) {
        Some((_, arguments)) => format!("usage: picored {name} {arguments}"),
        None => format!("{name} takes no {}; see `picored {name} --help`", typed(first)),
    }
}

fn init_options(words: &[String], args: &RawArgs) -> Result<init::Options, String> {
    let has_any = |options: &[&str]| options.iter().any(|option| args.has(option));
    let needs_site =
        !words.is_empty() || has_any(&["dns", "dns-server", "zone", "mail", "refuse", "each", "status-page"]);
    if needs_site && (words.is_empty() || has_any(&["node", "join"])) {
        return Err(wrong_words("init", ""));
    }
    if args.value("node").is_some_and(|name| name.contains('=')) {
        return Err("--node takes one name; did you mean --nodes?".into());
    }
    if args.has("nodes") && args.has("join") {
        return Err("use either --nodes or --join".into());
    }
    let mut names = Vec::new();
    for word in words {
        // A comma in a URL's path is no separator.
        let parts = word.split(|c| !word.contains('/') && matches!(c, ',' | ' '));
        names.extend(parts.filter(|part| !part.is_empty() || word.is_empty()).map(String::from));
    }
    Ok(init::Options {
        names,
        output: args.value("output"),
        dns: args.value("dns"),
        dns_server: args.value("dns-server"),
        zone: args.value("zone"),
        mail: args.list("mail"),
        each: args.has("each"),
        status_page: args.value("status-page"),
        refuse: args.has("refuse"),
        nodes: init::nodes::parse(&args.list("nodes"))?,
        node: args.value("node"),
        join: args.list("join"),
    })
}

fn force(app: &str, to: &str, time: Option<String>) -> Result<Request, String> {
    let to = ForceTo::parse(to).ok_or_else(|| format!("{}: must be up, down or auto", typed(to)))?;
    if time.is_some() && to == ForceTo::Auto {
        return Err("--for cannot be used with auto".into());
    }
    Ok(Request::App { app: app.into(), to, for_secs: seconds("for", time)?, by: None })
}

/// Parses the value of an option that takes a duration.
fn seconds(option: &str, value: Option<String>) -> Result<Option<u64>, String> {
    let Some(text) = &value else { return Ok(None) };
    match parse_duration(text).map(|time| time.as_secs()) {
        Some(secs) if (1..=FOR_MAX_SECS).contains(&secs) => Ok(Some(secs)),
        Some(_) => Err(format!("--{option}: must be from 1 s to a year")),
        None => Err(format!("--{option} {}: expected a duration such as 90s, 15m, 2h or 1d", typed(text))),
    }
}

fn maint(words: &[String], args: &RawArgs) -> Result<Command, String> {
    let (to, command) = match words {
        [first, command @ ..] if first == "run" && !command.is_empty() => (Switch::On, command),
        _ => (Switch::parse(&words.join(" ")).ok_or_else(|| wrong_words("maint", ""))?, &[][..]),
    };
    let (for_secs, wait) = (seconds("for", args.value("for"))?, seconds("wait", args.value("wait"))?);
    let (app, node, mut reason) = (args.value("app"), args.value("node"), args.value("reason"));
    if to == Switch::Off && (for_secs.is_some() || reason.is_some() || wait.is_some()) {
        return Err("--for, --reason and --wait cannot be used with off".into());
    }
    if let Some(reason) = reason.as_mut().filter(|reason| reason.len() > REASON_MAX) {
        *reason = shortened(reason, REASON_MAX).into();
        complain(&format!("the reason was shortened to {REASON_MAX} bytes"));
    }
    let wait = wait.map(Duration::from_secs);
    if !command.is_empty() {
        if node.is_some() {
            return Err("run cannot be used with --node; run the command on that server".into());
        }
        let options = maint_run::Options {
            command: command.into(),
            app: app.clone(),
            wait: wait.unwrap_or(maint_run::WAIT_DEFAULT),
            drain: seconds("drain", args.value("drain"))?.map(Duration::from_secs),
            reboots: args.has("reboot") || maint_run::is_reboot(command),
        };
        let reason = reason.or((!options.reboots).then(|| "its turn to run a command".into()));
        let turn = Request::TakeTurn { app, for_secs, reason, by: None };
        return Ok(Command::MaintRun { turn, options });
    }
    if args.has("drain") || args.has("reboot") {
        return Err("--drain and --reboot are for `picored maint run -- COMMAND`".into());
    }
    let Some(wait) = wait else {
        return Ok(Command::Ask(Request::Maint { to, exact: false, app, node, for_secs, reason, by: None }));
    };
    if node.is_some() {
        return Err("--wait cannot be used with --node; run the command on that server".into());
    }
    Ok(Command::TakeTurn { request: Request::TakeTurn { app, for_secs, reason, by: None }, wait })
}

fn join_targets(words: &[String]) -> Result<Vec<String>, String> {
    if words.len() > JOIN_ONCE_MAX {
        return Err(format!("at most {JOIN_ONCE_MAX} addresses at once"));
    }
    if let Some(long) = words.iter().find(|word| word.len() > 2 * HOST_MAX) {
        return Err(format!("{}: a host name has at most {HOST_MAX} characters", typed(long)));
    }
    for (word, how) in words.iter().filter_map(|word| Some((word, unclear_port(word)?))) {
        complain(&format!("{word} {how}"));
    }
    words.iter().map(|word| join_target(word).map(|target| target_text(&target))).collect()
}

#[cfg(test)]
mod tests;
