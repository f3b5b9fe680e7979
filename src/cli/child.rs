//! What picored does between its own start and the program it was started for: the trampoline.
//!
//! Everything that other daemons do between fork and exec is done here, after an exec of picored itself, as
//! s6's chain-loaders do: `picored __exec [--check] [--user NAME] -- PROGRAM [ARGUMENT…]` never returns if it works.
//! `picored __store …` writes the state file. Neither is for people.
//! Descriptors need no care: all that the daemon opens are close-on-exec. What it was started with beyond 0 to 2 and
//! without that mark (a shell's `3>file`), children have as well: no safe call closes a descriptor that we do not own.

use core::fmt;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::{CommandExt, parent_id};
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::Mode;
use rustix::io::Errno;
use rustix::process::{Gid, Signal, Uid, getgid, getuid};

use crate::config::keys;
use crate::driver::children::{EXEC, KEYS, READ, SECRETS, TRY};
use crate::driver::control::{SOCKET, remove_file};
use crate::driver::disk::Disk;
use crate::driver::logfile::{LogFile, is_pipe};
use crate::driver::logwriter::{self, LOG};
use crate::driver::statefile::StateFile;
use crate::driver::{files, keyfile, lock, log};
use crate::limits::{CONFIG_FILE_MAX, STATE_FILE_MAX};

/// As handlers say it, and mail's programs: try again later.
const NOT_NOW: u8 = 75;
/// As shells say it: the program is there but cannot be run.
const CANNOT_RUN: u8 = 126;
/// As shells say it: there is no such program.
const NOT_FOUND: u8 = 127;
/// Users and groups are looked for in files of this size at most.
const PASSWD_MAX: u64 = 1 << 20;

/// `args` follow the word [`EXEC`]. Returns only if the program could not be run: the exit code.
pub fn exec(args: impl Iterator<Item = OsString>) -> u8 {
    let failure = match parse(args) {
        Ok(job) => become_it(&job),
        Err(failure) => failure,
    };
    // Standard error is the pipe that the daemon reads; if it is gone there is nobody to tell.
    let _ = io::Write::write_all(&mut io::stderr(), format!("picored: {failure}\n").as_bytes());
    failure.code
}

struct Job {
    /// Of no use to anybody but the daemon that started it.
    is_check: bool,
    user: Option<OsString>,
    argv: Vec<OsString>,
}

struct Failure {
    code: u8,
    text: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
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

/// Becomes the program, or says why it cannot.
fn become_it(job: &Job) -> Failure {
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
    let program = find(Path::new(name));
    if getuid().is_root()
        && program.exists()
        && let Err(text) = files::check_program(&program)
    {
        return failure(text);
    }
    let mut command = Command::new(&program);
    command.args(args).arg0(name);
    match enter(job.user.as_deref()) {
        // What the operator set stays.
        Ok(home) if std::env::var_os("HOME").is_none() => command.env("HOME", home),
        Ok(_) => &mut command,
        Err(failure) => return failure,
    };
    // If the daemon is killed nobody watches its time any more, and the next one begins anew. Last, for who becomes another
    // user loses it.
    if job.is_check {
        let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
    }
    explain(&program, &command.exec())
}

/// Whether the disk with the program may not be mounted: it comes back, and nobody says `reload` then. What there is of the
/// way to the program ends in an empty folder.
fn is_away(program: &Path) -> bool {
    let mut folders = program.ancestors().skip(1).filter_map(|folder| std::fs::read_dir(folder).ok());
    folders.next().is_some_and(|mut entries| entries.next().is_none())
}

fn explain(program: &Path, error: &io::Error) -> Failure {
    let is_away = is_away(program);
    let program = program.display();
    match error.kind() {
        io::ErrorKind::NotFound if is_away => Failure {
            code: NOT_NOW,
            text: format!("cannot run {program} now: its directory is empty; is its disk mounted?"),
        },
        io::ErrorKind::NotFound => Failure {
            code: NOT_FOUND,
            text: format!("cannot run {program}: no such file, or its interpreter is missing"),
        },
        io::ErrorKind::PermissionDenied => {
            failure(format!("cannot run {program}: not executable for this user"))
        }
        _ if is_of_the_moment(error) => {
            Failure { code: NOT_NOW, text: format!("cannot run {program} now: {error}") }
        }
        _ => failure(format!("cannot run {program}: {error}")),
    }
}

/// No memory, no descriptor, too many processes, a script that is being written: that passes.
fn is_of_the_moment(error: &io::Error) -> bool {
    let passes =
        [Errno::AGAIN, Errno::NOMEM, Errno::MFILE, Errno::NFILE, Errno::TXTBSY, Errno::IO, Errno::STALE];
    Errno::from_io_error(error).is_some_and(|error| passes.contains(&error))
}

/// A signal that our own parent ignored (`nohup` does so) would be ignored by the program too. One that has
/// a handler is reset by exec, so each gets one; SIGPIPE is reset by [`Command::exec`].
/// TERM is left out: one that came before the exec would be swallowed, and the daemon has a handler for it,
/// so it is never ignored here.
fn reset_signals() {
    let signals = [
        Signal::HUP,
        Signal::INT,
        Signal::QUIT,
        Signal::USR1,
        Signal::USR2,
        Signal::ALARM,
        Signal::CHILD,
        Signal::TSTP,
        Signal::TTIN,
        Signal::TTOU,
    ];
    // Forgetting would leave nothing behind either: exec comes next.
    core::mem::forget(signal_hook_mio::v1_0::Signals::new(signals.map(Signal::as_raw)));
}

/// A name without a slash is looked for as a shell does.
fn find(name: &Path) -> PathBuf {
    if name.as_os_str().as_encoded_bytes().contains(&b'/') {
        return name.to_owned();
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found =
        std::env::split_paths(&path).map(|folder| folder.join(name)).find(|program| program.is_file());
    found.unwrap_or_else(|| name.to_owned())
}

/// Takes on the user with all groups, and gives the home directory.
fn enter(user: Option<&OsStr>) -> Result<OsString, Failure> {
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
    // The user last: afterwards the rest is not permitted any more.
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

/// Damaged lines are passed over. (A static musl binary has no NSS: other sources of users are not seen.)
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

/// Empty if it is not there.
fn read_limited(path: &str) -> Result<String, Failure> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path)
        .and_then(|file| io::Read::read_to_end(&mut io::Read::take(file, PASSWD_MAX), &mut bytes));
    match read {
        Err(error) if is_of_the_moment(&error) => {
            Err(Failure { code: NOT_NOW, text: format!("cannot read {path} now: {error}") })
        }
        _ => Ok(String::from_utf8_lossy(&bytes).into_owned()),
    }
}

/// Works with files for the daemon, whose loop waits for no disk: `args` say with what. Prints what a person should know
/// of it.
pub fn store(mut args: impl Iterator<Item = OsString>) -> u8 {
    // What is typed at a terminal is for the daemon alone.
    let _ = rustix::process::setsid();
    // Where all processes of a machine or a service are told to end at once, this is to be done before. The daemon waits
    // for that, but not for ever.
    // A limit of file sizes makes a write fail, as a full disk does.
    let ends = [Signal::TERM, Signal::INT, Signal::HUP, Signal::XFSZ].map(Signal::as_raw);
    core::mem::forget(signal_hook_mio::v1_0::Signals::new(ends));
    match args.next() {
        Some(word) if word == LOG => {
            logwriter::run(args);
            0
        }
        Some(word) if word == SOCKET => {
            remove_file(args);
            0
        }
        Some(word) if word == TRY => {
            try_file(args);
            0
        }
        Some(word) if word == READ => read(args),
        Some(word) if word == SECRETS => {
            let path = args.next().unwrap_or_default();
            let mut disk = Disk::Noted(Vec::new());
            let _ = disk.ask(|| files::read_secret(&path.to_string_lossy()));
            print_notes(disk)
        }
        Some(word) if word == KEYS => write_keys(args),
        daemon => store_state(daemon.into_iter().chain(args)),
    }
}

/// Opens what the daemon will write to, `log FILE` or `state FILE`, as the daemon will. Only whether that ends matters.
fn try_file(mut args: impl Iterator<Item = OsString>) {
    let (what, path) = (args.next(), PathBuf::from(args.next().unwrap_or_default()));
    match what {
        Some(what) if what == LOG && is_pipe(&path) => {} // to close it would end its reader
        Some(what) if what == LOG => drop(LogFile::open(&path, u64::MAX)),
        _ => lock::try_file(&path),
    }
}

/// Reads the configuration, `FILE LOG`, and prints what the disk said to that.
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
        Disk::Noted(notes) if io::Write::write_all(&mut io::stdout(), &notes).is_ok() => 0,
        _ => 1,
    }
}

/// Writes the gossip keys: `FILE`, and on standard input the keys and, behind a NUL, what the file held.
fn write_keys(mut args: impl Iterator<Item = OsString>) -> u8 {
    let mut text = String::new();
    let _ = io::Read::read_to_string(&mut io::Read::take(io::stdin(), CONFIG_FILE_MAX as u64), &mut text);
    let Some((keys, known)) = text.split_once('\0') else { return 1 };
    // What holds no key is no file of keys.
    let ring = |text| keys::parse_file(text).unwrap_or_default();
    let path = PathBuf::from(args.next().unwrap_or_default());
    tell(keyfile::write(&path, &ring(keys), &ring(known)))
}

/// Prints what a person should know of what was written, or why it was not.
fn tell(written: Result<Option<String>, String>) -> u8 {
    let (said, code) = match written {
        Ok(doubt) => (doubt.unwrap_or_default(), 0),
        Err(why) => (why, 1),
    };
    if !said.is_empty() {
        print(&said);
    }
    code
}

/// Writes the state file: `DAEMON LENGTH UNREAD PATH`, and the state on standard input.
fn store_state(mut args: impl Iterator<Item = OsString>) -> u8 {
    // If the daemon dies, the next one has the file to itself.
    let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
    let mut word = || args.next().unwrap_or_default();
    // It was gone before that.
    if *parent_id().to_string() != *word() {
        return 1;
    }
    let (length, unread, path) = (word(), word() == "true", word());
    let mut text = String::new();
    let _ = io::Read::read_to_string(&mut io::Read::take(io::stdin(), STATE_FILE_MAX as u64 + 1), &mut text);
    // Whoever ends in the middle of it leaves the state as it was.
    if *text.len().to_string() != *length.to_string_lossy() {
        return 1;
    }
    tell(StateFile::found(path.into(), unread).write(&text))
}

/// Without a panic if nobody listens any more.
pub(super) fn print(line: &str) {
    let _ = io::Write::write_all(&mut io::stdout(), format!("{line}\n").as_bytes());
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
    fn a_user_is_in_the_groups_that_name_it_whole() {
        let groups: Vec<_> = groups_of(GROUP, "web").iter().map(|gid| gid.as_raw()).collect();
        assert_eq!(groups, [4, 7]);
    }

    /// Goal: a handler on a disk that is mounted late, or again, is tried again; one that is not installed is left to others.
    #[test]
    fn a_program_behind_an_empty_folder_is_missing_for_the_moment_only() {
        let disk = std::env::temp_dir().join(format!("picored-child-{}", std::process::id()));
        let code = |program: &str| {
            let program = disk.join(program);
            // Not `exec`: even when it fails, it resets SIGPIPE for all tests in this process.
            explain(&program, &Command::new(&program).status().unwrap_err()).code
        };
        assert_eq!(code("dns"), NOT_FOUND);
        std::fs::create_dir(&disk).unwrap();
        assert_eq!([code("dns"), code("handlers/dns")], [NOT_NOW; 2]);
        std::fs::write(disk.join("mail"), "").unwrap();
        assert_eq!([code("dns"), code("handlers/dns")], [NOT_FOUND; 2]);
        std::fs::remove_dir_all(&disk).unwrap();
    }

    #[test]
    fn options_end_at_two_dashes() {
        let args = ["--user", "web", "--", "/bin/x", "--user", "y"].map(OsString::from);
        let job = parse(args.into_iter()).ok().expect("well-formed");
        assert_eq!((job.is_check, job.user), (false, Some("web".into())));
        assert_eq!(job.argv, ["/bin/x", "--user", "y"]);
        assert!(parse(["x"].map(OsString::from).into_iter()).is_err());
    }
}
