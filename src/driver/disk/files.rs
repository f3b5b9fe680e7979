//! Loads the configuration and its secrets, and checks their permissions and those of the programs it names.
//!
//! A program is *unsafe* if picored runs as root and another user could change it. It is *unusable* if it cannot be run,
//! for example because it is missing. A *companion* is one of picored's own programs, `picored-https` or `picored-dns`.
//!
//! The loading reads through [`Disk::ask`]. A child can so *record* the results, and the daemon can *replay* them in the
//! same order without touching the disk. A result is only `Ok` or `Err` with a text, so other answers are put into that
//! form.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, Metadata, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::Access;

use super::Disk;
use crate::agent::state::Saved;
use crate::check::https;
use crate::config::{Config, Problem, Server, fold};
use crate::delivery::runs::run::DNS_PROGRAM_VARIABLE;
use crate::driver::net::advertise;
use crate::driver::os::console::without_number;
use crate::encoding::packed::packed;
use crate::limits::{CONFIG_FILE_MAX, STATE_FILE_MAX};
use crate::membership::Target;

/// Whether this build includes TLS. If not, it needs a `picored-https` from another build.
const HAS_TLS: bool = cfg!(feature = "https");
/// The name by which the handlers for DNS providers start this program.
pub const DNS_PROGRAM: &str = "picored-dns";
/// The `PATH` of every child, as in root's login shell.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// The size of the longest script that is searched for the files that it sources.
const SCRIPT_MAX: usize = 64 * 1024;
/// The permission bits that let the group and other users read a file.
const READABLE: u32 = 0o044;
/// The permission bits that let the group and other users write a file.
const WRITABLE: u32 = 0o022;
/// The permission bits that let anybody execute a file.
const EXECUTABLE: u32 = 0o111;

/// Why the configuration could not be loaded.
#[derive(Debug)]
pub struct LoadError {
    pub path: PathBuf,
    pub kind: LoadErrorKind,
}

#[derive(Debug)]
pub enum LoadErrorKind {
    /// The file cannot be read. The string gives the reason.
    Unreadable(String),
    /// All problems in the file's content.
    Problems(Vec<Problem>),
}

packed! {
    enum LoadErrorKind { Unreadable(why), Problems(problems) }
}

impl LoadError {
    /// Formats the error. `follows`, such as ", not started", is appended to the number of problems.
    pub fn text(&self, follows: &str) -> String {
        let path = self.path.display();
        match &self.kind {
            LoadErrorKind::Unreadable(why) => format!("{path}: {why}"),
            LoadErrorKind::Problems(problems) => {
                let count: usize = problems.iter().map(|problem| problem.count).sum();
                let plural = if count == 1 { "problem" } else { "problems" };
                let heading = format!("{path}: {count} {plural}{follows}");
                problems.iter().fold(heading, |text, problem| format!("{text}\n{problem}"))
            }
        }
    }
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "picored: {}", self.text(""))
    }
}

/// Reads and checks the configuration, its secrets and the programs that it names.
///
/// A program that is unsafe for root is an error. A missing program is only a note, because it may be
/// installed later. `check-config` is stricter.
pub fn load(path: &Path) -> Result<Config, LoadError> {
    load_from(path, &mut Disk::Direct)
}

/// Like [`load`], but reads through `disk`.
pub fn load_from(path: &Path, disk: &mut Disk) -> Result<Config, LoadError> {
    let (mut config, [unsafe_ones, missing]) = load_parts_from(path, disk, &read_secret)?;
    let problems = match config.unlisted.take() {
        Some(problem) => vec![problem],
        None => unsafe_ones,
    };
    if !problems.is_empty() {
        return Err(LoadError { path: path.into(), kind: LoadErrorKind::Problems(problems) });
    }
    config.notes.extend(missing);
    config.notes.sort_unstable_by(|a, b| (a.line, a.column, &a.path).cmp(&(b.line, b.column, &b.path)));
    config.programs = Vec::new();
    config.servers = Vec::new();
    Ok(config)
}

/// The configuration and the problems with its programs: the unsafe ones, and the unusable ones.
type Parts = (Config, [Vec<Problem>; 2]);

/// Loads the configuration. Unlike [`load`], it leaves the problems with the programs to the caller.
pub(crate) fn load_parts(path: &Path) -> Result<Parts, LoadError> {
    load_parts_from(path, &mut Disk::Direct, &read_secret)
}

/// Like [`load_parts`], but `FILE.new` stands in for a file of secrets where it exists.
pub(crate) fn load_staged(path: &Path) -> Result<Parts, LoadError> {
    load_parts_from(path, &mut Disk::Direct, &|path| {
        let staged = format!("{path}.new");
        read_secret(if Path::new(&staged).exists() { &staged } else { path })
    })
}

/// Like [`load_parts`], but reads through `disk`, and reads files of secrets with `read_secret`.
///
/// A recording is replayed by position, so the calls of [`Disk::ask`] must keep their order.
pub(crate) fn load_parts_from(
    path: &Path,
    disk: &mut Disk,
    read_secret: &dyn Fn(&str) -> Result<String, String>,
) -> Result<Parts, LoadError> {
    let failed = |kind| LoadError { path: path.into(), kind };
    // One read gives both the text and whether the file is private enough for secrets. They are recorded as two answers.
    let mut secrets = Ok(());
    let text = disk.ask(|| {
        let (text, private) = read_config(path)?;
        secrets = private;
        Ok(text)
    });
    let text = text.map_err(|why| failed(LoadErrorKind::Unreadable(why)))?;
    let secrets = disk.ask(|| secrets.map(|()| String::new())).map(drop);
    let node = disk.ask(|| Ok(host_name().unwrap_or_default())).unwrap_or_default();
    let parse = |node: &str, disk: &mut Disk| {
        Config::parse(&text, node, secrets.clone(), &mut |path| disk.ask(|| read_secret(path)))
            .map_err(|problems| failed(LoadErrorKind::Problems(problems)))
    };
    let mut config = parse(&node, disk)?;
    // If the host name is not in `nodes` but stands for one of its entries, parse the file again as that entry.
    if config.unlisted.is_some()
        && let Ok(entry) = disk.ask(|| confirmed_entry(&config, &node).ok_or_else(String::new))
    {
        config = parse(&entry, disk)?;
    }
    let root = rustix::process::geteuid().is_root();
    // `Ok` holds the warning here, and `Err` means that there is none.
    let writable = disk.ask(|| writable_by_others(path).ok_or_else(String::new));
    if root && let Ok(text) = writable {
        config.notes.push(Problem::unplaced("", text));
    }
    let programs = problems_with_programs(&config, disk, root);
    Ok((config, programs))
}

/// Returns the problems with the programs that the configuration names: the unsafe ones, and the unusable ones.
fn problems_with_programs(config: &Config, disk: &mut Disk, root: bool) -> [Vec<Problem>; 2] {
    let mut unsafe_ones = Vec::new();
    let mut unusable_ones = Vec::new();
    // These are no problems yet. Each has a program's path as its text, and the place in the file at which to report a
    // flaw.
    for problem in &config.programs {
        // A recording holds only `Ok` or `Err` with a text, so an empty text means that the program is fine.
        let found = disk.ask(|| match inspect_configured(Path::new(&problem.text), root) {
            Ok(()) => Ok(String::new()),
            Err(ProgramFlaw::Unusable(why)) => Ok(why),
            Err(ProgramFlaw::Unsafe(why)) => Err(why),
        });
        match found {
            Ok(text) if text.is_empty() => {}
            Ok(text) => unusable_ones.push(Problem { text, ..problem.clone() }),
            Err(text) => unsafe_ones.push(Problem { text, ..problem.clone() }),
        }
    }
    let passwd = disk.ask(|| Ok(fs::read_to_string("/etc/passwd").unwrap_or_default())).unwrap_or_default();
    unusable_ones.extend(unknown_users(config, &passwd));

    fold(&mut unsafe_ones);
    fold(&mut unusable_ones);
    [unsafe_ones, unusable_ones]
}

/// The entry of `nodes` that a host called `PAR1` or `par1.example.com` stands for. The name alone could be another
/// machine's, so the state file or one of this machine's addresses must confirm it.
fn confirmed_entry(config: &Config, host_name: &str) -> Option<String> {
    let state = read_bounded(Path::new(&*config.state), STATE_FILE_MAX).ok();
    let saved = state.and_then(|(text, _)| Saved::parse(&text).ok());
    let is_confirmed = |server: &&Server| {
        saved.as_ref().is_some_and(|saved| saved.node == server.name)
            || server.addrs.iter().any(|&addr| advertise::is_own(addr))
    };
    let alike = config.servers.iter().filter(|server| Target::are_alike(&server.name, host_name));
    let [only] = alike.filter(is_confirmed).collect::<Vec<_>>()[..] else { return None };
    Some(only.name.to_string())
}

/// Finds handlers whose user does not exist. Their runs would fail without a retry.
fn unknown_users(config: &Config, passwd: &str) -> impl Iterator<Item = Problem> {
    let is_known = |user: &str| passwd.lines().any(|line| line.split(':').next() == Some(user));
    config.agent.handlers.iter().filter_map(move |handler| {
        let user = handler.user.as_deref().filter(|user| !is_known(user))?;
        let text = format!("there is no user {user} in /etc/passwd");
        Some(Problem::unplaced(&format!("handlers.{}.user", handler.name), text))
    })
}

/// Warns about a world-writable configuration, which lets any user choose what root runs.
fn writable_by_others(path: &Path) -> Option<String> {
    let mode = fs::metadata(path).ok()?.mode() & 0o7777;
    (mode & 0o002 != 0).then(|| {
        format!("this file can be written by others (mode {mode:04o}), and the programs in it run as root")
    })
}

/// Returns the configuration's text. The inner error says why the file must not contain secrets.
pub fn read_config(path: &Path) -> Result<(String, Result<(), String>), String> {
    let (text, metadata) = read_bounded(path, CONFIG_FILE_MAX).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            // Suggest editing elsewhere, or cron would start picored with the unedited file.
            let path = path.display();
            format!(
                "there is no such file; run `picored install`, or create one with: (umask 077; picored init > \
                 picored.json), edit it, then: mv picored.json {path}"
            )
        }
        _ => reason(&error),
    })?;
    Ok((text, check_private(&metadata)))
}

/// Reads a file that holds secrets. Refuses it if its group or other users can read it.
pub fn read_secret(path: &str) -> Result<String, String> {
    let (text, metadata) = read_bounded(Path::new(path), CONFIG_FILE_MAX)
        .map_err(|error| format!("{path}: {}", reason(&error)))?;
    check_private(&metadata).map_err(|why| {
        format!("{path}: {why}; a file with secrets must be readable by its owner only (chmod 600)")
    })?;
    Ok(text)
}

/// Reads a regular UTF-8 file of at most `max` bytes, and strips any byte order mark.
pub fn read_bounded(path: &Path, max: usize) -> io::Result<(String, Metadata)> {
    // A named pipe would block here for ever.
    let flags = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
    let file = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::other("is not a regular file"));
    }

    let too_long = || io::Error::other(format!("is longer than {max} bytes"));
    if metadata.len() > max as u64 {
        return Err(too_long());
    }

    // The file may grow meanwhile, and those in /proc report no length.
    let mut bytes = Vec::new();
    file.take(max as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > max {
        return Err(too_long());
    }
    let text = String::from_utf8(bytes).map_err(|_| io::Error::other("is not UTF-8 text"))?;
    Ok((text.strip_prefix('\u{feff}').map(str::to_owned).unwrap_or(text), metadata))
}

/// Fails if the group or other users can read the file.
fn check_private(metadata: &Metadata) -> Result<(), String> {
    let mode = metadata.mode() & 0o7777;
    if mode & READABLE != 0 {
        return Err(format!("can be read by other users (mode {mode:04o})"));
    }
    Ok(())
}

/// Describes an error for use inside a sentence: it starts in lower case, and lacks Rust's "(os error 2)".
pub fn reason(error: &io::Error) -> String {
    let said = without_number(error);
    let mut letters = said.chars();
    letters.next().map_or(String::new(), |first| first.to_lowercase().chain(letters).collect())
}

/// Reads at most `max` bytes of a file.
pub fn head_of(path: &Path, max: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(max as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The advice for a missing shipped script. `cargo install` installs only the binary.
pub const INSTALL_HANDLERS: &str = "to install the shipped handlers and checks, run scripts/install-handlers from \
    picored's sources as root (after `cargo install --git`, they are below ~/.cargo/git/checkouts)";

/// Whether `program` is missing from one of the directories that the shipped handlers and checks are
/// installed in.
fn is_not_installed(program: &Path) -> bool {
    ["/etc/picored/handlers", "/etc/picored/checks"].iter().any(|shipped| program.starts_with(shipped))
        && matches!(program.try_exists(), Ok(false))
}

/// Why a program is refused.
enum ProgramFlaw {
    /// Root must not run it.
    Unsafe(String),
    /// It cannot be run, for example because it is missing or not executable.
    Unusable(String),
}

/// Checks that picored can and may run this program.
///
/// It must be an executable regular file. If picored runs as root, only root may have write access to the
/// file and its directory, even a sticky one such as /tmp. The same applies to the `.sh` files beside it that
/// it sources.
pub fn check_program(path: &Path) -> Result<(), String> {
    inspect_program(path, rustix::process::geteuid().is_root()).map_err(|flaw| match flaw {
        ProgramFlaw::Unsafe(why) | ProgramFlaw::Unusable(why) => why,
    })
}

/// Checks a program that the configuration names, and any of picored's own programs that it needs. All paths are
/// absolute, except for `picored-https`.
fn inspect_configured(program: &Path, root: bool) -> Result<(), ProgramFlaw> {
    let inspect_own = |name| inspect_program(&companion(name).map_err(ProgramFlaw::Unusable)?, root);
    if program == Path::new(https::PROGRAM) {
        return if HAS_TLS { Ok(()) } else { inspect_own(https::PROGRAM) };
    }

    inspect_program(program, root)?;
    if starts_dns_program(program) { inspect_own(DNS_PROGRAM) } else { Ok(()) }
}

/// Checks that root may run the programs that are to be installed in this folder.
pub fn check_program_folder(folder: &Path) -> Result<(), String> {
    match fs::metadata(folder).map(|metadata| check_owner_and_mode(folder, &metadata)) {
        Ok(Err(ProgramFlaw::Unsafe(why))) => Err(why),
        _ => Ok(()),
    }
}

/// Whether a configured program is one of picored's own, or starts one.
pub fn needs_companion(program: &Path) -> bool {
    (program == Path::new(https::PROGRAM) && !HAS_TLS) || starts_dns_program(program)
}

/// Whether a handler's script starts `picored-dns`.
pub fn starts_dns_program(handler: &Path) -> bool {
    read_bounded(handler, SCRIPT_MAX).is_ok_and(|(text, _)| text.contains(DNS_PROGRAM_VARIABLE))
}

/// Finds one of picored's other programs beside the running one, or else in the children's `PATH`. It may have the same
/// ending as this program's name, as in `picored-https-x86_64`.
pub fn companion(program: &str) -> Result<PathBuf, String> {
    let own = std::env::current_exe().unwrap_or_default();
    let folder = own.parent().unwrap_or(&own);
    let name = own.file_name().unwrap_or_default().to_string_lossy();
    // The kernel adds these words once an upgrade has replaced the file.
    let ending = name.trim_end_matches(" (deleted)").strip_prefix("picored").unwrap_or_default();
    let folders = [folder].into_iter().chain(PATH.split(':').map(Path::new));
    let plain = folders.map(|folder| folder.join(program));
    let mut all = [folder.join([program, ending].concat())].into_iter().chain(plain);
    all.find(|path| path.is_file()).ok_or_else(|| {
        format!(
            "the program {program} is missing; copy {program}-{} from picored's build to {} as root, with mode 755, \
             and run `picored reload`",
            std::env::consts::ARCH,
            folder.join(program).display()
        )
    })
}

/// Does the work of [`check_program`]. `root` says whether picored runs as root.
fn inspect_program(path: &Path, root: bool) -> Result<(), ProgramFlaw> {
    let metadata = fs::metadata(path).map_err(|error| {
        let advice = advice_for_missing(path);
        unusable(path, &(reason(&error) + &advice))
    })?;
    if !metadata.is_file() {
        return Err(unusable(path, "is not a regular file"));
    }
    if root {
        check_root_only(path)?;
        sourced(path).iter().try_for_each(|part| check_root_only(part))?;
    }
    if metadata.mode() & EXECUTABLE == 0 || rustix::fs::access(path, Access::EXEC_OK).is_err() {
        return Err(unusable(path, "is not executable (chmod +x)"));
    }
    Ok(())
}

/// Returns the advice to append to the error about a program that was not found. It may be empty.
fn advice_for_missing(program: &Path) -> String {
    if program.to_string_lossy().contains(' ') {
        "; write the program and each argument as separate list elements".into()
    } else if is_not_installed(program) {
        ["; run `picored install FILE`, or ", INSTALL_HANDLERS].concat()
    } else {
        String::new()
    }
}

/// Checks that only root can change the file, its directory and, for a link, the directory of its target.
fn check_root_only(path: &Path) -> Result<(), ProgramFlaw> {
    let real = fs::canonicalize(path).map_err(|error| unusable(path, &reason(&error)))?;
    for path in [Some(path), path.parent(), real.parent()].into_iter().flatten() {
        let metadata = fs::metadata(path).map_err(|error| unusable(path, &reason(&error)))?;
        check_owner_and_mode(path, &metadata)?;
    }
    Ok(())
}

/// Returns the words in a script and in the files that it sources. They include the variables that it uses.
pub fn words_of(script: &Path) -> BTreeSet<String> {
    let mut words = BTreeSet::new();
    for part in [script.to_owned()].into_iter().chain(sourced(script)) {
        let text = read_bounded(&part, SCRIPT_MAX).map(|(text, _)| text).unwrap_or_default();
        let all =
            text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').filter(|word| !word.is_empty());
        words.extend(all.map(str::to_owned));
    }
    words
}

/// Returns the `.sh` files that a script mentions, and those that these mention. Each lies beside the file that
/// mentions it, or beside the one that this links to.
fn sourced(script: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    add_mentioned(script, &mut found);
    let mut read = 0;
    while let Some(next) = found.get(read).cloned() {
        add_mentioned(&next, &mut found);
        read += 1;
    }
    found
}

/// Adds to `found` the existing `.sh` files that a script mentions.
fn add_mentioned(script: &Path, found: &mut Vec<PathBuf>) {
    let text = read_bounded(script, SCRIPT_MAX).map(|(text, _)| text).unwrap_or_default();
    if !text.starts_with("#!") {
        return;
    }
    let real = if script.is_symlink() { fs::canonicalize(script).ok() } else { None };
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    for name in text.split(|c| !is_of_name(c)).filter(|word| word.ends_with(".sh")) {
        for path in [script].into_iter().chain(real.as_deref()).map(|file| file.with_file_name(name)) {
            if !found.contains(&path) && path.is_file() {
                found.push(path);
            }
        }
    }
}

fn unusable(path: &Path, why: &str) -> ProgramFlaw {
    ProgramFlaw::Unusable(format!("{}: {why}", path.display()))
}

fn check_owner_and_mode(path: &Path, metadata: &Metadata) -> Result<(), ProgramFlaw> {
    let (mode, owner) = (metadata.mode() & 0o7777, metadata.uid());
    // Write access for the group root is fine.
    let writable = if metadata.gid() == 0 { WRITABLE & 0o002 } else { WRITABLE };
    let why = if mode & writable != 0 {
        format!("can be written by others (mode {mode:04o})")
    } else if owner != 0 {
        format!("belongs to user {owner}, not to root")
    } else {
        return Ok(());
    };
    Err(ProgramFlaw::Unsafe(format!("{} {why}; refused for a program run as root", path.display())))
}

/// Returns the kernel's host name, including any domain.
pub fn host_name() -> Option<String> {
    let name =
        fs::read_to_string("/proc/sys/kernel/hostname").or_else(|_| fs::read_to_string("/etc/hostname"));
    let name = name.ok()?.trim().to_owned();
    (!name.is_empty()).then_some(name)
}

#[cfg(test)]
mod tests {
    use std::fs::DirBuilder;
    use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    /// A temporary folder that is removed on drop.
    struct Folder(PathBuf);

    impl Folder {
        fn new() -> Self {
            static NEXT: AtomicU32 = AtomicU32::new(0);
            let name =
                format!("picored-files-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
            let path = std::env::temp_dir().join(name);
            DirBuilder::new().mode(0o700).create(&path).unwrap();
            Self(path)
        }
        fn file(&self, name: &str, content: &str, mode: u32) -> PathBuf {
            let path = self.0.join(name);
            fs::write(&path, content).unwrap();
            self.set_mode(name, mode);
            path
        }
        fn set_mode(&self, name: &str, mode: u32) {
            fs::set_permissions(self.0.join(name), fs::Permissions::from_mode(mode)).unwrap();
        }
    }

    impl Drop for Folder {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    #[test]
    fn a_missing_configuration_says_what_to_do() {
        let said = load(Path::new("/nonexistent/picored.json")).err().unwrap().to_string();
        let want = "picored: /nonexistent/picored.json: there is no such file; run `picored install`, or \
             create one with: (umask 077; \
                    picored init > picored.json), edit it, then: mv picored.json /nonexistent/picored.json";
        assert_eq!(said, want);
    }

    #[test]
    fn all_problems_are_reported_at_once() {
        let folder = Folder::new();
        let path = folder.file("c.json", "{\"insecure\": true,\n \"nodee\": 1,\n \"apps\": []}", 0o644);
        let said = load(&path).err().unwrap().to_string();
        let want = format!(
            "picored: {}: 2 problems\n  2:2 nodee: unknown key; did you mean \"node\"?\n  \
             3:10 apps: must be an object, not a list",
            path.display()
        );
        assert_eq!(said, want);
    }

    #[test]
    fn keys_in_a_file_that_others_read_are_refused() {
        let folder = Folder::new();
        let text = "{\"node\": \"a\", \"keys\": [\"AAAAAAAAAAAAAAAAAAAAAA==\"]}";
        let path = folder.file("c.json", text, 0o644);
        assert!(load(&path).err().unwrap().to_string().contains("can be read by other users"));
        folder.set_mode("c.json", 0o600);
        assert!(load(&path).is_ok());
    }

    #[test]
    fn a_secrets_file_must_be_private_and_small() {
        let folder = Folder::new();
        let path = folder.file("s", "A=1\n", 0o600);
        let read = |path: &Path| read_secret(path.to_str().unwrap());
        assert_eq!(read(&path).as_deref(), Ok("A=1\n"));
        for mode in [0o640, 0o604] {
            folder.set_mode("s", mode);
            assert!(read(&path).unwrap_err().contains("can be read by other users"), "{mode:o}");
        }
        let big = folder.file("big", &"x".repeat(CONFIG_FILE_MAX + 1), 0o600);
        assert!(read(&big).unwrap_err().contains("longer than"));
        assert!(read(&folder.0).unwrap_err().contains("regular file"));
        assert!(read(Path::new("/nonexistent")).unwrap_err().contains("no such file"));
    }

    #[test]
    fn a_program_must_be_executable_and_root_refuses_one_that_others_can_write() {
        let folder = Folder::new();
        let path = folder.file("p", "#!/bin/sh\n", 0o755);
        let path = path.as_path();
        assert_eq!(check_program(path), Ok(()));
        folder.set_mode("p", 0o644);
        assert!(check_program(path).unwrap_err().contains("not executable"));
        assert!(check_program(&folder.0).unwrap_err().contains("regular file"));
        assert!(check_program(Path::new("/nonexistent")).unwrap_err().contains("no such file"));
        folder.set_mode("p", 0o757);
        assert!(matches!(inspect_program(path, true), Err(ProgramFlaw::Unsafe(_))));
        assert!(inspect_program(path, false).is_ok());
        folder.set_mode("p", 0o755);
        folder.set_mode("", 0o1777);
        assert!(matches!(inspect_program(path, true), Err(ProgramFlaw::Unsafe(_))), "a sticky folder");
    }

    #[test]
    fn root_refuses_a_script_that_sources_a_writable_file() {
        if !rustix::process::geteuid().is_root() {
            return crate::skip::skip("only root can make files that root owns");
        }
        let folder = Folder::new();
        let script = "#!/bin/sh\nlib=${0%/*}/dns-api-2.sh\n. \"$lib\"\n. /none/there.sh\n";
        let path = folder.file("p", script, 0o755);
        folder.file("other.sh", "", 0o666);
        let why = |path: &Path| check_program(path).err();
        assert_eq!(why(&path), None, "the script itself reports a missing file");
        folder.file("dns-api-2.sh", "", 0o644);
        assert_eq!(why(&path), None);
        folder.set_mode("dns-api-2.sh", 0o646);
        let said = why(&path).expect("refused");
        assert!(said.contains("dns-api-2.sh can be written by others (mode 0646)"), "{said}");
        let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("etc/handlers/nsupdate");
        // An edited handler of version 0.2 names only the first, and a link has none beside it.
        let edited = folder.file("edited", "#!/bin/sh\n. outer.sh\n", 0o755);
        let parts =
            [folder.file("outer.sh", "#!/bin/sh\n. inner.sh\n", 0o644), folder.file("inner.sh", "", 0o644)];
        assert_eq!(sourced(&edited), parts);
        let elsewhere = Folder::new();
        let copy = elsewhere.file("edited", "#!/bin/sh\n. outer.sh\n", 0o755);
        std::os::unix::fs::symlink(&parts[0], copy.with_file_name("outer.sh")).unwrap();
        assert!(sourced(&copy).contains(&parts[1]), "a linked library sources the one beside its target");
        std::os::unix::fs::symlink(&shipped, edited.with_file_name("link")).unwrap();
        assert_eq!(
            sourced(&edited.with_file_name("link")),
            ["addresses-1.sh", "dns-zones-1.sh"].map(|name| shipped.with_file_name(name))
        );
    }

    #[test]
    fn a_world_writable_configuration_is_noted() {
        let folder = Folder::new();
        assert_eq!(writable_by_others(&folder.file("a", "", 0o644)), None);
        assert!(writable_by_others(&folder.file("b", "", 0o646)).unwrap().contains("mode 0646"));
    }

    #[test]
    fn an_unknown_user_is_reported() {
        let folder = Folder::new();
        let text = r#"{"node": "a", "insecure": true, "handlers": {
            "m": {"mode": "event", "run": ["/bin/true"], "user": "nobodyatall"},
            "n": {"mode": "event", "run": ["/bin/true"], "user": "root"}}}"#;
        let config = load(&folder.file("c.json", text, 0o644)).ok().unwrap();
        let notes: Vec<String> = config.notes.iter().map(Problem::to_string).collect();
        assert_eq!(notes, ["  handlers.m.user: there is no user nobodyatall in /etc/passwd"]);
    }

    #[test]
    fn a_missing_program_is_a_note() {
        let folder = Folder::new();
        let text = "{\"node\": \"a\", \"insecure\": true, \"handlers\": {\"m\": {\"mode\": \"event\", \"run\": [\"/nonexistent\"]}}}";
        let config = load(&folder.file("c.json", text, 0o644)).ok().unwrap();
        let notes: Vec<String> = config.notes.iter().map(Problem::to_string).collect();
        let column = text.find("\"/non").unwrap() + 1;
        assert_eq!(
            notes,
            [format!("  1:{column} handlers.m.run[0]: /nonexistent: no such file or directory")]
        );
    }
}
