//! The commands that `install` prints at its end, with which the operator takes this server's files to the other servers.
//!
//! They are run on the operator's own machine: `scp` fetches the folder with the files from here, and for each other server,
//! `scp` sends it on and `ssh` runs `install`. They work in any shell, also on Windows.

use core::net::IpAddr;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::login::{SSH_PORT, home_of, ssh_port};
use super::setup_folder::FOLDER;
use super::wanted::Wanted;
use crate::config::Config;

/// The servers that still need the change.
pub struct NextServers {
    /// The servers whose picored has not joined the cluster.
    pub absent: Vec<String>,
    /// The servers that run with a different file.
    pub behind: Vec<String>,
    /// The running servers that may lack this change. Their tags show no difference, but tags do not cover everything: a new
    /// API token, for example, changes none.
    pub unsure: Vec<String>,
    /// Whether the commands need `--go-back`, which lets `install` return to an earlier version of the file.
    pub goes_back: bool,
}

/// How the operator has logged in to this server, and where the files are. The commands assume the same login on the
/// other servers.
pub struct Origin {
    user: String,
    port: u16,
    /// Whether the SSH server is dropbear. It has no SFTP, which scp uses unless it gets `-O`.
    has_dropbear: bool,
    /// The path of the folder with the files, as scp needs it.
    folder: PathBuf,
    /// The program's name on the operator's machine.
    program: String,
    /// The path of the installed program, if the operator has started `install` by that path. The operator may then
    /// have no copy of the program, so the commands fetch it from here.
    installed: Option<String>,
}

impl Origin {
    /// Works out the login and the paths. `folder` has the files to send on, and `installed` is the path of the
    /// installed program, or empty.
    pub fn find(folder: &str, installed: &str, has_dropbear: bool) -> Self {
        let user = std::env::var("SUDO_USER").unwrap_or("root".into());
        let folder = std::path::absolute(folder).unwrap_or_default();
        // scp's relative paths begin in the user's home folder.
        let folder = folder.strip_prefix(home_of(&user).unwrap_or_default()).unwrap_or(&folder).into();

        // If an upgrade has just replaced the running program, Linux appends ` (deleted)` to its path. So only the
        // beginning of the path is compared.
        let own = std::env::current_exe().unwrap_or_default().to_string_lossy().into_owned();
        let installed = (!installed.is_empty() && own.starts_with(installed)).then(|| installed.to_owned());
        let program = match installed {
            Some(_) => format!("picored-{}-{}", env!("CARGO_PKG_VERSION"), std::env::consts::ARCH),
            None => own.rsplit('/').next().unwrap_or_default().into(),
        };
        Self { user, port: ssh_port().unwrap_or(SSH_PORT), has_dropbear, folder, program, installed }
    }

    /// The commands ssh and scp, each with its options.
    fn programs(&self) -> (String, String) {
        let scp = if self.has_dropbear { "scp -O -r" } else { "scp -r" };
        match self.port {
            SSH_PORT => ("ssh -t".into(), scp.into()),
            port => (format!("ssh -t -p {port}"), format!("{scp} -P {port}")),
        }
    }

    fn folder_name(&self) -> String {
        self.folder.file_name().unwrap_or_default().display().to_string()
    }
}

impl NextServers {
    pub fn is_empty(&self) -> bool {
        self.absent.is_empty() && self.behind.is_empty() && self.unsure.is_empty()
    }

    /// The text with all commands. `wanted` is the configuration that was just installed.
    pub fn commands(&self, wanted: &Wanted, origin: &Origin) -> String {
        let (config, settings) = (&wanted.config, wanted.settings());
        let logins = |names: &[String]| {
            Vec::from_iter(names.iter().filter_map(|name| SshLogin::at(name, config, &settings, origin)))
        };

        let own = SshLogin::at(&config.agent.membership.node, config, &settings, origin);
        let own = own.map(|own| SshLogin { user: origin.user.clone(), ..own });
        let running = logins(&[&self.behind[..], &self.unsure].concat());
        let options = if self.goes_back { " --go-back" } else { "" };
        let lines = lines(origin, own.as_ref(), &running, &logins(&self.absent), options);

        let mut text =
            String::from("\nNext, run this on your own machine, in the folder with the program:\n");
        text.extend(lines.iter().map(|line| format!("\n  {line}")));
        if !self.absent.is_empty() {
            let arch = std::env::consts::ARCH;
            text += &format!(
                "\n\nThis program is for {arch}. A server with another processor needs its own build."
            );
        }
        text
    }
}

/// The user and the address for logging in to one server.
struct SshLogin {
    user: String,
    addr: IpAddr,
}

impl SshLogin {
    /// The login at the server `name`. Its user comes from the server's `"ssh"`, or else is the one who has logged in here.
    fn at(name: &str, config: &Config, settings: &Value, origin: &Origin) -> Option<Self> {
        let addr = config.servers.iter().find(|entry| *entry.name == *name)?.addrs.first().copied()?;
        let named = settings["nodes"][name]["ssh"].as_str().and_then(|login| login.split_once('@'));
        let user = named.map(|(user, _)| user).filter(|user| is_plain(user)).unwrap_or(&origin.user);
        Some(Self { user: user.into(), addr })
    }

    /// The login as scp wants it before a path, such as `root@[2001:db8::1]:`.
    fn for_scp(&self) -> String {
        if self.addr.is_ipv6() {
            format!("{}@[{}]:", self.user, self.addr)
        } else {
            format!("{}@{}:", self.user, self.addr)
        }
    }

    fn sudo(&self) -> &'static str {
        if self.user == "root" { "" } else { "sudo " }
    }
}

/// The commands, one per line. They first fetch the folder from this server, `own`. Then they install it on the
/// `running` servers, so that those know of the new servers before these join. The `absent` servers come last, and get
/// the program too. `options` is added to `install` on the running servers.
fn lines(
    origin: &Origin,
    own: Option<&SshLogin>,
    running: &[SshLogin],
    absent: &[SshLogin],
    options: &str,
) -> Vec<String> {
    let (ssh, scp) = origin.programs();
    let (folder, program) = (origin.folder_name(), &origin.program);

    let mut lines = Vec::new();
    if let Some(own) = own {
        lines.push(format!("{scp} {}{} .", own.for_scp(), quoted(&origin.folder)));
        if !absent.is_empty()
            && let Some(installed) = &origin.installed
        {
            lines.push(format!("{scp} {}{installed} {}", own.for_scp(), quoted(program.as_ref())));
        }
    }
    for login @ SshLogin { user, addr } in running {
        lines.push(format!("{scp} {folder} {}", login.for_scp()));
        lines.push(format!("{ssh} {user}@{addr} \"{}picored install{options} {folder}\"", login.sudo()));
    }

    // The program's name may need quotes, because a browser may have named the download `picored (1)`.
    let local_program = quoted(program.as_ref());
    let remote_program = if is_plain(program) { program.clone() } else { format!("'{program}'") };
    // `install` finds a folder with the usual name by itself.
    let argument = if folder == FOLDER { String::new() } else { format!(" {folder}") };
    for login @ SshLogin { user, addr } in absent {
        lines.push(format!("{scp} {local_program} {folder} {}", login.for_scp()));
        lines.push(format!(
            "{ssh} {user}@{addr} \"chmod +x {remote_program} && {}./{remote_program} install{argument}\"",
            login.sudo()
        ));
    }
    lines
}

/// The path in double quotes, if a shell needs them.
fn quoted(path: &Path) -> String {
    let path = path.to_string_lossy();
    if is_plain(&path) { path.into() } else { format!("\"{path}\"") }
}

/// Whether the word needs no quotes in a shell.
fn is_plain(word: &str) -> bool {
    word.chars().all(|letter| letter.is_ascii_alphanumeric() || "/._-".contains(letter))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_third_server_comes_after_the_running_one_and_gets_the_installed_program() {
        let origin = Origin {
            user: "admin".into(),
            port: 2222,
            has_dropbear: false,
            folder: "picored-current".into(),
            program: "picored (1)".into(),
            installed: Some("/opt/bin/picored".into()),
        };
        let login = |user: &str, addr: &str| SshLogin { user: user.into(), addr: addr.parse().unwrap() };
        let (own, behind, absent) =
            (login("admin", "192.0.2.1"), login("admin", "::2"), login("root", "192.0.2.3"));

        assert_eq!(
            lines(&origin, Some(&own), &[behind], &[absent], " --go-back"),
            [
                "scp -r -P 2222 admin@192.0.2.1:picored-current .",
                r#"scp -r -P 2222 admin@192.0.2.1:/opt/bin/picored "picored (1)""#,
                "scp -r -P 2222 picored-current admin@[::2]:",
                r#"ssh -t -p 2222 admin@::2 "sudo picored install --go-back picored-current""#,
                r#"scp -r -P 2222 "picored (1)" picored-current root@192.0.2.3:"#,
                r#"ssh -t -p 2222 root@192.0.2.3 "chmod +x 'picored (1)' && ./'picored (1)' install picored-current""#,
            ]
        );
    }
}
