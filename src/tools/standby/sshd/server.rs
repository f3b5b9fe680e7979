//! Finds this server's sshd, and reads its effective settings with `sshd -T`.
//!
//! A running sshd may have been started with another file or with options, so its process is looked up in /proc, and `sshd -T`
//! gets the same arguments.

use core::net::IpAddr;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::settings::SshdSettings;
use crate::tools::host::program;

/// An OpenSSH server.
pub struct Sshd {
    /// The path of its program, or just `sshd` for the one on the PATH.
    program: String,
    /// Its command line, which may name another file or override settings.
    arguments: Vec<String>,
    /// False if no running sshd was found. The one on the PATH then stands in, although it may not be in use.
    pub is_running: bool,
}

/// A login as root, for sshd's `Match` blocks and host patterns.
pub struct RootLogin {
    /// The address of the server that logs in.
    pub remote: IpAddr,
    /// The name of `remote`, or its address as text.
    pub host: String,
    /// This server's address, if it is known.
    pub local: Option<IpAddr>,
    /// The SSH port on this server.
    pub port: u16,
}

impl Sshd {
    /// Finds the sshd that listens at this address and port, or else any other whose settings can be read. Returns it
    /// with its settings outside of any `Match` block.
    pub fn find(local: Option<IpAddr>, port: u16) -> Result<(Self, SshdSettings), String> {
        let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
        let mut all = Vec::from_iter(processes.filter_map(|process| Self::of_process(&process.path())));
        if all.is_empty() {
            // systemd or inetd may start it for each connection.
            all.push(Self { program: "sshd".into(), arguments: Vec::new(), is_running: false });
        }

        let mut best = Err(String::new());
        for sshd in all {
            match sshd.settings(None) {
                Ok(settings) if settings.listens_at(local, port) => return Ok((sshd, settings)),
                Ok(settings) => best = Ok((sshd, settings)),
                // An error does not replace an sshd that was found earlier.
                Err(why) => best = best.or(Err(why)),
            }
        }
        best
    }

    /// Returns the sshd that a process is, given the process's folder in /proc.
    ///
    /// picored will execute that program with `-T`, so it must be trustworthy. A process therefore counts only if root
    /// has started it, and outside of any container.
    fn of_process(folder: &Path) -> Option<Self> {
        let link = fs::read_link(folder.join("exe")).ok()?;
        let program = link.to_str()?.trim_end_matches(" (deleted)");
        if !program.ends_with("/sshd") || !is_roots(folder) || !shares_our_system(folder) {
            return None;
        }

        let arguments = listener_arguments(&fs::read_to_string(folder.join("cmdline")).ok()?)?;
        Some(Self { program: program.into(), arguments, is_running: true })
    }

    /// Runs `sshd -T`. With a `connection`, the result includes the `Match` blocks that apply to that login.
    pub fn settings(&self, connection: Option<&RootLogin>) -> Result<SshdSettings, String> {
        let mut sshd = program::command(&self.program);
        sshd.arg("-T");
        if let Some(RootLogin { remote, host, local, port }) = connection {
            let local = local.map_or("0.0.0.0".into(), |local| local.to_string());
            // `-C` describes the login. `-ddd` turns the debug log on, which quotes all `Match` lines, also those of
            // included files. `SshdSettings` learns from them whether a block depends on the client's address.
            sshd.args(["-ddd", "-C"])
                .arg(format!("user=root,host={host},addr={remote},laddr={local},lport={port}"));
        }

        let output =
            sshd.args(&self.arguments).output().map_err(|error| program::not_started(&sshd, &error))?;
        let printed = program::result(&sshd, &output)?;
        Ok(SshdSettings::parse(&printed, &String::from_utf8_lossy(&output.stderr)))
    }
}

/// Whether the real, effective and saved user of a process are all root.
fn is_roots(process: &Path) -> bool {
    let status = fs::read_to_string(process.join("status")).unwrap_or_default();
    let ids = status.lines().find_map(|line| line.strip_prefix("Uid:"));
    ids.is_some_and(|ids| ids.split_whitespace().all(|id| id == "0"))
}

/// Whether a process has the same root folder and the same network as this one.
fn shares_our_system(process: &Path) -> bool {
    ["root", "ns/net"].iter().all(|part| {
        let theirs = identity(&process.join(part));
        theirs.is_some() && theirs == identity(&Path::new("/proc/self").join(part))
    })
}

/// The device and the inode of the file that a path leads to.
fn identity(path: &Path) -> Option<(u64, u64)> {
    path.metadata().ok().map(|found| (found.dev(), found.ino()))
}

/// The arguments of a listening sshd, or `None` for one that serves a single connection or only tests its file.
///
/// Since OpenSSH 8.2, a listener's title is like `sshd: /usr/sbin/sshd -D [listener] 0 of 10-100 startups`.
fn listener_arguments(command_line: &str) -> Option<Vec<String>> {
    let words = Vec::from_iter(command_line.split(['\0', ' ']).filter(|word| !word.is_empty()));
    // Take the words between the program and `[listener]` from a title, or all after the program from a plain command
    // line.
    let words = match words.split_first()? {
        (&"sshd:", title) => title.get(1..title.iter().position(|word| *word == "[listener]")?)?,
        (_, words) => words,
    };
    // `-i` and `-R` serve one connection, and `-T` and `-t` test the configuration.
    if words.iter().any(|word| ["-i", "-R", "-T", "-t"].contains(word)) {
        return None;
    }

    // A title has spaces between the arguments, and also inside them, as in `-o AllowUsers=a b`. sshd takes only
    // options. So a word without a dash belongs to the previous argument, unless that is an option such as `-f`, which
    // awaits its value.
    let mut arguments: Vec<String> = Vec::new();
    for word in words {
        match arguments.last_mut() {
            Some(value) if !word.starts_with('-') && may_continue(value) => {
                *value += &format!(" {word}");
            }
            _ => arguments.push((*word).into()),
        }
    }
    Some(arguments)
}

/// Whether further words may belong to this argument: it is an option's value, or begins with `-o`.
fn may_continue(argument: &str) -> bool {
    !argument.starts_with('-') || argument.starts_with("-o")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_listener_has_arguments_and_a_value_keeps_its_spaces() {
        for (command_line, arguments) in [
            ("sshd: /usr/sbin/sshd [listener] 0 of 10-100 startups\0\0", Some("")),
            ("/usr/sbin/sshd\0-D\0-f\0/etc/other\0", Some("-D|-f|/etc/other")),
            (
                "sshd: /usr/sbin/sshd -D -o AuthorizedKeysCommand /bin/keys %u -oPort 23 [listener] 0 of 10-100 startups",
                Some("-D|-o AuthorizedKeysCommand /bin/keys %u|-oPort 23"),
            ),
            ("sshd: root@pts/0", None),
            ("sshd: [listener]", None),
            ("/usr/sbin/sshd\0-i\0", None),
        ] {
            let found = listener_arguments(command_line).map(|words| words.join("|"));
            assert_eq!(found.as_deref(), arguments, "{command_line}");
        }
    }
}
