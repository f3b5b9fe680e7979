//! A real BIND on the router, and the handlers that update it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;

use crate::support::namespaces::net::{Net, ROUTER};
use crate::support::namespaces::peer::{Options, Process};
use crate::support::{Folder, bind};

pub const ZONE: &str = "example.test";
pub const NAME: &str = "www.example.test";

pub const NAMED: &str = "/usr/sbin/named";

/// Handlers are slow while a file of this name exists in the scenario's folder.
pub const SLOW: &str = "slow";
pub const SLOW_SECS: u64 = 10;
/// If a file with this prefix and a node's name exists, that node's handler runs it instead of updating DNS.
const TROUBLE: &str = "trouble-";

/// Starts BIND with an empty name that the key may update. Each update increases the zone's serial by one.
pub fn start(net: &Rc<Net>) -> Process {
    let mut named = Process::new(net, 0, "named", Options::default());
    let key = bind::key("picored", bind::SECRET);
    named.folder.write("key", &key);
    named.folder.write(
        "zone",
        &format!("$TTL 60\n@ SOA ns hostmaster 1 3600 600 86400 60\n@ NS ns\nns A {ROUTER}\n"),
    );
    let policy = format!("update-policy {{ grant picored name {NAME} A AAAA; }};");
    let zones = format!("{key}zone \"{ZONE}\" {{ type primary; file \"zone\"; {policy} }};\n");
    let command = bind::command(&named.folder, format!("{ROUTER}:53").parse().expect("an address"), &zones);
    let args: Vec<String> = command.get_args().map(|arg| arg.to_string_lossy().into_owned()).collect();
    named.spawn(Path::new(command.get_program()), &args);
    named.wait_until_ready(|_| ask().is_some());
    named
}

/// Returns the last octets of the published addresses and the zone's serial, or `None` if BIND does not answer.
pub fn ask() -> Option<(Vec<u8>, u32)> {
    let server = format!("@{ROUTER}");
    let args =
        ["-r", "+norecurse", "+time=1", "+tries=1", "+noall", "+answer", &server, NAME, "A", ZONE, "SOA"];
    let output = Command::new("dig").args(args).output().expect("dig is installed");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    // dig's exit code covers only the last query. Do not mistake a timeout of the first for an empty set.
    if text.contains("no servers could be reached") {
        return None;
    }
    let words: Vec<Vec<&str>> = text.lines().map(|line| line.split_whitespace().collect()).collect();
    let of = |kind| words.iter().filter(move |line| line.get(3) == Some(&kind));
    let set = of("A").filter_map(|line| line.get(4)?.rsplit('.').next()?.parse().ok()).collect();
    let serial = of("SOA").find_map(|line| line.get(6)?.parse().ok())?;
    output.status.success().then_some((set, serial))
}

/// The nodes' handlers and their shared log, which [`crate::runs`] parses.
pub struct Scripts {
    folder: Folder,
    key: PathBuf,
}

impl Scripts {
    pub fn new(named: &Process) -> Self {
        Self { folder: Folder::new(), key: named.folder.file("key") }
    }

    pub fn log(&self) -> String {
        self.folder.read("runs")
    }

    /// Makes all handlers slow, or fast again.
    pub fn set_slow(&self, slow: bool) {
        let file = self.folder.file(SLOW);
        let done = if slow { fs::write(file, "") } else { fs::remove_file(file) };
        done.expect("own folder");
    }

    /// Makes the handler on node `n` run this shell code instead of updating DNS. `None` restores it.
    pub fn set_trouble(&self, n: u8, trouble: Option<&str>) {
        let file = self.folder.file(&format!("{TROUBLE}n{n}"));
        match trouble {
            Some(text) => fs::write(file, text).expect("own folder"),
            None => drop(fs::remove_file(file)),
        }
    }

    /// Wraps a copy of the shipped handler. As root, picored would refuse the original in a user's checkout.
    pub fn picored(&self) -> PathBuf {
        self.folder.script("nsupdate", include_str!("../../etc/handlers/nsupdate"));
        let (folder, key) = (self.folder.path.display(), self.key.display());
        let program = crate::support::picored_dns();
        let text = format!(
            "#!/bin/sh\n{BEGIN}begin \"$PICORED_SELF\" \"$PICORED_REASON\" \"$PICORED_GENERATION\" $PICORED_UP_ADDRS\n\
             [ ! -e '{folder}/{SLOW}' ] || sleep {SLOW_SECS}\n\
             trouble='{folder}/{TROUBLE}'$PICORED_SELF\n\
             if [ -e \"$trouble\" ]; then\n\
                 sh \"$trouble\"\n\
             else\n\
                 DNS_SERVER={ROUTER} DNS_ZONE={ZONE} DNS_NAME={NAME}. DNS_KEY_FILE='{key}' DNS_TIMEOUT=5 \\\n\
                     PICORED_DNS_PROGRAM='{program}' '{folder}/nsupdate'\n\
             fi\n\
             {END}"
        );
        self.folder.script("picored", &text.replace("LOG", &format!("'{folder}/runs'")))
    }

    /// A typical Serf event handler. It removes members that fail and adds members that join.
    pub fn serf(&self) -> PathBuf {
        let (folder, key) = (self.folder.path.display(), self.key.display());
        let text = format!(
            "#!/bin/sh\ncase $SERF_EVENT in\n\
             member-failed) change='delete {NAME}.' ;;\n\
             member-join) change='add {NAME}. 60' ;;\n\
             *) exit 0 ;;\n\
             esac\n\
             addresses=$(cut -f 2)\n\
             {BEGIN}begin \"$SERF_SELF_NAME\" \"$SERF_EVENT\" 0 $addresses\n\
             {{\n\
                 echo server {ROUTER}\n\
                 for address in $addresses; do echo \"update $change A $address\"; done\n\
                 echo send\n\
             }} | nsupdate -k '{key}' -t 4\n\
             {END}"
        );
        self.folder.script("serf", &text.replace("LOG", &format!("'{folder}/runs'")))
    }
}

const BEGIN: &str = "begin() { echo \"begin $(date +%s.%N) $$ $*\" >>LOG; }\n";
const END: &str = "code=$?\necho \"end $(date +%s.%N) $$ $code\" >>LOG\nexit $code\n";
