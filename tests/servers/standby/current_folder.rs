//! Root's commands leave the operator's current folder alone. strace shows every path that they and their children use.

use super::stage::{App, Stage};
use crate::machines::{Machine, which};
use crate::support::skip;

/// The folder that `install` writes its answers to, and that `uninstall --purge` looks for.
const SETUP_FOLDER: &str = "picored-setup";

#[test]
fn no_command_uses_a_path_relative_to_the_current_folder() {
    if which("strace").is_none() {
        return skip("strace is not installed");
    }
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let par1 = stage.at("par1");
    // A shell would expand this name of a certificate.
    par1.write("/root/.acme.sh/a/a.conf", "Le_Webroot='/srv'\nLe_Domain='*.example.com'\n");

    for command in [
        "picored doctor",
        "picored copy",
        "picored status",
        "picored maint run --drain 1s -- /bin/true",
        "/root/picored install --yes /root/picored.json",
        "picored uninstall --purge",
    ] {
        let (code, said) = par1.code(&format!(
            "rm -rf /tmp/trace; mkdir -p /tmp/trace /root/elsewhere; cd /root/elsewhere
             strace -ff -o /tmp/trace/of -e trace=%file,%process,fchdir sh -c 'echo $$ >/tmp/trace/first; exec {command}'"
        ));
        assert!(code == 0 || command.ends_with("doctor"), "{command}: {said}");

        let mut found = relative_paths(par1, par1.run("cat /tmp/trace/first").trim());
        found.retain(|call| !call.contains(SETUP_FOLDER));
        assert!(found.is_empty(), "{command}: {found:#?}");
    }
}

/// The system calls with a relative path, which a process and its children make before they change their folder.
fn relative_paths(server: &Machine, pid: &str) -> Vec<String> {
    let mut found = Vec::new();
    for line in server.run(&format!("cat /tmp/trace/of.{pid}")).lines() {
        let Some((call, arguments)) = line.split_once('(') else { continue };
        let result = line.rsplit(' ').next().unwrap_or_default();

        if ["clone", "clone3", "fork", "vfork"].contains(&call) && result.parse::<u32>().is_ok() {
            found.extend(relative_paths(server, result));
        }
        // A shell compares "." with $PWD at its start.
        let path = arguments.trim_start_matches("AT_FDCWD, ");
        let is_shells_own = path.starts_with("\".\"") && call.contains("stat");
        if path.starts_with('"') && !path.starts_with("\"/") && !path.starts_with("\"\"") && !is_shells_own {
            found.push(line.to_owned());
        }
        if call.ends_with("chdir") && result == "0" {
            break;
        }
    }
    found
}
