//! Two servers with a small site, on which the operator runs `picored install`. par1 also has the name home.example.com.

use std::time::Duration;

use serde_json::Value;

use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::{bare, site};

pub const FRA1: &str = "203.0.113.10";
pub const PAR1: &str = "198.51.100.7";
/// The values for `init --nodes`.
pub const FIXED: &str = "fra1=203.0.113.10,par1=198.51.100.7";
pub const BY_NAME: &str = "fra1=203.0.113.10,par1=home.example.com";

#[derive(Clone, Copy, PartialEq)]
pub enum Web {
    Nginx,
    Apache,
    Caddy,
}

pub struct Pair {
    pub net: Net,
    pub web: Web,
}

impl Web {
    pub fn file(self) -> &'static str {
        match self {
            Self::Nginx => "/etc/nginx/nginx.conf",
            Self::Apache => "/etc/apache2/sites-enabled/site.conf",
            Self::Caddy => "/etc/caddy/Caddyfile",
        }
    }

    fn start(self) -> &'static str {
        match self {
            Self::Nginx => "nginx",
            Self::Apache => START_APACHE,
            Self::Caddy => "cd /etc/caddy; caddy start >>/var/log/caddy.log 2>&1",
        }
    }

    fn line(self) -> &'static str {
        match self {
            Self::Nginx => "include /etc/picored-web/nginx.conf;",
            Self::Apache => "Include /etc/picored-web/apache.conf",
            Self::Caddy => "import /etc/picored-web/Caddyfile",
        }
    }
}

impl Pair {
    /// The operator has run `picored init`, but has installed nothing.
    pub fn new(web: Web, nodes: &str) -> Option<Self> {
        Net::new(&["curl", "apache2", "caddy"])?;
        let net = site::with_bind(&format!("{FRA1} fra1\n{PAR1} par1"), &format!("home A {PAR1}"))?;
        let pair = Self { net, web };

        for name in ["desk", "fra1", "par1"] {
            pair.at(name).run("echo nameserver 192.0.2.53 >/etc/resolv.conf");
        }
        for (name, other) in [("fra1", "par1"), ("par1", "fra1")] {
            pair.at(name).show(&bare::program()?, "/root/picored");
            pair.start_site(pair.at(name), other);
        }
        site::init(pair.at("desk"), "www.example.com --mail ops@example.com", nodes);
        Some(pair)
    }

    fn start_site(&self, server: &Machine, other: &str) {
        let text = match self.web {
            Web::Nginx => NGINX,
            Web::Apache => APACHE,
            Web::Caddy => CADDY,
        };
        server.run("nginx -s stop; while [ -e /run/nginx.pid ]; do sleep 0.1; done");
        server.write(self.web.file(), &text.replace("OTHER", other));
        self.start_web_server(server);
    }

    pub fn start_web_server(&self, server: &Machine) {
        server.run(self.web.start());
    }

    pub fn at(&self, name: &str) -> &Machine {
        self.net.at(name)
    }

    // The operator.

    /// Installs the file on the desk, and returns the output.
    pub fn install(&self, name: &str) -> String {
        for file in ["~/picored.json", "~/dns.env"] {
            self.at(name).write(file, &self.at("desk").run(&format!("cat {file}")));
        }
        let said = self.at(name).run(&format!("cd; ./picored install --yes --node {name} picored.json 2>&1"));
        println!("{name}$ picored install\n{said}");
        said
    }

    /// The steps of `hand-over.md`.
    pub fn install_with_line(&self, name: &str) {
        self.install(name);
        self.add_line(name);
        self.install(name);
    }

    pub fn add_line(&self, name: &str) {
        self.edit(name, &format!("s|# LINE|{}|", self.web.line()));
        self.reload(name);
    }

    /// Applies a sed script to the web server's file.
    pub fn edit(&self, name: &str, script: &str) {
        self.at(name).run(&format!("sed -i '{script}' {}", self.web.file()));
    }

    pub fn reload(&self, name: &str) {
        match self.web {
            Web::Nginx => self.at(name).reload("nginx"),
            Web::Apache => self.at(name).reload("apache2"),
            Web::Caddy => _ = self.at(name).run("cd /etc/caddy; caddy reload --force"),
        }
    }

    /// Waits until the status is good, and the hand-over is on.
    pub fn wait_until_well(&self, name: &str) {
        within(180, &format!("{name} to be well"), || {
            let status: Value =
                serde_json::from_str(&self.at(name).code("picored status --json").1).unwrap_or_default();
            status["code"] == 0 && status["apps"][0]["hand_over"] == "on"
        });
    }

    /// Waits until the status has these words, and returns it.
    pub fn wait_for_status(&self, name: &str, words: &str) -> String {
        wait_for(words, || {
            Some(self.at(name).code("picored status").1).filter(|status| status.contains(words))
        })
    }

    // Visitors.

    /// What a visitor gets from the server at `addr`.
    pub fn visit(&self, addr: &str, path: &str, options: &str) -> String {
        self.at("desk")
            .code(&format!("curl -skm 20 {options} --connect-to ::{addr}: https://www.example.com{path}"))
            .1
    }

    /// Whether the server at `addr` believes a request from `sender` that names a visitor, as one that was handed over does.
    pub fn believes(&self, addr: &str, sender: &str, options: &str) -> bool {
        let step = match self.web {
            Web::Nginx => "nginx",
            Web::Apache => "apache 192.0.2.9",
            Web::Caddy => "caddy",
        };
        let claim = ["Picored-Visitor", "X-Real-IP"].map(|name| format!("-H '{name}: 192.0.2.9'")).join(" ");
        // A stranger need not say that he hands a request over.
        [format!("-H 'Picored-Step: {step}'"), String::new()].iter().any(|step| {
            let curl = format!(
                "curl -skm 20 {options} {step} {claim} --connect-to ::{addr}: https://www.example.com/visitor"
            );
            self.at(sender).run(&curl) == "192.0.2.9"
        })
    }

    /// Whether a CA that asks `addr` gets a token that only the server `owner` has.
    pub fn relays(&self, addr: &str, owner: &str) -> bool {
        let path = format!("/.well-known/acme-challenge/{owner}");
        self.at(owner).run(&format!("printf token >/etc/picored-acme/webroot{path}"));
        self.at("desk").code(&format!("curl -skLm 20 --connect-to ::{addr}: http://www.example.com{path}")).1
            == "token"
    }
}

impl Drop for Pair {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let report = "picored status; cd /var/log; tail -n 60 picored.log; tail -n 5 caddy.log */error.log; cat /var/mail/root";
            for name in ["fra1", "par1"] {
                println!("--- {name}\n{}", self.at(name).code(report).1);
            }
        }
    }
}

/// Looks only once a second, because each look starts several programs.
pub fn within(secs: u64, what: &str, is_done: impl Fn() -> bool) {
    wait_up_to(Duration::from_secs(secs), what, || {
        if is_done() {
            return Some(());
        }
        std::thread::sleep(Duration::from_millis(600));
        None
    });
}

/// The application refuses the path with the other server's name, so nginx hands that request over.
const NGINX: &str = "events { } pid /run/nginx.pid; error_log /var/log/nginx/error.log;
http {
    access_log off; ssl_certificate site.pem; ssl_certificate_key site.key;
    server {
        listen 127.0.0.1:8080;
        if (-f /broken) { return 500; }
        return 200 '<html>$hostname</html>';
    }
    server {
        # LINE
        listen 80;
        server_name www.example.com;
        return 301 https://www.example.com$request_uri;
    }
    server {
        # LINE
        # EDIT
        listen 443 ssl;
        server_name www.example.com;
        location / { proxy_pass http://127.0.0.1:8080; }
        location /OTHER { proxy_pass http://127.0.0.1:9; }
        location /visitor { return 200 $remote_addr; }
        location /chat {
            proxy_pass http://127.0.0.1:3000; proxy_http_version 1.1; proxy_read_timeout 1h;
            proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;
        }
    }
}\n";

const APACHE: &str = "ServerName localhost
DocumentRoot /var/www
<VirtualHost *:443>
    # LINE
    # EDIT
    ServerName www.example.com
    Redirect 200 /visitor
    <Location /visitor>
        ErrorDocument 200 %{REMOTE_ADDR}
    </Location>
    SSLEngine on
    SSLCertificateFile /etc/nginx/site.pem
    SSLCertificateKeyFile /etc/nginx/site.key
</VirtualHost>
<VirtualHost *:80>
    # LINE
    ServerName www.example.com
    Redirect permanent / https://www.example.com/
</VirtualHost>\n";

const START_APACHE: &str =
    "mkdir -p /var/lib/apache2 /var/log/apache2 /var/www /run/lock; ln -s /run/lock /var/lock
    echo '<html>OK</html>' >/var/www/index.html; rm -f /etc/apache2/sites-enabled/000-default.conf
    a2enmod ssl rewrite headers proxy_http remoteip && apache2ctl start";

const CADDY: &str = "www.example.com {
    # LINE
    # EDIT
    tls /etc/nginx/site.pem /etc/nginx/site.key
    handle /OTHER {
        reverse_proxy 127.0.0.1:9 {
            header_up X-Forwarded-For {picored_visitor}
        }
    }
    handle /chat {
        reverse_proxy 127.0.0.1:3000 {
            header_up X-Forwarded-For {picored_visitor}
        }
    }
    respond /visitor {picored_visitor}
    respond <html>{system.hostname}</html>
}\n";
