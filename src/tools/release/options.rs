//! The options of `maint run`.

use core::time::Duration;

/// The default of `--wait`.
pub const WAIT_DEFAULT: Duration = Duration::from_hours(1);
/// How long `--quick` waits for the requests that are running, unless `--drain` gives another time.
pub const QUICK_DRAIN: Duration = Duration::from_secs(5);

#[derive(Debug, PartialEq)]
pub struct TurnOptions {
    /// The operator's program and its arguments.
    pub command: Vec<String>,
    /// The app that the turn is for. `None` means all apps.
    pub app: Option<String>,
    /// How long to wait for the turn.
    pub wait: Duration,
    /// `--drain`: a fixed time that replaces the wait for the name servers and for the TTL.
    pub drain: Option<Duration>,
    /// `--quick`: the web server hands the visitors over, so the turn does not wait for DNS. `drain` is then set.
    pub is_quick: bool,
    /// Whether the command reboots the server. The daemon then ends the turn after the boot.
    pub reboots: bool,
    /// `--force`: the command runs even if this server has to stay published.
    pub force: bool,
    /// `--any-page`: the home page may be worse after the command.
    pub any_page: bool,
}

/// Whether the last word of the command is `reboot`, as in `apt upgrade && /sbin/reboot`. Such a command needs no
/// `--reboot`.
pub fn is_reboot(command: &[String]) -> bool {
    let line = command.join(" ");
    line.trim_end().rsplit([' ', '/', ';', '&']).next() == Some("reboot")
}
