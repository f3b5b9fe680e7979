//! `maint run`: takes this server's turn, waits until its visitors have gone, runs a command, and returns to DNS.
//!
//! The daemon holds the turn. If this process dies, the server therefore stays out.

use core::time::Duration;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use super::client::{Failure, reply_to};
use super::withdraw;
use crate::check::AppState;
use crate::check::attempt::Exit;
use crate::config::Config;
use crate::control::{NOT_SERVED, Request, Status, Why};
use crate::driver::children;
use crate::driver::disk::files;
use crate::driver::os::console::print;
use crate::driver::os::exit;
use crate::text::{duration, typed, visible};
use crate::tools::dns;

/// The default of `--wait`.
pub const WAIT_DEFAULT: Duration = Duration::from_secs(3_600);
/// How long a zone's secondary servers may take to follow.
const SPREAD_MAX: Duration = Duration::from_secs(600);
/// Added to the TTL, for caches that round up and for requests that are under way.
const MARGIN: Duration = Duration::from_secs(5);
/// The longest `hold_up` of a flapping app, and then a handler's run.
const RETURN_MAX: Duration = Duration::from_secs(720);
const POLL: Duration = Duration::from_secs(1);

#[derive(Debug, PartialEq)]
pub struct Options {
    pub command: Vec<String>,
    pub app: Option<String>,
    /// How long to wait for the turn.
    pub wait: Duration,
    /// Replaces the wait for the name servers and for the TTL.
    pub drain: Option<Duration>,
    /// The reboot ends the turn, not this process.
    pub reboots: bool,
}

pub fn run(socket: &Path, file: &Path, turn: &Request, options: &Options) -> Result<u8, Failure> {
    let config = files::load(file).map_err(|error| Failure::new(exit::CONFIGURATION, error.text("")))?;
    let server = Server { socket, config: &config, app: options.app.as_deref() };
    let drain = match options.drain {
        Some(time) => time,
        None => server.ttl().map_err(|why| refused(format!("{why}; give the time with --drain")))? + MARGIN,
    };
    withdraw::in_turn(socket, turn, options.wait)?;
    if options.drain.is_none()
        && let Some(why) = wait_while(SPREAD_MAX, &|| server.still_answered())?
    {
        reply_to(socket, &Request::CancelTurn { app: options.app.clone() })?;
        return Err(refused(format!("{why}. The command was not run, and the maintenance was cancelled")));
    }
    print(&format!("waiting {} for the last visitors\n", duration(drain)));
    std::thread::sleep(drain);
    if server.in_turn()?.is_none() {
        return Err(refused("the maintenance has ended meanwhile, so the command was not run".into()));
    }

    let mut failure = execute(&options.command);
    let ended = Instant::now();
    if failure.is_none() {
        if options.reboots {
            return Ok(print("this server returns by itself after the reboot\n"));
        }
        print("waiting for the checks\n");
        failure = wait_while(server.checks_time(), &|| server.failing_check(ended))?;
    }
    reply_to(socket, &Request::EndTurn { app: options.app.clone(), reason: failure.clone() })?;
    if let Some(why) = failure {
        return Err(refused(format!(
            "{why}. This server stays out, and no other gets a turn. Repeat `picored maint run`, or run \
             `picored maint off`"
        )));
    }
    match wait_while(RETURN_MAX, &|| server.not_back())? {
        None => Ok(print("this server is back\n")),
        Some(why) => Err(refused(why)),
    }
}

/// Whether the command is one that reboots, so that it needs no `--reboot`.
pub fn is_reboot(command: &[String]) -> bool {
    let line = command.join(" ");
    line.trim_end().rsplit([' ', '/', ';', '&']).next() == Some("reboot")
}

/// Returns why the command has failed.
fn execute(command: &[String]) -> Option<String> {
    let (program, arguments) = command.split_first()?;
    let exit = match Command::new(program).args(arguments).status() {
        Ok(status) => children::exit(status),
        Err(error) => Exit::NotStarted(files::reason(&error).into()),
    };
    (exit != Exit::Code(0)).then(|| format!("the command {} failed ({exit})", typed(program)))
}

/// What is still in the way, if anything.
type Obstacle = Result<Option<String>, Failure>;

/// Returns the last obstacle if there is still one after `limit`.
fn wait_while(limit: Duration, find: &dyn Fn() -> Obstacle) -> Obstacle {
    let start = Instant::now();
    loop {
        let obstacle = find()?;
        if obstacle.is_none() || start.elapsed() >= limit {
            return Ok(obstacle);
        }
        std::thread::sleep(POLL);
    }
}

fn refused(text: String) -> Failure {
    Failure::new(exit::REFUSED, visible(&text).into())
}

struct Server<'a> {
    socket: &'a Path,
    config: &'a Config,
    /// `None` means all apps.
    app: Option<&'a str>,
}

impl Server<'_> {
    /// The longest TTL of the apps' names.
    fn ttl(&self) -> Result<Duration, String> {
        let (mut client, mut longest) = (dns::Client::default(), None);
        for name in dns::managed(self.config) {
            if self.app.is_none_or(|app| name.handler.has_app(app)) {
                let answer = client.look_up(&name).filter(|answer| !answer.addresses.is_empty());
                let answer =
                    answer.ok_or_else(|| format!("no name server tells the TTL of {}", name.name))?;
                longest = longest.max(Some(answer.ttl));
            }
        }
        Ok(Duration::from_secs(longest.ok_or("the TTL is unknown, because no handler has a DNS_NAME")?))
    }

    /// Finds a name server that has an address which the handlers have removed.
    fn still_answered(&self) -> Obstacle {
        let (why, mut client) = (self.why()?, dns::Client::default());
        for name in dns::managed(self.config) {
            let Some(app) = why.apps.iter().find(|app| name.handler.has_app(&app.name)) else { continue };
            let Some(answer) = client.look_up(&name) else {
                return Ok(Some(format!("no name server answers for {}", name.name)));
            };
            let mut removed =
                app.addresses.iter().filter(|it| it.node == why.node && it.shown == Some(false));
            if let Some(own) = removed.find(|own| answer.addresses.contains(&own.address)) {
                return Ok(Some(format!("a name server still has {} for {}", own.address, name.name)));
            }
        }
        Ok(None)
    }

    /// An app gets as long to come up as after a boot.
    fn checks_time(&self) -> Duration {
        let mut longest = Duration::ZERO;
        for app in &self.config.agent.apps {
            for check in &app.check.checks {
                let rise = check.interval * u32::from(check.rise) + check.timeout;
                longest = longest.max(app.check.grace + rise);
            }
        }
        longest + MARGIN
    }

    /// A result from before `since` says nothing about what the command did.
    fn failing_check(&self, since: Instant) -> Obstacle {
        let age = since.elapsed().as_secs();
        for app in self.status()?.apps.iter().filter(|app| self.has(&app.name) && app.state != NOT_SERVED) {
            for check in &app.checks {
                let is_fresh = check.last_secs_ago.is_some_and(|ago| ago + 1 < age);
                if !is_fresh || check.last_passed != Some(true) || check.state != AppState::Up {
                    let last = check.last.as_deref().unwrap_or("no result");
                    return Ok(Some(format!("{} is not up after the command: {last}", app.name)));
                }
            }
        }
        Ok(None)
    }

    fn in_turn(&self) -> Obstacle {
        let overrides = self.status()?.overrides;
        let lasts = overrides.iter().any(|it| it.turn && it.app.as_deref().is_none_or(|app| self.has(app)));
        Ok(lasts.then(|| "the checks do not stay up; see `picored status`".into()))
    }

    fn not_back(&self) -> Obstacle {
        let (in_turn, why) = (self.in_turn()?, self.why()?);
        for app in why.apps.iter().filter(|app| !app.jobs.is_empty()) {
            let mut wanted =
                app.addresses.iter().filter(|it| it.node == why.node && it.publish == Some(true));
            if let Some(own) = wanted.find(|own| own.shown != Some(true)) {
                return Ok(Some(format!("{} is not published again: {}", own.address, own.why)));
            }
        }
        Ok(in_turn)
    }

    fn has(&self, app: &str) -> bool {
        self.app.is_none_or(|own| own == app)
    }

    fn status(&self) -> Result<Status, Failure> {
        reply_to(self.socket, &Request::Status { verbose: true })?.parse()
    }

    fn why(&self) -> Result<Why, Failure> {
        reply_to(self.socket, &Request::Why { app: self.app.map(Into::into) })?.parse()
    }
}
