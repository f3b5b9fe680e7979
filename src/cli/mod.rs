//! Parses the command line and dispatches the commands.

mod advice;
pub mod check_config;
pub mod child;
mod client;
mod commands;
mod doctor;
mod init;
mod plan;
mod prometheus;
mod render;
mod resolve;
pub mod run;
mod screen;
mod starter;
pub mod stuck_daemon;
mod table;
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
    // The internal commands run often and need no option parsing.
    match args.next() {
        Some(word) if word == EXEC => return child::exec(args).into(),
        Some(word) if word == RESOLVE => {
            return resolve::resolve(&args.next().unwrap_or_default().to_string_lossy()).into();
        }
        Some(word) if word == STORE => return child::store(args).into(),
        Some(word) if word == check_config::LIST => {
            let listed = check_config::list(Path::new(&args.next().unwrap_or_default()));
            return listed
                .inspect_err(|why| complain(why))
                .map_or(exit::CONFIGURATION, |text| print(&text))
                .into();
        }
        Some(word) if word == run::DAEMON => {
            return run::daemon(Path::new(&args.next().unwrap_or_default())).into();
        }
        _ => {}
    }
    match parse(lexopt::Parser::from_env()) {
        Ok(invocation) => perform(invocation).into(),
        Err(error) => {
            complain(&error);
            exit::USAGE.into()
        }
    }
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
    Help(Option<&'static str>),
    Version,
    Run {
        cron: bool,
    },
    Init {
        node: Option<String>,
        join: Vec<String>,
        nodes: starter::Nodes,
    },
    /// `init SITE`.
    InitSite(init::Site),
    CheckConfig {
        show: bool,
    },
    Doctor {
        options: doctor::Options,
        listens: bool,
    },
    Keygen {
        from_raw: Option<String>,
    },
    Holds {
        app: String,
    },
    /// `status --prometheus`.
    Prometheus,
    /// `maint on --wait`.
    TakeTurn {
        request: Request,
        wait: Duration,
    },
    /// A request to the daemon.
    Ask(Request),
}

fn perform(invocation: Invocation) -> u8 {
    let Invocation { config, is_named, socket, json, command } = invocation;
    // These commands either check the file themselves or do not need it.
    let skips_file_check = matches!(
        command,
        Command::Help(_)
            | Command::Version
            | Command::Run { .. }
            | Command::CheckConfig { .. }
            | Command::Doctor { .. }
    );
    if is_named
        && !skips_file_check
        && let Err(why) = client::require_config(&config)
    {
        let text = format!("{}: {why}; nothing was done", typed(&config.to_string_lossy()));
        return match command {
            Command::Ask(Request::Status { .. }) => commands::no_status(&text, json),
            _ => {
                complain(&text);
                exit::CONFIGURATION
            }
        };
    }
    let control = || socket.clone().unwrap_or_else(|| client::named(&config).control);
    match command {
        Command::Help(name) => print(&usage::help(name.and_then(usage::command))),
        Command::Version => print(&format!("picored {}\n", env!("CARGO_PKG_VERSION"))),
        Command::Run { cron } => run::run(&config, cron, socket.as_deref()),
        Command::Init { node, join, nodes } => match starter::init(node.as_deref(), &join, &nodes) {
            Ok(text) => print(&text),
            Err(error) => {
                complain(&error);
                exit::USAGE
            }
        },
        Command::InitSite(site) => match init::init(&site) {
            Ok((text, next)) => {
                init::protect_output();
                let code = print(&text);
                let _ = io::stderr().write_all(next.as_bytes());
                code
            }
            Err(error) => {
                complain(&error);
                exit::USAGE
            }
        },
        Command::Doctor { options, listens: true } => doctor::listen(&config, options.is_staged),
        Command::Doctor { options, listens: false } => doctor::doctor(&config, &options),
        Command::CheckConfig { show } => {
            let (text, code) = check_config::check_config(&config, show);
            print(&text).max(code)
        }
        Command::Keygen { from_raw } => match starter::keygen(from_raw.as_deref()) {
            Ok(key) => print(&format!("{}\n", key.trim_end())),
            Err(error) => {
                complain(&error);
                exit::REFUSED
            }
        },
        Command::Holds { app } => commands::holds(&control(), app),
        Command::Prometheus => commands::prometheus(&control()),
        Command::TakeTurn { request, wait } => {
            commands::finish(withdraw::in_turn(&control(), &request.with_operator(login()), wait))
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
            complain(&format!("{said}\nnothing was done; the daemon keeps running unchanged"));
            return code;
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
    complain(&format!("cannot write: {}", client::without_number(error)));
    exit::SYSTEM
}

/// Prints an error message to standard error.
fn complain(text: &str) {
    let _ = writeln!(io::stderr(), "picored: {text}");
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

/// The options of each command: command, long name, short name, and whether it takes a value. Tests compare
/// the manual and the completions with this table.
pub const OPTIONS: [(&str, &str, Option<char>, bool); 30] = [
    ("run", "cron", None, false),
    ("init", "node", None, true),
    ("init", "join", None, true),
    ("init", "nodes", None, true),
    ("init", "dns", None, true),
    ("init", "dns-server", None, true),
    ("init", "zone", None, true),
    ("init", "mail", None, true),
    ("init", "refuse", None, false),
    ("check-config", "show", None, false),
    ("doctor", "user", None, true),
    ("doctor", "staged", None, false),
    ("doctor", "listen", None, false),
    ("status", "verbose", Some('v'), false),
    ("status", "prometheus", None, false),
    ("events", "follow", Some('f'), false),
    ("events", "lines", Some('n'), true),
    ("app", "for", None, true),
    ("maint", "app", None, true),
    ("maint", "node", None, true),
    ("maint", "for", None, true),
    ("maint", "reason", None, true),
    ("maint", "wait", None, true),
    ("sync", "dry-run", None, false),
    ("sync", "force", None, false),
    ("test-handler", "event", None, true),
    ("test-handler", "app", None, true),
    ("test-handler", "node", None, true),
    ("test-handler", "send", None, false),
    ("keygen", "from-raw", None, true),
];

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
                let found = OPTIONS.into_iter().find(|&(command, long, short, _)| {
                    args.words.first().is_none_or(|word| word == command)
                        && match arg {
                            Short(c) => short == Some(c),
                            Long(name) => name == long,
                            Value(_) => false,
                        }
                });
                let Some((_, long, _, has_value)) = found else { return Err(wrong(arg.unexpected())) };
                let value = if has_value { text(parser.value().map_err(wrong)?)? } else { String::new() };
                args.options.push((long, value));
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
        Some("help") => match args.words.get(1) {
            None => Command::Help(None),
            Some(word) => Command::Help(Some(usage::command(word).ok_or_else(|| unknown(word))?.name)),
        },
        Some(name) => {
            let known = usage::command(name).ok_or_else(|| unknown(name))?.name;
            if args.help { Command::Help(Some(known)) } else { command(known, &args)? }
        }
    };
    let has_json = matches!(
        command,
        Command::Ask(
            Request::Status { .. }
                | Request::Members
                | Request::Events { .. }
                | Request::Why { .. }
                | Request::Sync { .. }
                | Request::TestHandler { .. }
                | Request::PingMembers { .. }
        ) | Command::Help(_)
            | Command::Version
    );
    if args.json && !has_json {
        return Err("--json is for status, members, events, why, sync, test-handler and ping".into());
    }
    Ok(Invocation {
        is_named: args.config.is_some(),
        config: args.config.unwrap_or_else(|| CONFIG_DEFAULT.into()),
        socket: args.socket,
        json: args.json,
        command,
    })
}

fn unknown(name: &str) -> String {
    let names = usage::COMMANDS.iter().map(|help| help.name);
    match units::nearest(name, names) {
        Some(near) => format!("unknown command {}; did you mean {near}?", typed(name)),
        None => format!("unknown command {}; see `picored --help`", typed(name)),
    }
}

fn command(name: &'static str, args: &RawArgs) -> Result<Command, String> {
    let foreign = args
        .options
        .iter()
        .find(|(long, _)| !OPTIONS.iter().any(|&(command, option, ..)| command == name && option == *long));
    if let Some((long, _)) = foreign {
        return Err(format!("{name} has no option --{long}; see `picored {name} --help`"));
    }
    let words = args.words.get(1..).unwrap_or_default();
    match name {
        "app" => return app(words, args.value("for")),
        "maint" => return maint(words, args),
        "why" | "sync" | "test-handler" | "log-level" => {
            return handler_command(name, words, args);
        }
        "holds" => {
            let [app] = words else { return Err("usage: picored holds APP".into()) };
            return Ok(Command::Holds { app: app.clone() });
        }
        "init"
            if !words.is_empty()
                || ["dns", "dns-server", "zone", "mail", "refuse"].iter().any(|it| args.has(it)) =>
        {
            return init_site(words, args);
        }
        "ping" | "join" | "forget" => return member_command(name, words),
        _ => {}
    }
    if let Some(word) = words.first() {
        return Err(format!("{name} takes no {}; see `picored {name} --help`", typed(word)));
    }
    Ok(match name {
        "run" => Command::Run { cron: args.has("cron") },
        "init" if args.value("node").is_some_and(|name| name.contains('=')) => {
            return Err("--node takes one name; did you mean --nodes?".into());
        }
        "init" if args.has("nodes") && args.has("join") => return Err("use either --nodes or --join".into()),
        "init" => Command::Init {
            node: args.value("node"),
            join: args.list("join"),
            nodes: starter::nodes(&args.list("nodes"))?,
        },
        "check-config" => Command::CheckConfig { show: args.has("show") },
        "doctor" => {
            let options = doctor::Options { user: args.value("user"), is_staged: args.has("staged") };
            Command::Doctor { options, listens: args.has("listen") }
        }
        "keygen" => Command::Keygen { from_raw: args.value("from-raw") },
        "status" if args.has("prometheus") && args.json => {
            return Err("use either --json or --prometheus".into());
        }
        "status" if args.has("prometheus") => Command::Prometheus,
        "status" => Command::Ask(Request::Status { verbose: args.has("verbose") }),
        "members" => Command::Ask(Request::Members),
        "leave" => Command::Ask(Request::Leave),
        "stop" => Command::Ask(Request::Stop),
        "restart" => Command::Ask(Request::Restart),
        "reload" => Command::Ask(Request::Reload),
        "events" => {
            let number = |n: String| n.parse().map_err(|_| format!("-n {}: not a number", typed(&n)));
            let n = args.value("lines").map(number).transpose()?;
            Command::Ask(Request::Events { n, follow: args.has("follow") })
        }
        other => return Err(unknown(other)),
    })
}

fn init_site(words: &[String], args: &RawArgs) -> Result<Command, String> {
    let ([site], false) = (words, args.has("node") || args.has("join")) else {
        return Err("usage: picored init SITE --dns PROVIDER --nodes NAME=ADDR,... [--mail ADDRESS]".into());
    };
    Ok(Command::InitSite(init::Site {
        site: site.clone(),
        dns: args.value("dns"),
        dns_server: args.value("dns-server"),
        zone: args.value("zone"),
        mail: args.list("mail"),
        refuse: args.has("refuse"),
        nodes: starter::nodes(&args.list("nodes"))?,
    }))
}

fn app(words: &[String], time: Option<String>) -> Result<Command, String> {
    let [app, to] = words else {
        return Err("usage: picored app APP up|down|auto [--for TIME]".into());
    };
    let to = ForceTo::parse(to).ok_or_else(|| format!("{}: must be up, down or auto", typed(to)))?;
    if time.is_some() && to == ForceTo::Auto {
        return Err("--for cannot be used with auto".into());
    }
    let for_secs = seconds("for", time)?;
    Ok(Command::Ask(Request::App { app: app.clone(), to, for_secs, by: None }))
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
    let to = match words {
        [word] if word == "on" => Switch::On,
        [word] if word == "off" => Switch::Off,
        _ => {
            return Err(
                "usage: picored maint on|off [--app A] [--node N] [--for TIME] [--reason TEXT] [--wait TIME]"
                    .into(),
            );
        }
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
    match wait.map(Duration::from_secs) {
        None => Ok(Command::Ask(Request::Maint { to, exact: false, app, node, for_secs, reason, by: None })),
        Some(_) if node.is_some() => {
            Err("--wait cannot be used with --node; run the command on that server".into())
        }
        Some(wait) => {
            Ok(Command::TakeTurn { request: Request::TakeTurn { app, for_secs, reason, by: None }, wait })
        }
    }
}

/// `why [APP]`, `sync [HANDLER]`, `test-handler NAME`, `log-level L`.
fn handler_command(name: &str, words: &[String], args: &RawArgs) -> Result<Command, String> {
    Ok(Command::Ask(match (name, words) {
        ("why", [] | [_]) => Request::Why { app: words.first().cloned() },
        ("why", _) => return Err("usage: picored why [APP] [--json]".into()),
        ("sync", [] | [_]) => Request::Sync {
            handler: words.first().cloned(),
            dry_run: args.has("dry-run"),
            force: args.has("force"),
        },
        ("sync", _) => return Err("usage: picored sync [HANDLER] [--dry-run] [--force]".into()),
        ("log-level", [level]) => {
            Request::LogLevel { level: control::level(level)?.as_str().to_ascii_lowercase() }
        }
        ("log-level", _) => return Err("usage: picored log-level LEVEL".into()),
        (_, [handler]) => Request::TestHandler {
            handler: handler.clone(),
            program: None,
            event: args
                .value("event")
                .as_deref()
                .map(control::event)
                .transpose()?
                .map(|kind| kind.as_str().into()),
            app: args.value("app"),
            node: args.value("node"),
            send: args.has("send"),
        },
        _ => return Err("usage: picored test-handler NAME [--send] [--event E] [--app A] [--node N]".into()),
    }))
}

/// `ping [NODE]`, `join ADDR…`, `forget NODE`.
fn member_command(name: &str, words: &[String]) -> Result<Command, String> {
    Ok(Command::Ask(match (name, words) {
        ("ping", []) => Request::PingMembers { node: None },
        ("ping", [node]) => Request::PingMembers { node: Some(node.clone()) },
        ("ping", _) => return Err("usage: picored ping [NODE] [--json]".into()),
        ("forget", [node]) => Request::Forget { node: node.clone() },
        ("forget", _) => return Err("usage: picored forget NODE".into()),
        (_, []) => return Err("usage: picored join ADDR...".into()),
        (_, words) if words.len() > JOIN_ONCE_MAX => {
            return Err(format!("at most {JOIN_ONCE_MAX} addresses at once"));
        }
        (_, words) if words.iter().any(|word| word.len() > 2 * HOST_MAX) => {
            let long = words.iter().find(|word| word.len() > 2 * HOST_MAX).map(|word| typed(word));
            return Err(format!(
                "{}: a host name has at most {HOST_MAX} characters",
                long.unwrap_or_default()
            ));
        }
        (_, words) => {
            for (word, how) in words.iter().filter_map(|word| Some((word, unclear_port(word)?))) {
                complain(&format!("{word} {how}"));
            }
            let targets = words.iter().map(|word| join_target(word).map(|target| target_text(&target)));
            Request::Join { targets: targets.collect::<Result<_, _>>()? }
        }
    }))
}

#[cfg(test)]
mod tests;
