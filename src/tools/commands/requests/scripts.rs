//! The commands that scripts and cron jobs run, and whose exit codes therefore have their own rules.
//!
//! `holds` and the question whether this server is the primary answer with the exit code alone. `status --prometheus` prints
//! metrics even if no daemon answers.

use std::path::Path;

use super::finish;
use crate::control::{Request, Status, Why};
use crate::driver::os::console::{complain, print};
use crate::driver::os::exit;
use crate::history::archive::report::UptimeReport;
use crate::tools::client::{Failure, reply_to};
use crate::tools::commands::{prometheus, uptime};
use crate::tools::history_files;

/// `picored holds`: succeeds if the app is active on this server, so that a cron job can run on one server only.
///
/// It prints nothing for a yes or a no. If the daemon gives neither, it prints an error, which cron mails. So the
/// operator learns that the job is not running.
pub fn holds(socket: &Path, app: String) -> u8 {
    match ask_why(socket, app).map(|why| why.apps.first().and_then(|app| app.holds)) {
        Ok(Some(holds)) => return exit::done_if(holds),
        Ok(None) => complain("the running daemon is too old for this command; run `picored restart`"),
        Err(failure) => complain(&failure.text),
    }
    exit::REFUSED
}

/// Succeeds if this server is the app's primary. It returns [`exit::REFUSED`] only if the server is known to be a
/// standby, because a script may then overwrite this server's data. If the role is unknown, it returns
/// [`exit::NO_DAEMON`].
///
/// The site's own user has no permission to open the control socket. Then `by_marks` gives the answer instead, from the
/// marks that the daemon writes for the web server.
pub fn is_primary(socket: &Path, app: &str, by_marks: &dyn Fn() -> Result<bool, String>) -> u8 {
    match ask_why(socket, app.into()) {
        Ok(why) => match why.apps.first().and_then(|app| app.primary.as_ref()) {
            Some(primary) => return exit::done_if(*primary == why.node),
            None => complain("no primary is known, or \"publish_max\" is not 1; see `picored status`"),
        },
        // This exit code includes a lack of permission for the socket.
        Err(failure) if failure.code == exit::SYSTEM => match by_marks() {
            Ok(is_primary) => return exit::done_if(is_primary),
            Err(why) => complain(&why),
        },
        Err(failure) => complain(&failure.text),
    }
    exit::NO_DAEMON
}

fn ask_why(socket: &Path, app: String) -> Result<Why, Failure> {
    reply_to(socket, &Request::Why { app: Some(app) })?.parse()
}

/// Prints the metrics. It succeeds even if the cluster has problems or no daemon runs, so that a cron line such as
/// `picored status --prometheus > new && mv new metrics` always updates its file.
pub fn prometheus(socket: &Path, config: &Path) -> u8 {
    let reply = reply_to(socket, &Request::Status { verbose: true });
    match reply.and_then(|reply| reply.require("code")?.parse::<Status>()) {
        Ok(status) => {
            // `pending` is the part of the uptime history that the daemon has not written to the file yet.
            let pending = uptime::pending(socket, config).unwrap_or_default();
            let history = history_files::read(&pending).inspect_err(|why| complain(why)).unwrap_or_default();
            print(&prometheus::text(Some((&status, &UptimeReport::new(&history, pending.now)))))
        }
        // An error such as a lack of permission does not show that the daemon is down, so it gives no metrics.
        Err(failure) if failure.code == exit::SYSTEM => finish(Err(failure)),
        Err(_) => print(&prometheus::text(None)),
    }
}
