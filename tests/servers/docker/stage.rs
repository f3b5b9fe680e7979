//! Servers with a Docker engine each, and the files of the manual's page. The hosts have no web server.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use crate::certificates::moving::start_pebble_for;
use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::{bare, site};

pub const PAGE: &str = include_str!("../../../etc/docs/docker.md");
pub const FRA1: &str = "203.0.113.10";
pub const PAR1: &str = "198.51.100.7";
pub const INSTALL: &str = "cd; ./picored install --yes picored.json";
const REPOSITORY: &str = env!("CARGO_MANIFEST_DIR");
const CA: &str = "https://ca.example.com:14000/dir";

#[derive(Clone, Copy, PartialEq)]
pub enum Proxy {
    Nginx,
    Caddy,
    Traefik,
}

pub struct Stage {
    pub net: Net,
    pub proxy: Proxy,
    /// Each one's address and name. Only the first is in DNS at the start.
    pub servers: Vec<(&'static str, &'static str)>,
}

impl Proxy {
    pub fn title(self) -> &'static str {
        match self {
            Self::Nginx => "nginx",
            Self::Caddy => "Caddy",
            Self::Traefik => "Traefik",
        }
    }

    pub fn service(self) -> String {
        self.title().to_lowercase()
    }

    /// The paths and texts of its section's files. Each begins with its path as a comment.
    fn files(self) -> Vec<(&'static str, &'static str)> {
        let section =
            PAGE.split("\n## ").find(|section| section.starts_with(self.title())).expect("a section");
        let blocks = section.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
        blocks.filter_map(|(_, text)| text.strip_prefix("# ")?.split_once('\n')).collect()
    }
}

impl Stage {
    /// fra1 serves the site, without picored. `hosts` has the form of /etc/hosts.
    pub fn new(proxy: Proxy, hosts: &'static str) -> Option<Self> {
        let tools = Path::new(REPOSITORY).join("target/tools");
        let own = ["docker/usr/sbin/dockerd", "conda/bin/traefik", "conda/bin/docker-compose"]
            .map(|path| tools.join(path));
        let mut programs = vec!["caddy", "certbot", "pebble", "curl", "wget", "iptables", "faketime"];
        programs.extend(own.iter().filter_map(|path| path.to_str()));
        Net::new(&programs)?;

        let servers = Vec::from_iter(hosts.lines().filter_map(|line| line.split_once(' ')));
        let stage = Self { net: site::with_bind(hosts, "")?, proxy, servers };
        start_pebble_for(&stage.net, &Vec::from_iter(stage.names()));
        stage.at("dns").run(&format!(
            "printf 'server 192.0.2.53\\nupdate delete www.example.com\\nupdate add www.example.com 60 A {FRA1}\\nsend\\n' | nsupdate -k /etc/bind.key"
        ));

        for server in stage.names().map(|name| stage.at(name)) {
            wait_for("the host's nginx to end", || (!server.try_run("pkill -x nginx")).then_some(()));
            server.show(&tools, "/srv/tools");
            server.show(&Path::new(REPOSITORY).join("tests/servers/docker"), "/srv/tests");
            server.show(&bare::program()?, "/root/picored");
            server.run(
                "set -e; rm -rf /etc/nginx /etc/caddy /etc/apache2 /etc/letsencrypt /etc/docker; echo nameserver 192.0.2.53 >/etc/resolv.conf
                 ln -sf /srv/tools/docker/usr/*bin/* /srv/tools/conda/bin/traefik /usr/local/bin
                 mkdir -p ~/.docker/cli-plugins /var/lib/docker; ln -s /srv/tools/conda/bin/docker-compose ~/.docker/cli-plugins
                 mount -t tmpfs -o size=4g docker /var/lib/docker
                 mkdir -p /srv/site/dynamic /srv/site/data; : >/srv/site/data/writes
                 mount -t tmpfs -o size=1m small /srv/site/dynamic",
            );
            server.start_docker();
            server.run(&format!("/srv/tests/images {}", proxy.service()));
        }

        let nodes = Vec::from_iter(stage.servers.iter().map(|(address, name)| format!("{name}={address}")));
        site::init(stage.at("desk"), "www.example.com --mail you@example.com", &nodes.join(","));
        stage.share_file();

        let fra1 = stage.at("fra1");
        stage.write_project(fra1, |line| !line.contains("picored"));
        stage.start_without_certificate(fra1);
        stage.get_certificate(fra1);
        Some(stage)
    }

    pub fn at(&self, name: &str) -> &Machine {
        self.net.at(name)
    }

    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.servers.iter().map(|(_, name)| *name)
    }

    pub fn share_file(&self) {
        for file in ["picored.json", "dns.env"] {
            let text = self.at("desk").run(&format!("cat ~/{file}"));
            self.names().for_each(|name| self.at(name).write(&format!("~/{file}"), &text));
        }
    }

    pub fn install(&self, server: &Machine) -> String {
        let said = server.run(&format!("{INSTALL} 2>&1"));
        println!("{}$ picored install\n{said}", server.name);
        said
    }

    /// The manual's files, with the test's CA.
    pub fn write_project(&self, server: &Machine, keeps_line: impl Fn(&str) -> bool) {
        for (path, text) in self.proxy.files() {
            let mut text = String::from_iter(text.split_inclusive('\n').filter(|line| keeps_line(line)));
            if path.ends_with("Caddyfile") {
                text.insert_str(0, &format!("{{\ncert_issuer acme {CA}\n}}\n"));
            }
            // With this duration, Traefik renews at each start.
            let flags =
                [format!("caserver={CA}"), "keytype=EC256".into(), "certificatesduration=8760".into()];
            let flags =
                flags.map(|flag| format!("      - --certificatesresolvers.ca.acme.{flag}\n")).concat();
            text = text.replace(
                "    command:\n",
                &format!("    command:\n      - --global.checknewversion=false\n{flags}"),
            );
            server.write(&format!("/srv/site/{path}"), &text);
        }

        let hosts = json!(["ca.example.com:198.18.0.1"]);
        let mut services = json!({
            "app": { "volumes": ["/usr:/usr:ro", "./data:/data"], "environment": { "SERVER": server.name } },
            self.proxy.service(): { "extra_hosts": hosts },
        });
        if self.proxy == Proxy::Nginx {
            services["certbot"] = json!({ "volumes": ["/usr:/usr:ro"], "extra_hosts": hosts });
        }
        server.write("/srv/site/compose.override.yml", &json!({ "services": services }).to_string());
        server.run("cd /srv/site; chmod -R a+rX nginx data || true");
    }

    pub fn start_without_certificate(&self, server: &Machine) {
        server.run("cd /srv/site; [ ! -d nginx ] || mv nginx/https.conf .");
        compose(server, "up -d");
    }

    pub fn get_certificate(&self, server: &Machine) {
        self.restart(server);
        if self.proxy == Proxy::Nginx {
            self.certbot(server, "certonly");
            server.run("cd /srv/site; mv https.conf nginx");
            self.restart(server);
        }
        self.wait_for_own_page(server);
    }

    /// The first attempt must succeed: the next would come later than this waits.
    pub fn renew(&self, server: &Machine) {
        let old = serial(server).expect("it has a certificate");
        match self.proxy {
            Proxy::Nginx => self.certbot(server, "renew"),
            Proxy::Caddy => {
                // Caddy has no command to renew, so it gets a certificate that is almost over. That is signed with the CA's
                // key, because without picored the relay asks only a server with a valid certificate.
                server.run(
                    "set -e; cd /srv/site/caddy-data/caddy/certificates/*/www.example.com
                    curl -fsk https://198.18.0.1:15000/intermediates/0 >/tmp/ca.pem
                    curl -fsk https://198.18.0.1:15000/intermediate-keys/0 >/tmp/ca.key
                    faketime -f -80d openssl req -x509 -days 90 -set_serial 1 -CA /tmp/ca.pem -CAkey /tmp/ca.key \
                        -key *.key -out *.crt \
                        -subj /CN=www.example.com -addext subjectAltName=DNS:www.example.com -addext basicConstraints=CA:FALSE
                    cat /tmp/ca.pem >>www.example.com.crt",
                );
                self.restart(server);
            }
            Proxy::Traefik => self.restart(server),
        }
        wait_up_to(Duration::from_secs(50), "a new certificate", || serial(server).filter(|new| *new != old));
    }

    fn certbot(&self, server: &Machine, action: &str) {
        let command =
            PAGE.lines().find(|line| line.contains(&format!("certbot {action}"))).expect("the manual has it");
        let options = format!(
            "-n --agree-tos --register-unsafely-without-email --force-renewal --no-random-sleep-on-renew --server {CA}"
        );
        server.run(&format!("cd /srv/site; {}", command.replace(action, &format!("{action} {options}"))));
    }

    /// Traefik would ask a CA that is this near before it has its own routes.
    fn restart(&self, server: &Machine) {
        server.run("iptables -I DOCKER-USER -p tcp --dport 14000 -j DROP");
        compose(server, &format!("restart {}", self.proxy.service()));

        let test = if self.proxy == Proxy::Traefik {
            "curl -sk https://www.example.com | grep serves"
        } else {
            "curl www.example.com"
        };
        let test = test.replace("curl", "curl -m 3 -A picored --connect-to ::127.0.0.1:");
        wait_for("the proxy", || server.try_run(&test).then_some(()));
        // Among three servers, Traefik's relay skips one for up to 10 s after it has found it down.
        if self.proxy == Proxy::Traefik && self.servers.len() > 2 && server.name != "fra1" {
            wait_until_relayed(self.at("fra1"), server);
        }
        server.run("iptables -D DOCKER-USER -p tcp --dport 14000 -j DROP");
    }

    /// The body and the status that a visitor gets, who keeps this server's address.
    pub fn ask(&self, name: &str, path: &str, options: &str) -> String {
        let (address, _) = self.servers.iter().find(|(_, known)| *known == name).expect("a server");
        let curl =
            format!("curl -sS -m 20 --cacert ~/root.pem -w ' %{{http_code}}' --connect-to ::{address}:");
        self.at("desk").code(&format!("{curl} {options} 'https://www.example.com{path}'")).1
    }

    pub fn wait_for_own_page(&self, server: &Machine) {
        let expected = format!("{} serves", server.name);
        wait_for(&expected, || {
            self.ask(&server.name, "/", "-A picored").starts_with(&expected).then_some(())
        });
    }

    pub fn wait_for_dns(&self, addresses: &[&str]) {
        wait_up_to(Duration::from_mins(3), &format!("DNS to have {addresses:?}"), || {
            (site::dns(self.at("desk")) == addresses).then_some(())
        });
    }

    pub fn wait_for_hand_over(&self, expected: &str) {
        for name in self.names() {
            wait_up_to(
                Duration::from_mins(3),
                &format!("{name} to be well, with the hand-over {expected}"),
                || {
                    let status: Value =
                        serde_json::from_str(&self.at(name).code("picored status --json").1).ok()?;
                    (status["code"] == 0 && status["apps"][0]["hand_over"] == expected).then_some(())
                },
            );
        }
    }

    pub fn writes(&self, name: &str) -> Vec<String> {
        self.at(name).run("cat /srv/site/data/writes").lines().map(String::from).collect()
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        for name in self.names().filter(|_| std::thread::panicking()) {
            let logs = "cd /srv/site; docker compose logs | grep -v 'No domain found' | tail -n 15; tail -n 12 /var/log/picored.log
                        picored status; picored doctor; ls -l /var/lib/picored-web/*/*/";
            println!("On {name}:\n{}", self.at(name).code(logs).1);
        }
    }
}

pub fn wait_until_relayed(asked: &Machine, owner: &Machine) {
    wait_for("the relay", || is_relayed(asked, owner).then_some(()));
}

/// Whether `asked` answers with the token that only `owner` has.
pub fn is_relayed(asked: &Machine, owner: &Machine) -> bool {
    let token = owner.run("cat /etc/picored-web/answer");
    let curl =
        format!("curl -sikL --connect-to ::127.0.0.1: www.example.com/.well-known/acme-challenge/{token}");
    let answer = asked.code(&curl).1;
    answer.contains("Picored-Answer") || answer.contains("relayed by picored")
}

pub fn compose(server: &Machine, arguments: &str) {
    server.run(&format!("cd /srv/site; docker compose {arguments}"));
}

/// That of the certificate which the server presents, if the CA has made it. The test makes the one with the serial 1.
fn serial(server: &Machine) -> Option<String> {
    let (code, said) = server.code(
        "openssl s_client -no-CAfile -connect 127.0.0.1:443 -servername www.example.com 2>&1 | openssl x509 -noout -serial -issuer",
    );
    (code == 0 && said.contains("Pebble") && !said.starts_with("serial=01\n")).then_some(said)
}
