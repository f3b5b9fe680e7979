//! The options of `maint run`.

use core::time::Duration;

/// The default of `--wait`.
pub const WAIT_DEFAULT: Duration = Duration::from_secs(3_600);
/// How long `--quick` waits for the requests that are running, unless `--drain` says.
pub const QUICK_DRAIN: Duration = Duration::from_secs(5);

#[derive(Debug, PartialEq)]
pub struct Options {
    pub command: Vec<String>,
    pub app: Option<String>,
    /// How long to wait for the turn.
    pub wait: Duration,
    /// Replaces the wait for the name servers and for the TTL.
    pub drain: Option<Duration>,
    /// The web server hands the visitors over, so DNS is not waited for. `drain` is then set.
    pub is_quick: bool,
    /// The reboot ends the turn, not this process.
    pub reboots: bool,
    /// The command runs even if this server has to stay published.
    pub force: bool,
    /// The home page may be worse after the command.
    pub any_page: bool,
}

/// Whether the command is one that reboots, so that it needs no `--reboot`.
pub fn is_reboot(command: &[String]) -> bool {
    let line = command.join(" ");
    line.trim_end().rsplit([' ', '/', ';', '&']).next() == Some("reboot")
}
