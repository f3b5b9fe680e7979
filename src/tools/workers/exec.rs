//! `picored __exec [--check] [--user NAME] -- PROGRAM [ARGUMENT…]` is the trampoline. It does the setup that other
//! daemons do between fork and exec, and then executes the program.
//!
//! If the program is `picored-https`, the trampoline makes an HTTPS request itself, and executes nothing.
//!
//! All descriptors that picored opens are close-on-exec. Inherited ones, such as a shell's `3>file`, reach the child,
//! because safe Rust cannot close them.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::Mode;
use rustix::process::{Signal, getuid};

use crate::check::attempt::EXIT_NO_RESOURCES;
use crate::check::https;
use crate::delivery::runs::run::{DNS_PROGRAM_VARIABLE, POST_PROGRAM_VARIABLE};
use crate::driver::Failure;
use crate::driver::children::EXEC;
use crate::driver::disk::files;
use crate::driver::net::lacks_resources;
use crate::driver::os::console::fail;
use crate::tools::host::exec_failure::{CANNOT_RUN, NOT_FOUND, TEMPORARY_FAILURE, cannot_run, is_temporary};
use crate::tools::host::users::switch_user;

/// A function that reads an HTTPS request from standard input, makes it, and returns the exit code.
pub type Https = fn() -> u8;

/// Runs [`EXEC`]. Returns an exit code only if no program was executed.
pub fn run(args: impl Iterator<Item = OsString>, make_request: Https) -> u8 {
    let request = match parse(args).and_then(|request| detach().map(|()| request)) {
        Ok(request) => request,
        Err(failure) => return fail(failure.code, &failure.text),
    };

    if request.argv.first().is_some_and(|name| name == https::PROGRAM) {
        end_with_the_daemon();
        return make_request();
    }

    let failure = exec_program(&request);
    fail(failure.code, &failure.text)
}

/// The program to execute, as the trampoline's arguments give it.
struct ExecRequest {
    /// Whether the program is a check. A check is killed when the daemon dies.
    is_check: bool,
    /// The user to run the program as.
    user: Option<OsString>,
    /// The program's name and its arguments.
    argv: Vec<OsString>,
}

fn parse(mut args: impl Iterator<Item = OsString>) -> Result<ExecRequest, Failure> {
    let (mut is_check, mut user) = (false, None);
    loop {
        match args.next() {
            Some(arg) if arg == "--check" => is_check = true,
            Some(arg) if arg == "--user" => user = args.next(),
            Some(arg) if arg == "--" => break,
            other => return Err(cannot_run(format!("{EXEC}: unexpected argument {other:?}"))),
        }
    }
    Ok(ExecRequest { is_check, user, argv: args.collect() })
}

/// Gives this process a session of its own, a private umask, and `/` as its working directory.
fn detach() -> Result<(), Failure> {
    // Fails only if we lead a session already, which is what we want.
    let _ = rustix::process::setsid();
    rustix::process::umask(Mode::from_raw_mode(0o077));
    rustix::process::chdir("/").map_err(|error| cannot_run(format!("cannot change to /: {error}")))
}

/// Has the kernel kill this process when the daemon dies. Only the daemon enforces a check's timeout, so a hanging
/// check would otherwise stay for ever.
fn end_with_the_daemon() {
    let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
}

/// Executes the program. Returns only on failure.
fn exec_program(request: &ExecRequest) -> Failure {
    let (program, mut command) = match prepare(request) {
        Ok(prepared) => prepared,
        Err(failure) => return failure,
    };
    // This comes last, because changing the user clears the setting.
    if request.is_check {
        end_with_the_daemon();
    }
    let error = command.exec();
    let failure = explain(&program, &error);
    // A lack of memory or processes here says nothing about the app, so a check reports it with a code of its own.
    let code = if request.is_check && lacks_resources(&error) { EXIT_NO_RESOURCES } else { failure.code };
    Failure { code, ..failure }
}

/// Finds the program, switches to its user, and returns its path and the command that executes it.
fn prepare(request: &ExecRequest) -> Result<(PathBuf, Command), Failure> {
    let Some((name, args)) = request.argv.split_first() else {
        return Err(cannot_run(format!("{EXEC}: no program given")));
    };
    reset_signals();

    let program = find(Path::new(name));
    // Root runs no program that another user could change.
    if getuid().is_root() && program.exists() {
        files::check_program(&program).map_err(cannot_run)?;
    }

    let mut command = Command::new(&program);
    command.args(args).arg0(name);
    if !request.is_check {
        name_dns_program(&mut command, &program)?;
    }
    let home = switch_user(request.user.as_deref())?;
    // A configured HOME takes precedence.
    if std::env::var_os("HOME").is_none() {
        command.env("HOME", home);
    }
    Ok((program, command))
}

/// Tells the `handler` in its environment where picored and `picored-dns` are, because the children's PATH need not have this
/// program's folder. It fails if `picored-dns` is unsafe to run, and the handler's script is known to start it.
fn name_dns_program(command: &mut Command, handler: &Path) -> Result<(), Failure> {
    command.env(POST_PROGRAM_VARIABLE, files::own_program());
    let Ok(dns_program) = files::dns_program() else { return Ok(()) };
    match files::check_program(&dns_program) {
        Ok(()) => command.env(DNS_PROGRAM_VARIABLE, &dns_program),
        Err(text) if files::starts_dns_program(handler) => return Err(cannot_run(text)),
        // The program is unsafe, and this handler does not start it directly. But it may call a shipped handler that
        // does. The value `refused` makes that one fail, instead of searching for the program.
        Err(_) => command.env(DNS_PROGRAM_VARIABLE, "refused"),
    };
    Ok(())
}

/// Whether the program's nearest existing directory is empty, like an unused mount point. Such a failure is
/// retried, because the disk may be mounted later.
fn may_be_unmounted(program: &Path) -> bool {
    let mut folders = program.ancestors().skip(1).filter_map(|folder| std::fs::read_dir(folder).ok());
    folders.next().is_some_and(|mut entries| entries.next().is_none())
}

/// Turns the error of a failed exec into a message and an exit code. The code says whether another attempt may succeed.
fn explain(program: &Path, error: &io::Error) -> Failure {
    let (code, why) = match error.kind() {
        io::ErrorKind::NotFound if may_be_unmounted(program) => {
            (TEMPORARY_FAILURE, "its directory is empty; is its disk mounted?")
        }
        io::ErrorKind::NotFound => (NOT_FOUND, "no such file, or its interpreter is missing"),
        io::ErrorKind::PermissionDenied => (CANNOT_RUN, "not executable for this user"),
        _ => (if is_temporary(error) { TEMPORARY_FAILURE } else { CANNOT_RUN }, &*error.to_string()),
    };
    let when = if code == TEMPORARY_FAILURE { " now" } else { "" };
    Failure { code, text: format!("cannot run {}{when}: {why}", program.display()) }
}

/// Keeps the program from inheriting ignored signals, as under `nohup`.
///
/// Exec keeps an ignored signal ignored, but resets one that has a signal handler. So this installs signal handlers.
/// [`Command::exec`] resets SIGPIPE itself. TERM is left out, because a signal handler could swallow it before the
/// exec, and the daemon never ignores it.
fn reset_signals() {
    let fatal = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::USR1, Signal::USR2, Signal::ALARM];
    let job_control = [Signal::CHILD, Signal::TSTP, Signal::TTIN, Signal::TTOU];
    let signals = fatal.iter().chain(&job_control).map(|signal| signal.as_raw());
    // The signal handlers must stay installed until the exec.
    core::mem::forget(signal_hook_mio::v1_0::Signals::new(signals));
}

/// The path of a program. A name without a slash is searched for in PATH, and is returned unchanged if it is not found.
fn find(name: &Path) -> PathBuf {
    if name.as_os_str().as_encoded_bytes().contains(&b'/') {
        return name.to_owned();
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found =
        std::env::split_paths(&path).map(|folder| folder.join(name)).find(|program| program.is_file());
    found.unwrap_or_else(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A handler on a disk that is mounted late is retried. A handler that is not installed is left to other
    /// nodes.
    #[test]
    fn a_program_under_an_empty_directory_is_a_temporary_failure() {
        let disk = std::env::temp_dir().join(format!("picored-child-{}", std::process::id()));
        let code = |program: &str| {
            let program = disk.join(program);
            // Not `exec`: even when it fails, it resets SIGPIPE for all tests in this process.
            explain(&program, &Command::new(&program).status().unwrap_err()).code
        };
        assert_eq!(code("dns"), NOT_FOUND);
        std::fs::create_dir(&disk).unwrap();
        assert_eq!([code("dns"), code("handlers/dns")], [TEMPORARY_FAILURE; 2]);
        std::fs::write(disk.join("mail"), "").unwrap();
        assert_eq!([code("dns"), code("handlers/dns")], [NOT_FOUND; 2]);
        std::fs::remove_dir_all(&disk).unwrap();
    }

    #[test]
    fn options_end_at_two_dashes() {
        let args = ["--user", "web", "--", "/bin/x", "--user", "y"].map(OsString::from);
        let request = parse(args.into_iter()).expect("well-formed");
        assert_eq!((request.is_check, request.user), (false, Some("web".into())));
        assert_eq!(request.argv, ["/bin/x", "--user", "y"]);
        assert!(parse(["x"].map(OsString::from).into_iter()).is_err());
    }
}
