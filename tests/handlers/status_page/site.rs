//! A cluster of real daemons, and an nginx that serves the first daemon's status page as the manual says.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use super::browser::Browser;
use crate::support::{Daemon, Folder, Server, free_addr, picored, skip, text, wait_for, which};

pub const SOON: Duration = Duration::from_secs(40);
pub const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/etc/status/write-status");
pub const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/etc/status");
pub const ASSETS: [&str; 3] = ["picored.js", "picored.css", "picored.svg"];
const POLICY: &str = r#"add_header Content-Security-Policy "default-src 'self'" always;"#;
const TYPES: &str = "types { text/html html; text/css css; text/javascript js; image/svg+xml svg; }";
const MANUAL: &str = include_str!("../../../etc/docs/status-page.md");
const NAMES: [&str; 3] = ["fra1", "nyc1", "par1"];

pub struct Cluster {
    pub nodes: Vec<Daemon>,
    /// Holds the folder `picored` with the page, and a file for each node whose check fails.
    pub folder: Folder,
}

impl Cluster {
    /// Starts `count` nodes with the app `web`, and waits until all is well.
    pub fn start(count: usize) -> Self {
        let cluster = Self::start_with(count, |_, _| ());
        cluster.wait_until_well();
        cluster
    }

    /// `adjust` may change the configuration of each node.
    pub fn start_with(count: usize, adjust: impl Fn(usize, &mut Value)) -> Self {
        let folder = Folder::new();
        make_page_folder(&folder);
        let addrs: Vec<_> = (0..count).map(|_| free_addr()).collect();
        let node = |index: usize| {
            let check = ["/bin/sh", "-c", "! cat \"$0\" 2>/dev/null", &path(&folder, NAMES[index])];
            let mut config = json!({
                "join": addrs,
                "publish": [format!("192.0.2.{}", index + 1)],
                "apps": { "web": {
                    "interval": "1s", "timeout": "1s", "rise": 1, "fall": 2, "grace": "0s", "hold_up": "0s",
                    "checks": [{ "exec": check }],
                } },
            });
            adjust(index, &mut config);
            let mut daemon = Daemon::at(NAMES[index], addrs[index], config);
            daemon.start();
            daemon
        };
        Self { nodes: (0..count).map(node).collect(), folder }
    }

    pub fn wait_until_well(&self) {
        wait_for("all addresses to be published", SOON, || {
            let status = self.nodes[0].status();
            let web = status["apps"].as_array().and_then(|all| all.iter().find(|app| app["name"] == "web"));
            let published = web.unwrap_or(&Value::Null)["publish"].as_array().map(Vec::len);
            status["code"] == 0 && published == Some(self.nodes.len())
        });
    }

    /// Waits until the first node's explanation of the address of node `index` contains `wanted`.
    pub fn wait_for_why(&self, index: usize, wanted: &str) {
        wait_for(wanted, SOON, || {
            let why = self.nodes[0].ask("why web").expect("the daemon answers");
            why["apps"][0]["addresses"][index]["why"].as_str().is_some_and(|why| why.contains(wanted))
        });
    }

    pub fn fail_check(&self, index: usize, output: &str) {
        fs::write(self.folder.file(NAMES[index]), output).expect("own folder");
        self.wait_for_why(index, "down");
    }

    pub fn pass_check(&self, index: usize) {
        fs::remove_file(self.folder.file(NAMES[index])).expect("the check was failing");
        self.wait_until_well();
    }

    /// Runs the script with `shell`. `program` stands in for picored.
    pub fn run_script(&self, mut shell: Command, program: &str) -> Output {
        shell.arg(SCRIPT).arg(self.folder.file("picored")).arg("-c").arg(self.nodes[0].config_path());
        shell.env("PICORED", program).output().expect("the shell starts")
    }

    /// Runs the script as cron does. Any output would be mailed.
    pub fn write_status(&self) {
        let output = self.run_script(Command::new("sh"), picored());
        assert_eq!((output.status.code(), text(&output).as_str()), (Some(0), ""));
    }

    /// Makes the first node keep the public page.
    pub fn set_page(&self, show: &[&str]) {
        let page = json!({ "folder": self.folder.file("picored"), "show": show });
        assert!(self.reload(|config| config["status_page"] = page).contains("status_page"));
    }

    /// Changes the first node's configuration, and returns what `reload` says.
    pub fn reload(&self, change: impl FnOnce(&mut Value)) -> String {
        let mut config = serde_json::from_str(&self.nodes[0].folder.read("picored.json")).expect("JSON");
        change(&mut config);
        self.nodes[0].configure(&config);
        text(&self.nodes[0].run(&["reload"]))
    }

    pub fn uptime(&self, index: usize) -> Value {
        self.nodes[index].ask("uptime").expect("JSON")
    }

    /// Waits until the first node's history has lasted for a second with these states, in the order of the rows.
    pub fn wait_for_states(&self, wanted: &str, write: impl Fn(&Self)) {
        wait_for(wanted, SOON, || {
            write(self);
            let file = if self.status_path().exists() { self.written() } else { Value::Null };
            let states =
                file["rows"].as_array().into_iter().flatten().filter_map(|row| row["state"].as_str());
            states.collect::<Vec<_>>().join("|") == wanted
        });
    }

    pub fn status_path(&self) -> PathBuf {
        self.folder.file("picored/status.json")
    }

    pub fn written(&self) -> Value {
        let text = self.folder.read("picored/status.json");
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"))
    }
}

/// Links the page, as the manual does for `write-status`.
pub fn make_page_folder(folder: &Folder) {
    fs::create_dir(folder.file("picored")).expect("own folder");
    symlink(format!("{SOURCE}/index.html"), folder.file("picored/index.html")).expect("own folder");
}

fn path(folder: &Folder, name: &str) -> String {
    folder.file(name).display().to_string()
}

pub struct Site {
    pub browser: Browser,
    pub addr: SocketAddr,
    pub nginx: Option<Server>,
    clock_script: Option<Value>,
}

impl Site {
    /// Returns `None` if a program is missing. The test is then skipped, or fails in CI.
    pub fn start(folder: &Folder) -> Option<Self> {
        Self::start_with_policy(folder, POLICY)
    }

    pub fn start_with_policy(folder: &Folder, policy: &str) -> Option<Self> {
        let (Some(nginx), Some(_)) = (which("nginx"), which("chromium")) else {
            skip("nginx or chromium is not installed; scripts/dev/setup does it");
            return None;
        };
        let addr = free_addr();
        let home = folder.path.display().to_string();
        fs::write(folder.file("picored.passwd"), "admin:{PLAIN}secret\n").expect("own folder");
        let example = MANUAL.rsplit("```nginx").next().and_then(|rest| rest.split("```").next());
        let location = example
            .expect("an example")
            .replace("-private", "")
            .replace("/var/www", &home)
            .replace("/etc/nginx", &home);
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|kind| format!("{kind}_temp_path {home}/{kind}; "))
            .concat();
        let config = format!(
            "daemon off; master_process off; pid {home}/pid; error_log {home}/log; events {{ }}
             http {{ access_log off; {TYPES} {temporary} server {{ listen {addr}; {policy} {location} }} }}"
        );
        fs::write(folder.file("nginx.conf"), config).expect("own folder");
        let mut command = Command::new(nginx);
        command.arg("-c").arg(folder.file("nginx.conf")).stdin(Stdio::null()).stderr(Stdio::null());
        let nginx = Server(command.spawn().expect("nginx starts"));
        wait_for("nginx to listen", SOON, || TcpStream::connect(addr).is_ok());
        Some(Self { browser: Browser::start(), addr, nginx: Some(nginx), clock_script: None })
    }

    /// Loads the page and returns its headline. Every page must fit the phone and stay in its folder.
    pub fn open(&mut self) -> String {
        self.browser.open(&format!("http://admin:secret@{}/picored/", self.addr));
        assert_eq!(self.browser.eval("document.documentElement.scrollWidth"), 360);
        let files = ["", "status.json"].iter().chain(&ASSETS);
        let own: Vec<_> = files.map(|file| format!("{}/picored/{file}", self.addr)).collect();
        let requests = &self.browser.requests;
        assert!(requests.iter().any(|url| url.ends_with(&own[1])), "{requests:?}");
        let is_own = |url: &String| url == "data:," || own.iter().any(|own| url.ends_with(own));
        assert!(requests.iter().all(is_own), "{requests:?}");
        self.browser.text("#banner h2")
    }

    /// Fakes the web server's `Date` header for the pages opened from now on. It is the only header that the page reads.
    pub fn set_clock(&mut self, unix: i64) {
        let source = format!("Headers.prototype.get = () => new Date({unix}000).toUTCString()");
        self.browser.call("Page.enable", json!({}));
        if let Some(earlier) = self.clock_script.take() {
            self.browser.call("Page.removeScriptToEvaluateOnNewDocument", earlier);
        }
        self.clock_script =
            Some(self.browser.call("Page.addScriptToEvaluateOnNewDocument", json!({ "source": source })));
    }

    pub fn wait_for_text(&mut self, selector: &str, wanted: &str) {
        wait_for(wanted, SOON, || self.browser.text(selector) == wanted);
    }

    /// Returns the rows of the uptime table: site, average server, gained, visitors lost and not seen.
    pub fn table(&mut self) -> [String; 5] {
        [2, 3, 4, 5, 6].map(|line| self.browser.text(&format!(".app tr:nth-child({line}) td")))
    }

    /// Returns the first letter of the look of each cell in a bar, oldest first. Maintenance is `m`, and unseen time `-`.
    pub fn cells(&mut self, bar: &str) -> String {
        let letter = "({ planned: 'm', unknown: '-' })[it.className] ?? it.className[0]";
        let letters = self.browser.each(&format!("{bar} i"), letter);
        serde_json::from_value::<Vec<String>>(letters).expect("texts").concat()
    }

    /// The [`Self::cells`] of node `index`.
    pub fn bar(&mut self, index: usize) -> String {
        self.cells(&row(index, ".bar"))
    }

    /// Returns the lines of the list of outages, with `; ` between their parts.
    pub fn outages(&mut self) -> String {
        self.browser.text("#outages li").replace('\n', "; ")
    }
}

/// A selector for `part` in the row of node `index`.
pub fn row(index: usize, part: &str) -> String {
    format!(".app .row:nth-child({} of .row) {part}", index + 1)
}
