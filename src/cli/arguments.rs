//! Parses the command line. `commands.md` declares the commands and their options.

use core::time::Duration;
use std::ffi::OsString;
use std::path::PathBuf;

use lexopt::prelude::*;

use super::syntax::{OPTIONS, USAGES, WITH_JSON};
use super::usage;
use crate::config::address::{join_target, unclear_port};
use crate::config::units;
use crate::control::{self, FOR_MAX_SECS, ForceTo, Request, Switch, target_text};
use crate::driver::disk::paths::CONFIG_DEFAULT;
use crate::driver::os::console::complain;
use crate::limits::{JOIN_ONCE_MAX, REASON_MAX};
use crate::text::{parse_duration, shortened, typed};
use crate::tools::dispatch::{Command, CommonOptions};
use crate::tools::release;
use crate::tools::setup::{Chat, DoctorOptions, InitOptions, InstallOptions, Removal, parse_nodes};

/// The longest host name (RFC 1035, 2.3.4).
const HOST_MAX: usize = 253;
/// `__release NUMBER` is for `scripts/deploy`. Unlike other internal commands, it takes the common options.
const RELEASE: &str = "__release";

#[derive(Debug, PartialEq)]
pub struct Invocation {
    pub action: Action,
    pub options: CommonOptions,
}

#[derive(Debug, PartialEq)]
pub enum Action {
    /// The help for one command, or for the whole program.
    Help(Option<&'static str>),
    Version,
    /// `run` without `--cron`: this process becomes the daemon.
    Daemon,
    Command(Box<Command>),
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

    /// The option's value. The last one wins if an option is repeated.
    fn value(&self, option: &str) -> Option<String> {
        self.options.iter().rfind(|(long, _)| *long == option).map(|(_, value)| value.clone())
    }
}

/// The paths of the configuration and the socket, if the command line is a plain `run`. This small parser keeps [`parse`]
/// and the help out of the daemon's memory.
pub fn of_daemon(mut parser: lexopt::Parser) -> Option<(PathBuf, Option<PathBuf>)> {
    let (mut has_run, mut config, mut socket) = (false, CONFIG_DEFAULT.into(), None);
    while let Some(arg) = parser.next().ok()? {
        match arg {
            Short('c') | Long("config") => config = parser.value().ok()?.into(),
            Long("socket") => socket = Some(parser.value().ok()?.into()),
            Value(word) if word == "run" && !has_run => has_run = true,
            _ => return None,
        }
    }
    has_run.then_some((config, socket))
}

pub fn parse(mut parser: lexopt::Parser) -> Result<Invocation, String> {
    let mut args = RawArgs::default();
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
                    // Before the command's name is known, any command's option is accepted. `action` checks it later.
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

fn wrong(error: lexopt::Error) -> String {
    format!("{error}; see `picored --help`")
}

fn text(word: OsString) -> Result<String, String> {
    word.into_string().map_err(|word| format!("not UTF-8: {}", typed(&word.to_string_lossy())))
}

fn validate(args: RawArgs) -> Result<Invocation, String> {
    let name = args.words.first().map(String::as_str);
    let action = match name {
        _ if args.version => Action::Version,
        None if args.help => Action::Help(None),
        None => return Err("no command; see `picored --help`".into()),
        Some("help") => Action::Help(args.words.get(1).map(|word| known(word)).transpose()?),
        Some(RELEASE) => release(&args.words[1..])?,
        Some(name) if args.help => Action::Help(Some(known(name)?)),
        Some(name) => action(known(name)?, &args)?,
    };
    let has_json = matches!(action, Action::Help(_) | Action::Version)
        || name.is_some_and(|name| WITH_JSON.contains(&name));
    if args.json && !has_json {
        return Err(format!("--json is for {}", WITH_JSON.join(", ")));
    }

    let options = CommonOptions {
        is_named: args.config.is_some(),
        config: args.config.unwrap_or_else(|| CONFIG_DEFAULT.into()),
        socket: args.socket,
        json: args.json,
    };
    Ok(Invocation { action, options })
}

fn release(words: &[String]) -> Result<Action, String> {
    let number = words.join(" ").parse().map_err(|_| format!("usage: picored {RELEASE} NUMBER"))?;
    Ok(Action::Command(Box::new(Command::Ask(Request::Release { number }))))
}

/// The command with this name. The error suggests a similar one.
fn known(name: &str) -> Result<&'static str, String> {
    match units::nearest(name, usage::commands().map(|help| help.name)) {
        Some(same) if same == name => Ok(same),
        Some(near) => Err(format!("unknown command {}; did you mean {near}?", typed(name))),
        None => Err(format!("unknown command {}; see `picored --help`", typed(name))),
    }
}

fn action(name: &'static str, args: &RawArgs) -> Result<Action, String> {
    let is_own = |long| OPTIONS.iter().any(|option| option.command == name && option.long == long);
    if let Some((long, _)) = args.options.iter().find(|(long, _)| !is_own(*long)) {
        return Err(format!("{name} has no option --{long}; see `picored {name} --help`"));
    }

    let words = args.words.get(1..).unwrap_or_default();
    if name == "run" && words.is_empty() && !args.has("cron") {
        return Ok(Action::Daemon);
    }
    Ok(Action::Command(Box::new(command(name, words, args)?)))
}

fn command(name: &str, words: &[String], args: &RawArgs) -> Result<Command, String> {
    Ok(match (name, words) {
        ("run", []) => Command::Cron,
        ("init", _) => Command::Init(init_options(words, args)?),
        ("install" | "uninstall", _) if args.config.is_some() || args.socket.is_some() => {
            return Err(
                "install and uninstall take no --config or --socket; write `picored install FILE`".into()
            );
        }
        ("install", [] | [_]) => Command::Install(InstallOptions {
            file: words.first().map(PathBuf::from),
            is_confirmed: args.has("yes"),
            node: args.value("node"),
            no_cron: args.has("no-cron"),
            goes_back: args.has("go-back"),
            admits_any_page: args.has("any-page"),
        }),
        ("uninstall", []) => Command::Uninstall(Removal {
            is_confirmed: args.has("yes"),
            leaves: args.has("leave"),
            purges: args.has("purge"),
        }),
        ("check-config", []) => Command::CheckConfig { show: args.has("show") },
        ("doctor", []) if args.has("listen") && args.json => {
            return Err("use either --json or --listen".into());
        }
        ("doctor", []) => Command::Doctor(DoctorOptions {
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
        ("holds", [app]) if args.has("writes") => Command::IsPrimary { app: app.clone() },
        ("holds", [app]) => Command::Holds { app: app.clone() },
        ("copy", [] | [_]) => Command::Copy { app: words.first().cloned(), is_forced: args.has("force") },
        ("promote", [app]) => Command::Promote { app: app.clone(), is_forced: args.has("force") },
        ("maint", _) => maint(words, args)?,
        _ => Command::Ask(request(name, words, args)?),
    })
}

fn request(name: &str, words: &[String], args: &RawArgs) -> Result<Request, String> {
    let first = words.first().cloned();
    Ok(match (name, words) {
        ("status", []) => Request::Status { verbose: args.has("verbose") },
        ("members", []) => Request::Members,
        ("caught-up", []) => Request::CaughtUp,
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

fn init_options(words: &[String], args: &RawArgs) -> Result<InitOptions, String> {
    let has_any = |options: &[&str]| options.iter().any(|option| args.has(option));
    // These options describe a site, so they need its name as a word. `--node` and `--join` belong to the other form of
    // `init`, which has no site.
    let needs_site = !words.is_empty()
        || has_any(&[
            "dns",
            "dns-server",
            "zone",
            "ttl",
            "mail",
            "chat",
            "primary",
            "copy",
            "refuse",
            "each",
            "status-page",
        ]);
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
    let ttl = args.value("ttl").map(|secs| secs.parse()).transpose();
    Ok(InitOptions {
        names,
        output: args.value("output"),
        dns: args.value("dns"),
        dns_server: args.value("dns-server"),
        zone: args.value("zone"),
        ttl: ttl.map_err(|_| "--ttl takes whole seconds, such as 30")?,
        mail: args.list("mail"),
        chat: args.value("chat").map(|url| Chat::new(&url)),
        lowers_ttl: false,
        body_contains: None,
        check_settings: Vec::new(),
        each: args.has("each"),
        status_page: args.value("status-page"),
        primary: args.value("primary").map(|name| name.trim().into()),
        copy: args.list("copy"),
        refuse: args.has("refuse"),
        nodes: parse_nodes(&args.list("nodes"))?,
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

/// The fixed wait for the last visitors in `maint run`, or `None` if the wait follows DNS. Unlike other durations, it may
/// be 0.
fn drain(args: &RawArgs) -> Result<Option<Duration>, String> {
    match args.value("drain") {
        None => Ok(args.has("quick").then_some(release::QUICK_DRAIN)),
        Some(text) if parse_duration(&text) == Some(Duration::ZERO) => Ok(Some(Duration::ZERO)),
        text => Ok(seconds("drain", text)?.map(Duration::from_secs)),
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
    let skip = Some(args.list("skip")).filter(|names| !names.is_empty());
    let force = args.has("force");
    if !command.is_empty() {
        if node.is_some() {
            return Err("run cannot be used with --node; run the command on that server".into());
        }
        let options = release::TurnOptions {
            command: command.into(),
            app: app.clone(),
            wait: wait.unwrap_or(release::WAIT_DEFAULT),
            drain: drain(args)?,
            is_quick: args.has("quick"),
            reboots: args.has("reboot") || release::is_reboot(command),
            force,
            any_page: args.has("any-page"),
        };
        if options.is_quick && options.reboots {
            return Err("--quick needs a running web server, so it cannot be used for a reboot".into());
        }
        if reason.is_none() && !options.reboots {
            reason = Some("its turn to run a command".into());
        }
        let turn = Request::TakeTurn {
            app,
            for_secs,
            reason,
            by: None,
            run: None,
            skip,
            force,
            release: false,
            quick: options.is_quick,
        };
        return Ok(Command::MaintRun { turn, options });
    }
    if args.has("drain") || args.has("quick") || args.has("reboot") || args.has("any-page") || force {
        return Err(
            "--drain, --quick, --reboot, --any-page and --force are for `picored maint run -- COMMAND`"
                .into(),
        );
    }
    let Some(wait) = wait else {
        if skip.is_some() {
            return Err("--skip is for `maint run` and `maint on --wait`".into());
        }
        return Ok(Command::Ask(Request::Maint { to, exact: false, app, node, for_secs, reason, by: None }));
    };
    if node.is_some() {
        return Err("--wait cannot be used with --node; run the command on that server".into());
    }
    Ok(Command::TakeTurn {
        request: Request::TakeTurn {
            app,
            for_secs,
            reason,
            by: None,
            run: None,
            skip,
            force,
            release: false,
            quick: false,
        },
        wait,
    })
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
