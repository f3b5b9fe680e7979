//! Two servers with a working site, whose configuration knows nothing of picored.

use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::certificates::moving::start_pebble_for;
use crate::machines::{Machine, Net, wait_for};
use crate::{bare, site};

pub const FRA1: &str = "203.0.113.10";
pub const PAR1: &str = "198.51.100.7";
pub const VISITOR: &str = "198.18.0.1";
const REPOSITORY: &str = env!("CARGO_MANIFEST_DIR");

#[derive(Clone, Copy, PartialEq)]
pub enum Web {
    Nginx,
    Caddy,
    Apache,
    Traefik,
}

pub struct Stage {
    net: Net,
    pub web: Web,
}

impl Stage {
    /// `CADDY` and `TRAEFIK` may name other builds, such as a Traefik before 3.6.10.
    pub fn new(web: Web) -> Option<Self> {
        let usual = Path::new(REPOSITORY).join("target/tools/conda/bin/traefik");
        let traefik = std::env::var_os("TRAEFIK").map_or(usual, PathBuf::from);
        Net::new(&["caddy", "apache2", "curl", "pebble", traefik.to_str()?])?;

        let stage = Self { net: site::with_bind(&format!("{FRA1} fra1\n{PAR1} par1"), "")?, web };
        let desk = stage.at("desk");
        stage.at("dns").run(&format!(
            "echo 'server 192.0.2.53\ndelete www.example.com\nadd www.example.com 60 A {FRA1}\nadd example.com 60 A {FRA1}\nsend' |
             nsupdate -k /etc/bind.key"
        ));
        start_pebble_for(&stage.net, &["fra1", "par1"]);
        site::init(desk, "www.example.com --mail you@example.com", &format!("fra1={FRA1},par1={PAR1}"));
        desk.run(
            "cd; openssl req -x509 -key site.key -days 90 -subj /CN=site -CA ca.pem -CAkey ca.key -out both.pem \
             -addext 'subjectAltName=DNS:example.com,DNS:*.example.com' -addext basicConstraints=CA:FALSE; cat site.key >>both.pem",
        );

        for server in stage.servers() {
            wait_for("port 443 to be free", || (!server.try_run("pkill -x nginx")).then_some(()));
            server.show(&bare::program()?, "/root/picored");
            server.show(&traefik, "/usr/local/bin/traefik");
            if let Ok(caddy) = std::env::var("CADDY") {
                server.show(caddy.as_ref(), "/usr/local/bin/caddy");
            }
            server.write("/etc/site.pem", &desk.run("cat ~/both.pem"));
            for file in ["picored.json", "dns.env"] {
                server.write(&format!("~/{file}"), &desk.run(&format!("cat ~/{file}")));
            }
            server.write("/etc/app.py", include_str!("app.py"));
            server.run("setsid python3 /etc/app.py >/dev/null 2>&1 &");
            stage.start(server);
        }
        Some(stage)
    }

    pub fn at(&self, name: &str) -> &Machine {
        self.net.at(name)
    }

    pub fn servers(&self) -> [&Machine; 2] {
        ["fra1", "par1"].map(|name| self.at(name))
    }

    fn start(&self, server: &Machine) {
        match self.web {
            Web::Nginx => {
                server.write("/etc/nginx/nginx.conf", NGINX);
                server.run("nginx");
            }
            Web::Caddy => {
                server.write("/etc/caddy/Caddyfile", CADDYFILE);
                // Without this setting, Linux resets the connections that wait while Caddy reloads.
                server.run(
                    "echo 1 >/proc/sys/net/ipv4/tcp_migrate_req; mkdir -p /var/www; printf 'own page' >/var/www/own
                     cd /etc/caddy; caddy start >>/var/log/web.log 2>&1",
                );
            }
            Web::Apache => {
                server.run("rm /etc/apache2/sites-enabled/*");
                server.write("/etc/apache2/sites-enabled/site.conf", APACHE);
                server.run(
                    "mkdir -p /var/lib/apache2 /var/log/apache2 /run/lock; ln -s /run/lock /var/lock
                     a2enmod ssl proxy_http remoteip && apache2ctl start",
                );
            }
            Web::Traefik => {
                server.write("/etc/traefik.flags", TRAEFIK_FLAGS);
                server.write("/etc/routes.yml", TRAEFIK_ROUTES);
                server.run(START_TRAEFIK);
            }
        }
        self.wait_for_page(server);
    }

    /// Traefik reads its options only at a start, so the visitor leaves that server out meanwhile.
    pub fn reload(&self, server: &Machine) {
        match self.web {
            Web::Nginx => server.reload("nginx"),
            Web::Apache => server.reload("apache2"),
            Web::Caddy => _ = server.run("cd /etc/caddy; caddy reload"),
            Web::Traefik => {
                let (desk, pause) = (self.at("desk"), format!("/tmp/pause-{}", address_of(server)));
                desk.run(&format!("flock /tmp/visit touch {pause}"));
                self.stop(server);
                server.run(START_TRAEFIK);
                self.wait_for_page(server);
                desk.run(&format!("rm {pause}"));
            }
        }
    }

    pub fn stop(&self, server: &Machine) {
        wait_for("the web server to end", || {
            (!server.try_run("pkill -9 -x 'nginx|caddy|apache2|traefik'")).then_some(())
        });
    }

    fn wait_for_page(&self, server: &Machine) {
        wait_for("the page", || {
            self.ask(address_of(server), "https://www.example.com/").ends_with(" 200").then_some(())
        });
    }

    pub fn install(&self, server: &Machine) -> String {
        let said = server.run("cd; ./picored install --yes picored.json 2>&1");
        println!("{}$ picored install\n{said}", server.name);
        said
    }

    /// The body and the status that a visitor gets, who keeps this address.
    pub fn ask(&self, address: &str, request: &str) -> String {
        self.at("desk").code(&format!("{CURL} -w ' %{{http_code}}' --connect-to ::{address}: {request}")).1
    }

    pub fn start_visitor(&self) {
        self.at("desk").write(
            "~/visitor",
            &format!(
                "until [ -e /tmp/done ]; do for address in {FRA1} {PAR1}; do
                     {{ flock 3; [ -e /tmp/pause-$address ] ||
                        {CURL} -o /dev/null -w '%{{http_code}}\\n' --connect-to ::$address: https://www.example.com/; }} 3>/tmp/visit
                 done; sleep 0.3; done; touch /tmp/ended"
            ),
        );
        self.at("desk").run("sh ~/visitor >/tmp/visits 2>&1 &");
    }

    pub fn assert_no_visit_failed(&self) {
        let desk = self.at("desk");
        wait_for("the visitor to end", || desk.try_run("touch /tmp/done; test -e /tmp/ended").then_some(()));
        assert_eq!(desk.run("sort -u /tmp/visits"), "200\n");
    }

    pub fn wait_until_protected(&self) {
        for server in self.servers() {
            wait_for(&format!("{} to be OK, with the hand-over on", server.name), || {
                let status: Value = serde_json::from_str(&server.code("picored status --json").1).ok()?;
                (status["code"] == 0 && status["apps"][0]["hand_over"] == "on").then_some(())
            });
        }
        wait_for("both servers to be in DNS", || (site::dns(self.at("desk")) == [PAR1, FRA1]).then_some(()));
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        for server in self.servers().into_iter().filter(|_| std::thread::panicking()) {
            let logs = "cd /var/log; tail -n 8 picored.log web.log */error.log 2>/dev/null; picored status; picored doctor";
            println!("On {}:\n{}", server.name, server.code(logs).1);
        }
    }
}

fn address_of(server: &Machine) -> &'static str {
    if server.name == "fra1" { FRA1 } else { PAR1 }
}

const CURL: &str = "curl -sS -m 20 --cacert ~/ca.pem";

/// The line would hide this error page.
const NGINX: &str = "events { }
error_log /var/log/nginx/error.log;
http {
    error_page 404 /own;
    server {
        listen 80;
        server_name example.com www.example.com;
        return 301 https://www.example.com$request_uri;
    }
    server {
        listen 443 ssl;
        server_name www.example.com;
        ssl_certificate /etc/site.pem;
        ssl_certificate_key /etc/site.pem;
        location = /missing { return 404; }
        location = /own { return 200 'own page'; }
        location / { proxy_pass http://127.0.0.1:3000; proxy_set_header X-Forwarded-For $remote_addr; }
    }
}
";

/// The site has its own error routes, and shares its proxy with one that picored does not manage.
const CADDYFILE: &str = "(app) {
	tls /etc/site.pem /etc/site.pem
	reverse_proxy 127.0.0.1:3000
}
example.com {
	tls /etc/site.pem /etc/site.pem
	redir https://www.example.com{uri}
}
www.example.com {
	import app
	request_header X-Real-IP {remote_host}
	error /error 500
	handle_errors {
		file_server
		rewrite * /own
		root * /var/www
	}
}
other.example.com {
	import app
}
";

/// It trusts only its CDN to name a visitor.
const APACHE: &str = "ServerName localhost
RemoteIPHeader CF-Connecting-IP
RemoteIPInternalProxy 192.0.2.128/25
<VirtualHost *:80>
    ServerName www.example.com
    Redirect permanent / https://www.example.com/
</VirtualHost>
<VirtualHost *:443>
    ServerName www.example.com
    SSLEngine on
    SSLCertificateFile /etc/site.pem
    ProxyPass / http://127.0.0.1:3000/
</VirtualHost>
";

const START_TRAEFIK: &str = "setsid traefik $(cat /etc/traefik.flags) >>/var/log/web.log 2>&1 &";
/// The whole site is in one dynamic file.
const TRAEFIK_FLAGS: &str = "--global.checknewversion=false
--providers.file.filename=/etc/routes.yml
--entrypoints.web.address=:80
--entrypoints.web.http.redirections.entrypoint.to=websecure
--entrypoints.websecure.address=:443
--certificatesresolvers.ca.acme.caserver=https://ca.example.com:14000/dir
--certificatesresolvers.ca.acme.storage=/etc/acme.json
--certificatesresolvers.ca.acme.keytype=EC256
--certificatesresolvers.ca.acme.httpchallenge.entrypoint=web
";
const TRAEFIK_ROUTES: &str = "http:
  routers:
    app: {rule: Host(`www.example.com`), entryPoints: [websecure], service: app, tls: {}}
  services:
    app: {loadBalancer: {servers: [{url: 'http://127.0.0.1:3000'}]}}
tls:
  certificates: [{certFile: /etc/nginx/site.pem, keyFile: /etc/nginx/site.key}]
";
