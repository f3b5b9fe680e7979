//! What `doctor` says about root's SSH login, compared with real logins at Debian's sshd and at the newest one.

use std::path::Path;

use serde_json::{Value, json};

use super::stage::{FRA1, PAR1};
use crate::bare;
use crate::machines::{Machine, Net, wait_for};
use crate::support::skip;

const DEBIAN: &str = "/usr/sbin/sshd";
/// OpenSSH 10.4 and later print their settings in mixed case.
const NEWEST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/tools/newest/bin/sshd");
const KEYS: &str = "/root/.ssh/authorized_keys";

/// Lines of sshd_config that refuse par1, the verdict of `doctor`, and a word of its text.
const REFUSING: &[(&str, &str, &str)] = &[
    ("PermitRootLogin no", "fail", "PermitRootLogin is"),
    ("Match User root\nPermitRootLogin no", "fail", "PermitRootLogin is"),
    ("Match Address 198.51.100.0/24\nPermitRootLogin no", "note", "PermitRootLogin is"),
    (
        "PermitRootLogin no\nAllowUsers keeper\nAllowGroups staff",
        "fail",
        "AllowUsers does not list root, and AllowGroups",
    ),
    ("AllowUsers keeper root@198.18.0.1", "note", "only for other hosts"),
    ("AllowUsers root@*,!198.51.100.7", "note", "only for other hosts"),
    ("DenyUsers r??t", "fail", "DenyUsers lists"),
    ("DenyUsers *@198.51.100.0/24", "note", "DenyUsers lists"),
    ("DenyGroups ro*", "fail", "DenyGroups lists"),
    ("PubkeyAuthentication no", "fail", "PubkeyAuthentication is"),
    ("AuthenticationMethods publickey,password", "fail", "a key alone"),
    ("AuthorizedKeysFile /etc/ssh/keys/%u", "fail", "does not name"),
    ("PubkeyAcceptedAlgorithms -ssh-ed25519", "fail", "lacks ssh-ed25519"),
    ("ForceCommand internal-sftp", "fail", "ForceCommand replaces"),
    ("ChrootDirectory /var/empty", "note", "confines root"),
    ("MaxSessions 0", "fail", "MaxSessions is"),
];

const WORKING: &[&str] = &[
    "",
    "PermitRootLogin no\nMatch Address 198.51.100.7\nPermitRootLogin forced-commands-only",
    "AllowUsers keeper\nAllowUsers r*@10.0.0.1,198.51.100.0/24\nDenyUsers root@10.*\nAllowGroups staff root",
    "UseDNS yes\nAllowUsers root@par1",
    "AuthenticationMethods publickey,password publickey\nAuthorizedKeysFile /none %h/.ssh/authorized_keys",
    "Match User keeper\nForceCommand internal-sftp\nChrootDirectory /var/empty",
    "Port 2222\nPort 22\nListenAddress 203.0.113.10",
];

/// A command that disables root's account, and a word of what `doctor` says.
const DISABLING: &[(&str, &str)] = &[
    ("usermod -s /usr/sbin/nologin root", "runs no commands"),
    ("usermod -p '!' root", "is locked"),
    ("chage -E 1 root", "has expired"),
    ("chmod o+w /root", "can change /root,"),
    ("chown www-data /root/.ssh", "can change /root/.ssh,"),
];

#[test]
fn debians_sshd_refuses_what_doctor_names_and_the_remedy_opens_no_shell() {
    compare_with_logins(DEBIAN);
}

#[test]
fn the_newest_sshd_refuses_what_doctor_names_and_the_remedy_opens_no_shell() {
    if !Path::new(NEWEST).exists() {
        return skip(&format!("{NEWEST} is not installed"));
    }
    compare_with_logins(NEWEST);
}

fn compare_with_logins(program: &'static str) {
    let Some(pair) = Pair::new(program) else { return };
    for settings in WORKING {
        pair.start_sshd(settings);
        assert!(pair.copy_logs_in(), "{settings}");
        assert_eq!(pair.findings(), [], "{settings}");
    }

    for (settings, verdict, word) in REFUSING {
        pair.start_sshd(settings);
        assert!(!pair.copy_logs_in(), "{settings}");
        let text = pair.only_finding(verdict, word);
        let had_shell = pair.opens_shell("desk");

        let block = quoted(&text).filter(|line| *line != "sshd -t").collect::<Vec<_>>().join("\n");
        let (global, blocks) = settings.split_at(settings.find("Match").unwrap_or(settings.len()));
        pair.start_sshd(&format!("{global}\n{block}\n{blocks}"));
        assert!(pair.copy_logs_in() && !pair.opens_shell("par1"), "{text}");
        assert_eq!(pair.opens_shell("desk"), had_shell, "{text}");
        assert_eq!(pair.findings(), [], "{text}");
    }

    pair.start_sshd("");
    for (command, word) in DISABLING {
        pair.fra1().run(command);
        assert!(!pair.copy_logs_in(), "{command}");
        let text = pair.only_finding("fail", word);

        pair.fra1().run(quoted(&text).last().expect("a command"));
        assert!(pair.copy_logs_in(), "{text}");
        assert_eq!(pair.findings(), [], "{text}");
    }
}

#[test]
fn a_login_that_may_work_or_is_not_needed_yet_is_only_a_note() {
    let Some(pair) = Pair::new(DEBIAN) else { return };
    pair.only_finding("note", "cannot read the settings");

    // A router may forward port 22, or another SSH server may have it.
    pair.start_sshd("Port 2222\nPermitRootLogin no");
    let findings = pair.findings();
    assert!(findings.len() == 2 && findings.iter().all(|(verdict, _)| verdict == "note"), "{findings:?}");
    assert!(findings[0].1.contains(r#""ssh": "ssh://root@203.0.113.10:2222""#), "{findings:?}");
    pair.write_file(|file| file["nodes"]["fra1"]["ssh"] = json!("ssh://root@203.0.113.10:2222"));
    pair.only_finding("fail", "PermitRootLogin is");

    pair.write_file(|_| {});
    pair.start_sshd("ListenAddress 127.0.0.1");
    pair.only_finding("note", "one more ListenAddress");

    pair.start_sshd("PermitRootLogin no");
    pair.write_file(|file| file["apps"]["web"]["prefer"] = json!(["par1"]));
    pair.only_finding("note", "before you promote");
}

#[test]
fn install_names_the_list_of_users_and_changes_nothing() {
    let Some(pair) = Pair::new(DEBIAN) else { return };
    pair.start_sshd("AllowUsers keeper");

    let (code, said) =
        pair.fra1().code("cd; cron; mv /etc/picored.json .; ./picored install --yes picored.json");
    assert!(code != 0 && said.contains("`AllowUsers root`"), "{said}");
    pair.fra1().run("[ ! -e /etc/picored.json ]");
}

/// The primary fra1, its standby par1, and the operator's `desk`. picored does not run.
struct Pair {
    net: Net,
    sshd: &'static str,
}

impl Pair {
    fn new(sshd: &'static str) -> Option<Self> {
        let mut net = Net::new(&["ssh", "sshd", "rsync", "usermod", "chage", "cron"])?;
        let hosts = [(FRA1, "fra1"), (PAR1, "par1"), ("198.18.0.1", "desk")];
        for (address, name) in hosts {
            net.add(name, address);
        }
        net.trust("desk", &hosts.map(|(address, name)| format!("{address} {name}")).join("\n"));

        let pair = Self { net, sshd };
        let (fra1, par1) = (pair.fra1(), pair.net.at("par1"));
        fra1.show(&bare::program()?, "/root/picored");
        if sshd == NEWEST {
            let home = NEWEST.trim_end_matches("/bin/sshd");
            fra1.show(home.as_ref(), home);
        }
        fra1.run(
            "ssh-keygen -q -A; mkdir -pm 755 /var/empty /srv/data; usermod -p '*' root; rmdir /run/sshd",
        );
        pair.write_file(|_| {});

        // One key is like that of the copy, and the other is an ordinary one.
        par1.run("cd ~/.ssh; for name in copy id_ed25519; do ssh-keygen -q -t ed25519 -N '' -f $name; done");
        let [copy, ordinary] = ["copy", "id_ed25519"].map(|name| par1.run(&format!("cat ~/.ssh/{name}.pub")));
        let operators = fra1.run(&format!("cat {KEYS}"));
        fra1.write(KEYS, &format!("{operators}no-pty,command=\"echo copied\" {copy}{ordinary}"));
        Some(pair)
    }

    fn fra1(&self) -> &Machine {
        self.net.at("fra1")
    }

    fn write_file(&self, change: impl FnOnce(&mut Value)) {
        let mut file = json!({
            "keys": ["MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="],
            "nodes": { "fra1": { "publish": [FRA1] }, "par1": { "publish": [PAR1] } },
            "apps": { "web": {
                "checks": "always_up", "publish_max": 1, "prefer": ["fra1"], "standby": "read-only", "copy": ["/srv/data"],
            } },
        });
        change(&mut file);
        self.fra1().write("/etc/picored.json", &file.to_string());
    }

    /// The file is not at the usual path, and the newest sshd is not on the PATH. So picored must look at the process.
    fn start_sshd(&self, settings: &str) {
        let (fra1, sshd) = (self.fra1(), self.sshd);
        let is_listening = || !fra1.run("ss -Hltn").is_empty();
        fra1.run("[ ! -e /run/test.pid ] || kill $(cat /run/test.pid)");
        wait_for("sshd to end", || (!is_listening() && !fra1.try_run("[ -e /run/test.pid ]")).then_some(()));

        let penalties = if sshd == NEWEST { "PerSourcePenalties no" } else { "" };
        let text = format!(
            "HostKey /etc/ssh/ssh_host_ed25519_key\nPidFile /run/test.pid\n{penalties}\n{settings}\n"
        );
        fra1.write("/etc/ssh/test_config", &text);
        fra1.run(&format!("mkdir -p /run/sshd; {sshd} -f /etc/ssh/test_config"));
        wait_for("sshd", || (is_listening() && fra1.try_run("[ -s /run/test.pid ]")).then_some(()));
    }

    fn copy_logs_in(&self) -> bool {
        self.ssh("par1", "copy") == "copied\n"
    }

    fn opens_shell(&self, from: &str) -> bool {
        self.ssh(from, "id_ed25519") == "shell\n"
    }

    fn ssh(&self, from: &str, key: &str) -> String {
        let options = "-F /dev/null -o BatchMode=yes -o IdentitiesOnly=yes -o StrictHostKeyChecking=no";
        self.net.at(from).run(&format!("ssh {options} -i ~/.ssh/{key} {FRA1} echo shell || true"))
    }

    /// The verdict and the text of each line about the login.
    fn findings(&self) -> Vec<(String, String)> {
        let said = self.fra1().code("~/picored doctor --json").1;
        let lines = Vec::from_iter(said.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()));
        let mut found = Vec::new();
        for line in lines.iter().filter(|line| line["test"] == "copy") {
            let [verdict, text] =
                ["verdict", "text"].map(|key| line[key].as_str().expect("a text").to_owned());
            found.push((verdict, text));
        }

        // This line shows that `doctor` has tested the copy at all.
        let missing_key = found.iter().position(|(_, text)| text.contains("lacks the key of the copy"));
        found.remove(missing_key.expect(&said));
        found
    }

    fn only_finding(&self, verdict: &str, word: &str) -> String {
        match &self.findings()[..] {
            [(found, text)] if found == verdict && text.contains(word) => text.clone(),
            other => panic!("expected one {verdict} with {word:?}, found {other:?}"),
        }
    }
}

/// The parts of a text that are between backticks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}
