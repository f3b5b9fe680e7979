//! The first cluster on servers as people rent them: with systemd, and Debian's units and configurations. Each walk goes on
//! with `etc/docs/drill.md`, a reboot of all servers, and an upgrade from 0.10.

use std::cell::Cell;
use std::fs;
use std::time::Duration;

use serde_json::json;

use super::{Page, SERVERS, pages, succeeds, types};
use crate::certificates::moving::wait_for_dns;
use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::providers::show_released_deploy;
use crate::recipes::code_blocks;
use crate::site::{self, ADDRESSES};

const DRILL: &str = include_str!("../../../etc/docs/drill.md");
const PAR1: &str = "198.51.100.7";

struct Walk {
    net: Net,
    web_server: &'static str,
    application: String,
    /// For deploy.
    options: &'static str,
    /// Of the visitor's log.
    judged_bytes: Cell<usize>,
}

#[test]
#[ignore = "make systemd"]
fn nginx_and_php_with_cron() {
    let Some(net) = super::empty_servers(&["systemctl"]) else { return };
    let application = net.at("desk").run("basename /lib/systemd/system/php*-fpm.service").trim().into();
    let walk = Walk { net, web_server: "nginx", application, options: "", judged_bytes: Cell::new(0) };
    let (page, net, desk) = (Page::read(), &walk.net, walk.net.at("desk"));

    for server in walk.servers() {
        server
            .write("/etc/nginx/nginx.conf", &fs::read_to_string("/etc/nginx/nginx.conf").expect("Debian's"));
        // certbot writes to all included files, and /usr is read-only here.
        server.run("mkdir -p /var/lib/dpkg/alternatives; find /etc/nginx/modules-enabled -type l -exec sed -i '' {} +");
    }
    walk.boot();
    super::start_php_site(net, &page);
    super::start_visitor(desk);

    super::init(desk, &page, "--mail root");
    super::move_to_three_servers(net, &page);
    super::release_and_roll_back(net, &page);
    walk.go_on();
}

#[test]
#[ignore = "make systemd"]
fn caddy_and_python_with_the_unit_and_a_user() {
    let Some(net) = super::empty_servers(&["systemctl", "gunicorn"]) else { return };
    let walk = Walk {
        net,
        web_server: "caddy",
        application: "site".into(),
        options: "--no-cron --user picored",
        judged_bytes: Cell::new(0),
    };
    let (page, desk) = (Page::read(), walk.net.at("desk"));

    start_python_site(&walk);
    super::start_visitor(desk);
    restrict_the_unit(walk.net.at("par1"));
    move_python_site(&walk, &page);

    desk.write("~/site/app.py", &APPLICATION.replace("first", "second"));
    assert!(!succeeds(desk, page.release).contains("WARNING"));
    assert_eq!(pages(desk, "www"), ["second OK"; 3]);

    walk.go_on();
}

fn start_python_site(walk: &Walk) {
    let manual = include_str!("../../../etc/docs/releases.md");
    let unit = code_blocks(manual).find(|block| block.contains("ExecStart")).expect("a unit");
    let [desk, fra1] = ["desk", "fra1"].map(|name| walk.net.at(name));
    for server in walk.servers() {
        server.write("/etc/systemd/system/site.service", unit);
        server.write(
            "/etc/caddy/Caddyfile",
            &[CADDY_OPTIONS, &server.run("cat /etc/caddy/Caddyfile")].concat(),
        );
        server.run("install -d -o caddy /var/lib/caddy; echo 1 >/proc/sys/net/ipv4/tcp_migrate_req");
    }

    fra1.write("/var/www/html/app.py", APPLICATION);
    fra1.write(
        "/etc/systemd/system/before.service",
        &unit.replace("www.example.com/current", "html").replace("3000", "2000"),
    );
    fra1.run("cd /var/www/html; : >.version; chmod 644 app.py");
    fra1.run(r"printf 'www.example.com {\nreverse_proxy 127.0.0.1:2000\n}\n' >>/etc/caddy/Caddyfile");

    walk.boot();
    fra1.run("systemctl start before");
    wait_for_page(desk, "203.0.113.10");
}

fn move_python_site(walk: &Walk, page: &Page) {
    let desk = walk.net.at("desk");
    super::init(desk, page, "--mail root");
    super::insert(desk, page.version, "\"checks\"");
    site::edit(desk, |file| {
        file["control"] = json!("/var/lib/picored/picored.sock");
        file["log"] = json!({ "file": "/var/lib/picored/picored.log" });
    });

    desk.write("~/site/app.py", APPLICATION);
    desk.write(
        "~/picored.releases.json",
        &page.recipe.replace("true", r#"true, "run": "systemctl restart site""#),
    );
    succeeds(desk, page.release);

    let deploy = format!("{} {}", page.deploy.trim(), walk.options);
    let (code, said) = types(desk, &deploy);
    assert!(code == 1 && said.contains("import /etc/picored-web/Caddyfile"));

    let manual = include_str!("../../../etc/docs/hand-over.md");
    let proxy = code_blocks(manual).find_map(|block| Some(&block[block.find("reverse_proxy")?..]));
    let block =
        format!("www.example.com {{\nimport /etc/picored-web/Caddyfile\n{}}}", proxy.expect("a proxy"));
    for server in walk.servers() {
        server.run(&format!(
            "cd /etc/caddy; sed -i '/^www/,$d' Caddyfile; echo '{block}' >>Caddyfile; systemctl reload caddy"
        ));
    }
    for address in ADDRESSES {
        wait_for_page(desk, address);
    }

    let said = succeeds(desk, &deploy);
    assert!(said.contains("The hand-over works") && !said.contains("WARNING"));
    wait_for_dns(&walk.net, &SERVERS);
    for server in walk.servers() {
        server.run(
            "systemctl is-active picored && pgrep -u picored -x picored && test ! -e /etc/cron.d/picored",
        );
    }
}

/// Follows the unit's recipe for `ProtectSystem=strict`. The test's sendmail writes to /var/mail.
fn restrict_the_unit(server: &Machine) {
    let unit = include_str!("../../../etc/systemd/picored.service");
    let paths = unit.lines().find_map(|line| Some(&line[line.find("ReadWritePaths=")?..])).expect("a recipe");
    server.write(
        "/etc/systemd/system/picored.service.d/override.conf",
        &format!("[Service]\nProtectSystem=strict\n{paths} /var/mail\n"),
    );
}

impl Walk {
    fn servers(&self) -> [&Machine; 3] {
        SERVERS.map(|name| self.net.at(name))
    }

    fn boot(&self) {
        for server in self.servers() {
            server.run("install -m 666 /dev/null /var/mail/root");
            server.switch_to_systemd(&format!("ssh cron {} {}", self.web_server, self.application));
        }
    }

    fn go_on(&self) {
        self.judge_visits(&[]);
        self.drill();
        self.reboot();
        self.upgrade();
        for server in self.servers() {
            assert_eq!(server.code("cat /var/mail/cron 2>/dev/null").1, "", "cron has sent mail");
        }
    }

    fn drill(&self) {
        let page = DRILL.replace("php8.2-fpm", &self.application).replace("nginx", self.web_server);
        let rows = Vec::from_iter(page.lines().filter(|line| line.starts_with("| The")));
        assert_eq!(rows.len(), 3);

        self.net
            .at("desk")
            .run("echo nameserver 192.0.2.53 >/etc/resolv.conf; echo cacert=$HOME/root.pem >~/.curlrc");
        for row in rows {
            println!("{row}");
            self.play(row);
        }
    }

    fn play(&self, row: &str) {
        let [desk, par1] = ["desk", "par1"].map(|name| self.net.at(name));
        let watch = Vec::from_iter(code_blocks(DRILL).flat_map(str::lines));
        let [curl, dig, status] = watch.try_into().expect("three commands");
        let mut commands = row.split('`').skip(1).step_by(2);
        let (fault, repair) = (commands.next().expect("a fault"), commands.next());
        let is_served = row.contains("home page");
        let stopped: &[&str] = if is_served { &[] } else { &[PAR1] };

        self.wait_until_well();
        for server in self.servers() {
            server.run(": >/var/mail/root");
        }
        self.judge_visits(&[]);
        par1.try_run(fault);
        if repair.is_none() {
            par1.wait_until_off();
        }

        assert_eq!(desk.try_run(curl), is_served);
        // The application may have had one of the visitor's requests when it was stopped.
        let lost = self.lost_requests(stopped);
        assert!(lost.len() <= 1 && lost.iter().all(|line| line.contains(PAR1)), "{lost:#?}");

        wait_slowly(30, "par1 to leave DNS", || !desk.run(dig).contains(PAR1));
        let (code, said) = types(desk, status);
        assert!(code != 0 && said.contains("par1") && !said.contains("cannot be joined"));
        self.wait_for_mail("par1");
        assert_eq!(desk.try_run(curl), is_served);

        match repair {
            Some(command) => _ = par1.run(command),
            None => par1.switch_on(),
        }
        wait_for_dns(&self.net, &SERVERS);
        self.wait_for_mail("all is well");
        self.judge_visits(stopped);
    }

    fn reboot(&self) {
        let boots = || self.servers().map(|server| server.run("cat /proc/sys/kernel/random/boot_id"));
        let before = boots();
        succeeds(self.net.at("desk"), "scripts/deploy --run 'systemctl reboot' --no-release ~/picored.json");

        assert!(boots().iter().all(|boot| !before.contains(boot)));
        self.wait_until_well();
        self.judge_visits(&ADDRESSES);
    }

    fn upgrade(&self) {
        let [desk, par1] = ["desk", "par1"].map(|name| self.net.at(name));
        let Some((_sources, old_deploy)) = show_released_deploy(desk) else { return };
        let is_new = |server: &Machine| server.run("picored --version").contains(env!("CARGO_PKG_VERSION"));

        succeeds(desk, "scripts/deploy --uninstall --purge ~/picored.json");
        par1.run("rm -rf /etc/systemd/system/picored.service.d; systemctl daemon-reload");
        succeeds(desk, &format!("{old_deploy} {} ~/picored.json", self.options));
        assert_eq!(self.servers().map(is_new), [false; 3]);

        // Older Debian systems have these rights. They do not matter, because the HTTPS check starts no other program.
        par1.run("chown root:staff /usr/local/bin; chmod 2775 /usr/local/bin");

        assert!(succeeds(desk, "scripts/deploy ~/picored.json").contains("The hand-over works"));
        assert_eq!(self.servers().map(is_new), [true; 3]);
        self.wait_until_well();
        self.judge_visits(&[]);
    }

    fn wait_until_well(&self) {
        for server in self.servers() {
            wait_slowly(300, &format!("{} to be well", server.name), || {
                let (code, said) = server.code("picored status");
                code == 0 && said.contains("hand-over: web on")
            });
        }
    }

    fn wait_for_mail(&self, words: &str) {
        let has_it = |server: &&Machine| {
            server.try_run(&format!("grep -A 1 ^Subject: /var/mail/root | tr -d '\\n' | grep -q '{words}'"))
        };
        wait_slowly(120, &format!("a mail with '{words}'"), || self.servers().iter().any(has_it));
    }

    fn judge_visits(&self, stopped: &[&str]) {
        let new_visits = format!("tail -c +{} ~/visits", self.judged_bytes.get());
        for address in ADDRESSES {
            wait_slowly(60, "the visitor", || {
                self.net.at("desk").try_run(&format!("{new_visits} | grep -q '{address} .* OK'"))
            });
        }
        assert_eq!(self.lost_requests(stopped), [""; 0]);
    }

    /// Those since the last call, without the failed connections to web servers that were `stopped`.
    fn lost_requests(&self, stopped: &[&str]) -> Vec<String> {
        let visits = self.net.at("desk").run("cat ~/visits");
        let end = visits.rfind('\n').map_or(0, |last| last + 1);
        let visits = &visits[self.judged_bytes.replace(end)..end];
        println!("{}: {} requests were served", self.web_server, visits.matches(" OK\n").count());

        let is_excused = |line: &str| {
            let has_no_answer = line.contains("Error(") || line.contains("Disconnected(");
            has_no_answer && stopped.iter().any(|address| line.contains(address))
        };
        visits.lines().filter(|line| !line.ends_with(" OK") && !is_excused(line)).map(Into::into).collect()
    }
}

impl Drop for Walk {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let report =
                "picored doctor; picored events -n 40; grep ^Subject: /var/mail/root; journalctl -n 30";
            for server in self.servers() {
                println!("--- {}\n{}", server.name, server.code(report).1);
            }
        }
    }
}

fn wait_for_page(desk: &Machine, address: &str) {
    let curl = format!("curl -fs --cacert ~/root.pem --connect-to ::{address}: https://www.example.com/");
    wait_for(&format!("a page from {address}"), || desk.try_run(&curl).then_some(()));
}

/// Asks once a second, to save CPU time.
fn wait_slowly(secs: u64, what: &str, is_done: impl Fn() -> bool) {
    wait_up_to(Duration::from_secs(secs), what, || {
        std::thread::sleep(Duration::from_secs(1));
        is_done().then_some(())
    });
}

const CADDY_OPTIONS: &str = "{\n\tcert_issuer acme https://ca.example.com:14000/dir\n}\n";

const APPLICATION: &str = r#"VERSION = open(".version", "rb").read()

def application(request, start):
    start("200 OK", [("Cache-Control", "no-store")])
    return [b"OK " + VERSION if "health" in request["PATH_INFO"] else b"first OK"]
"#;
