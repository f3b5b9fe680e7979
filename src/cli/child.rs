//! The internal commands that picored runs as child processes.
//!
//! `picored __exec [--check] [--user NAME] -- PROGRAM [ARGUMENT…]` is the trampoline. It does the setup that
//! other daemons do between fork and exec, and then executes the program. `picored __store …` reads and
//! writes files.
//!
//! All descriptors that picored opens are close-on-exec. Inherited ones, such as a shell's `3>file`, reach
//! the child, because safe Rust cannot close them.

use std::ffi::{OsStr, OsString};
use std::io::{self, Read, Write};
use std::os::unix::process::{CommandExt, parent_id};
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::Mode;
use rustix::io::Errno;
use rustix::process::{Gid, Signal, Uid, getgid, getuid};

use super::{client, fail, history, print};
use crate::check::attempt::EXIT_NO_RESOURCES;
use crate::check::https;
use crate::config::keys;
use crate::driver::Failure;
use crate::driver::children::{EXEC, KEYS, READ, SECRETS, TRY};
use crate::driver::disk::Disk;
use crate::driver::disk::paths::HISTORY;
use crate::driver::disk::statefile::StateFile;
use crate::driver::disk::{files, keyfile, lock};
use crate::driver::log;
use crate::driver::log::logfile::{LogFile, is_pipe};
use crate::driver::log::logwriter::{self, LOG};
use crate::driver::net::lacks_resources;
use crate::driver::tasks::control::{SOCKET, remove_file};
use crate::limits::{CONFIG_FILE_MAX, STATE_FILE_MAX};

/// `EX_TEMPFAIL`: try again later.
const TEMPORARY_FAILURE: u8 = 75;
/// The shell's exit code for a program that cannot be executed.
const CANNOT_RUN: u8 = 126;
/// The shell's exit code for a missing program.
const NOT_FOUND: u8 = 127;
/// The size limit for `/etc/passwd` and `/etc/group`.
const PASSWD_MAX: usize = 1 << 20;

/// Runs [`EXEC`]. Returns an exit code only if the program could not be executed.
pub fn exec(args: impl Iterator<Item = OsString>) -> u8 {
    let (Ok(failure) | Err(failure)) = parse(args).map(|job| exec_program(&job));
    fail(failure.code, &failure.text)
}

struct Job {
    /// A check is killed when the daemon dies.
    is_check: bool,
    user: Option<OsString>,
    argv: Vec<OsString>,
}

fn failure(text: String) -> Failure {
    Failure { code: CANNOT_RUN, text }
}

fn parse(mut args: impl Iterator<Item = OsString>) -> Result<Job, Failure> {
    let (mut is_check, mut user) = (false, None);
    loop {
        match args.next() {
            Some(arg) if arg == "--check" => is_check = true,
            Some(arg) if arg == "--user" => user = args.next(),
            Some(arg) if arg == "--" => break,
            other => return Err(failure(format!("{EXEC}: unexpected argument {other:?}"))),
        }
    }
    Ok(Job { is_check, user, argv: args.collect() })
}

/// Executes the program. Returns only on failure.
fn exec_program(job: &Job) -> Failure {
    let Some((name, args)) = job.argv.split_first() else {
        return failure(format!("{EXEC}: no program given"));
    };
    // Fails only if we lead a session already, which is what we want.
    let _ = rustix::process::setsid();
    rustix::process::umask(Mode::from_raw_mode(0o077));
    if let Err(error) = rustix::process::chdir("/") {
        return failure(format!("cannot change to /: {error}"));
    }
    reset_signals();
    let program = match (name == https::PROGRAM).then(files::https_program) {
        Some(Ok(program)) => program,
        Some(Err(text)) => return Failure { code: NOT_FOUND, text },
        None => find(Path::new(name)),
    };
    if getuid().is_root()
        && program.exists()
        && let Err(text) = files::check_program(&program)
    {
        return failure(text);
    }
    let mut command = Command::new(&program);
    command.args(args).arg0(name);
    match switch_user(job.user.as_deref()) {
        // A configured HOME takes precedence.
        Ok(home) if std::env::var_os("HOME").is_none() => command.env("HOME", home),
        Ok(_) => &mut command,
        Err(failure) => return failure,
    };
    // Nothing would time out the check once the daemon is dead. This comes last, because changing the user
    // clears the setting.
    if job.is_check {
        let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
    }
    let error = command.exec();
    let failure = explain(&program, &error);
    let code = if job.is_check && lacks_resources(&error) { EXIT_NO_RESOURCES } else { failure.code };
    Failure { code, ..failure }
}

/// Whether the program's nearest existing directory is empty, like an unused mount point. Such a failure is
/// retried, because the disk may be mounted later.
fn may_be_unmounted(program: &Path) -> bool {
    let mut folders = program.ancestors().skip(1).filter_map(|folder| std::fs::read_dir(folder).ok());
    folders.next().is_some_and(|mut entries| entries.next().is_none())
}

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

/// Whether the error may go away by itself, such as a lack of memory.
fn is_temporary(error: &io::Error) -> bool {
    lacks_resources(error)
        || matches!(Errno::from_io_error(error), Some(Errno::TXTBSY | Errno::IO | Errno::STALE))
}

/// Keeps the program from inheriting ignored signals, as under `nohup`.
///
/// Exec resets every signal that has a handler, so this installs handlers. [`Command::exec`] resets SIGPIPE.
/// TERM is left out because a handler could swallow it before the exec, and the parent never ignores it.
fn reset_signals() {
    let fatal = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::USR1, Signal::USR2, Signal::ALARM];
    let job_control = [Signal::CHILD, Signal::TSTP, Signal::TTIN, Signal::TTOU];
    let signals = fatal.iter().chain(&job_control).map(|signal| signal.as_raw());
    // The handlers must stay installed until the exec.
    core::mem::forget(signal_hook_mio::v1_0::Signals::new(signals));
}

/// Searches PATH for a name without a slash.
fn find(name: &Path) -> PathBuf {
    if name.as_os_str().as_encoded_bytes().contains(&b'/') {
        return name.to_owned();
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found =
        std::env::split_paths(&path).map(|folder| folder.join(name)).find(|program| program.is_file());
    found.unwrap_or_else(|| name.to_owned())
}

pub fn user_name(uid: u32) -> Option<String> {
    let passwd = read_limited("/etc/passwd").ok()?;
    accounts(&passwd).find(|account| account.uid.as_raw() == uid).map(|account| account.name.to_owned())
}

/// Switches to the user and the user's groups. Returns the home directory.
pub fn switch_user(user: Option<&OsStr>) -> Result<OsString, Failure> {
    let own = Account { name: "", uid: getuid(), gid: getgid(), home: "/" };
    let passwd = read_limited("/etc/passwd")?;
    let Some(user) = user.map(OsStr::to_string_lossy) else {
        let account = accounts(&passwd).find(|account| account.uid == own.uid).unwrap_or(own);
        return Ok(account.home.into());
    };
    let account = accounts(&passwd)
        .find(|account| account.name == user)
        .ok_or_else(|| failure(format!("user {user} is not in /etc/passwd")))?;
    if !own.uid.is_root() {
        return match account.uid == own.uid {
            true => Ok(account.home.into()),
            false => Err(failure(format!("cannot become user {user}: picored does not run as root"))),
        };
    }
    let mut groups = groups_of(&read_limited("/etc/group")?, account.name);
    groups.push(account.gid);
    // Change the uid last, because the other calls need root.
    let done = rustix::thread::set_thread_groups(&groups)
        .and_then(|()| rustix::thread::set_thread_gid(account.gid))
        .and_then(|()| rustix::thread::set_thread_uid(account.uid));
    done.map_err(|error| failure(format!("cannot become user {user}: {error}")))?;
    Ok(account.home.into())
}

/// A line of `/etc/passwd`.
struct Account<'a> {
    name: &'a str,
    uid: Uid,
    gid: Gid,
    home: &'a str,
}

/// Skips damaged lines. A static musl binary has no NSS, so this file is the only source of users.
fn accounts(passwd: &str) -> impl Iterator<Item = Account<'_>> {
    passwd.lines().filter_map(|line| {
        let mut fields = line.split(':');
        let (name, _password) = (fields.next()?, fields.next()?);
        let (uid, gid) = (number(fields.next()?)?, number(fields.next()?)?);
        let (_gecos, home) = (fields.next()?, fields.next()?);
        Some(Account { name, uid: Uid::from_raw(uid), gid: Gid::from_raw(gid), home })
    })
}

/// The groups whose member lists name `user`.
fn groups_of(group: &str, user: &str) -> Vec<Gid> {
    let with_user = |line: &str| {
        let mut fields = line.split(':').skip(2);
        let gid = number(fields.next()?)?;
        fields.next()?.split(',').any(|member| member == user).then(|| Gid::from_raw(gid))
    };
    group.lines().filter_map(with_user).collect()
}

/// A user or group number; `u32::MAX` means "none" to the kernel.
fn number(text: &str) -> Option<u32> {
    text.parse().ok().filter(|&n| n != u32::MAX)
}

/// Returns an empty string if the file is missing.
fn read_limited(path: &str) -> Result<String, Failure> {
    match client::head_of(Path::new(path), PASSWD_MAX) {
        Err(error) if is_temporary(&error) => {
            Err(Failure { code: TEMPORARY_FAILURE, text: format!("cannot read {path} now: {error}") })
        }
        read => Ok(String::from_utf8_lossy(&read.unwrap_or_default()).into_owned()),
    }
}

/// Performs a file operation for the daemon, whose event loop must not block on a disk.
pub fn store(mut args: impl Iterator<Item = OsString>) -> u8 {
    // Do not receive the terminal's signals.
    let _ = rustix::process::setsid();
    // Finish the write even if a shutdown signals all processes at once. Catching XFSZ turns a file size
    // limit into an ordinary write error.
    let ends = [Signal::TERM, Signal::INT, Signal::HUP, Signal::XFSZ].map(Signal::as_raw);
    core::mem::forget(signal_hook_mio::v1_0::Signals::new(ends));
    let first = args.next().unwrap_or_default();
    match first.to_str() {
        Some(LOG) => logwriter::run(args),
        Some(SOCKET) => remove_file(args),
        Some(TRY) => try_file(args),
        Some(READ) => return read(args),
        Some(SECRETS) => {
            let path = args.next().unwrap_or_default();
            let mut disk = Disk::Noted(Vec::new());
            let _ = disk.ask(|| files::read_secret(&path.to_string_lossy()));
            return print_notes(disk);
        }
        Some(HISTORY) => return history::child(args),
        Some(KEYS) => return write_keys(args),
        _ => return store_state([first].into_iter().chain(args)),
    }
    0
}

/// Opens `log FILE` or `state FILE` as the daemon will, to find out whether that blocks.
fn try_file(mut args: impl Iterator<Item = OsString>) {
    let (what, path) = (args.next(), PathBuf::from(args.next().unwrap_or_default()));
    match what {
        Some(what) if what == LOG && is_pipe(&path) => {} // closing it would end its reader
        Some(what) if what == LOG => drop(LogFile::open(&path, u64::MAX)),
        _ => lock::try_file(&path),
    }
}

/// Loads the configuration and prints the result of each disk access. The arguments are `FILE LOG`.
fn read(mut args: impl Iterator<Item = OsString>) -> u8 {
    let mut disk = Disk::Noted(Vec::new());
    let path = PathBuf::from(args.next().unwrap_or_default());
    if let Ok(config) = files::load_from(&path, &mut disk) {
        let opened = args.next().unwrap_or_default();
        let _ = log::try_file(config.log.file.as_deref(), &opened.to_string_lossy(), &mut disk);
    }
    print_notes(disk)
}

fn print_notes(disk: Disk) -> u8 {
    match disk {
        Disk::Noted(notes) if io::stdout().write_all(&notes).is_ok() => 0,
        _ => 1,
    }
}

/// Writes the key file `FILE`. Standard input holds the new keys, a NUL and the expected old keys.
fn write_keys(mut args: impl Iterator<Item = OsString>) -> u8 {
    let mut text = String::new();
    let _ = io::stdin().take(CONFIG_FILE_MAX as u64).read_to_string(&mut text);
    let Some((keys, known)) = text.split_once('\0') else { return 1 };
    // `parse_file` rejects an empty list.
    let ring = |text| keys::parse_file(text).unwrap_or_default();
    let path = PathBuf::from(args.next().unwrap_or_default());
    report_write(keyfile::write(&path, &ring(keys), &ring(known)))
}

/// Prints the warning or error of a write and returns the exit code.
fn report_write(written: Result<Option<String>, String>) -> u8 {
    let (message, code) = match written {
        Ok(warning) => (warning.unwrap_or_default(), 0),
        Err(why) => (why, 1),
    };
    if !message.is_empty() {
        print(&(message + "\n"));
    }
    code
}

/// Writes the state file: `DAEMON LENGTH UNREAD PATH`, and the state on standard input.
fn store_state(mut args: impl Iterator<Item = OsString>) -> u8 {
    // Die with the daemon, so that this process cannot overwrite its successor's state.
    let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
    let mut word = || args.next().unwrap_or_default();
    // The daemon may have died before the call above.
    if *parent_id().to_string() != *word() {
        return 1;
    }
    let (length, unread, path) = (word(), word() == "true", word());
    let mut text = String::new();
    let _ = io::stdin().take(STATE_FILE_MAX as u64 + 1).read_to_string(&mut text);
    // Keep the old state if the input is incomplete.
    if *text.len().to_string() != *length.to_string_lossy() {
        return 1;
    }
    report_write(StateFile::found(path.into(), unread).write(&text))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSWD: &str =
        "root:x:0:0:root:/root:/bin/sh\nbroken\nweb:x:33:34::/var/www:/bin/false\nodd:x:x:1::/:\n";
    const GROUP: &str = "root:x:0:\nadm:x:4:syslog,web\nweb:x:34:\nwebs:x:35:webs\nlog:x:7:web\n";

    #[test]
    fn users_are_found_and_damaged_lines_passed_over() {
        let found: Vec<_> = accounts(PASSWD).map(|account| (account.name, account.uid.as_raw())).collect();
        assert_eq!(found, [("root", 0), ("web", 33)]);
        let web = accounts(PASSWD).find(|account| account.name == "web").unwrap();
        assert_eq!((web.gid.as_raw(), web.home), (34, "/var/www"));
    }

    #[test]
    fn group_members_match_by_their_whole_name() {
        let groups: Vec<_> = groups_of(GROUP, "web").iter().map(|gid| gid.as_raw()).collect();
        assert_eq!(groups, [4, 7]);
    }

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
        let job = parse(args.into_iter()).expect("well-formed");
        assert_eq!((job.is_check, job.user), (false, Some("web".into())));
        assert_eq!(job.argv, ["/bin/x", "--user", "y"]);
        assert!(parse(["x"].map(OsString::from).into_iter()).is_err());
    }
}
