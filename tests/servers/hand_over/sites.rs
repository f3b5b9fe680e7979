//! Three servers with two sites: PHP-FPM at www.example.com, and a proxied application at app.example.com.

use serde_json::{Value, json};

use crate::machines::{Machine, Net, wait_for};
use crate::site::{self, NODES, THREE};

pub const SERVERS: [&str; 3] = ["fra1", "par1", "nyc1"];
pub const SITES: [&str; 2] = ["www", "app"];
pub const VISITOR: &str = "198.18.0.1";
pub const STOP_APPS: &str =
    "pkill -9 php-fpm; pkill -9 -x python3; while ss -Hlxtn | grep -q 'php.sock\\|:3000 '; do :; done";
pub const START_APPS: &str = "$(ls /usr/sbin/php-fpm* | head -n 1) -y /srv/site/php-fpm.conf
    setsid python3 /srv/site/app.py >/dev/null 2>&1 &
    until ss -Hltn | grep -q :3000; do sleep 0.1; done";
const PAGE: &str = "/cart/a%3Fb%20c?item=1&b=%7Benv.HOME%7D";

#[derive(Clone, Copy, PartialEq)]
pub enum Web {
    Nginx,
    Caddy,
    Apache,
}

pub struct Sites {
    pub net: Net,
    pub web: Web,
    /// The answers of differential.py without the line, over HTTPS and plain HTTP.
    before: [String; 2],
}

impl Web {
    pub fn line(self) -> &'static str {
        match self {
            Self::Nginx => "include /etc/picored-web/nginx.conf;",
            Self::Caddy => "import /etc/picored-web/Caddyfile",
            Self::Apache => "Include /etc/picored-web/apache.conf",
        }
    }

    fn file(self) -> &'static str {
        match self {
            Self::Nginx => "/etc/nginx/nginx.conf",
            Self::Caddy => "/etc/caddy/Caddyfile",
            Self::Apache => "/etc/apache2/sites-enabled/apache.conf",
        }
    }

    fn start(self) -> &'static str {
        match self {
            Self::Nginx => "nginx",
            // Without this setting, Linux resets the connections that wait while Caddy reloads.
            Self::Caddy => {
                "echo 1 >/proc/sys/net/ipv4/tcp_migrate_req; cd /etc/caddy; caddy start >>/var/log/caddy.log 2>&1"
            }
            Self::Apache => {
                "mkdir -p /var/lib/apache2 /var/log/apache2 /run/lock; ln -s /run/lock /var/lock
                 a2enmod ssl proxy_fcgi rewrite headers proxy_http remoteip && apache2ctl start"
            }
        }
    }
}

impl Sites {
    /// picored is not deployed yet. `CADDY` may name another build of Caddy.
    pub fn new(web: Web) -> Option<Self> {
        Net::new(&["caddy", "apache2", "php", "curl"])?;
        let net = site::with_bind(THREE, "")?;
        let files = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/servers/hand_over");

        for server in SERVERS.map(|name| net.at(name)) {
            wait_for("port 443 to be free", || (!server.try_run("pkill -x nginx")).then_some(()));
            server.show(files.as_ref(), "/srv/site");
            if let Ok(caddy) = std::env::var("CADDY") {
                server.show(caddy.as_ref(), "/usr/local/bin/caddy");
            }
            server.run(&format!(
                "umount /usr/bin/curl; mkdir -p /var/www/servers; install -m 666 /dev/null /tmp/requests
                 cp /srv/site/index.php /var/www; printf sorry >/var/www/sorry.html
                 seq 300 >/var/www/style.css; mkdir /var/www/tokens; echo own >/var/www/tokens/token
                 touch -d '2020-01-01 UTC' /var/www/style.css /var/www/tokens/token; cp /srv/site/panels.conf /etc/nginx
                 cp /srv/site/$(basename {file}) {file}; {START_APPS}; {start}",
                file = web.file(),
                start = web.start()
            ));
        }

        // The others have the CA only in their bundle.
        net.at("fra1").run("cd /etc/ssl/certs; cat ../../nginx/ca.pem >$(openssl x509 -noout -hash -in ../../nginx/ca.pem).0");

        let desk = net.at("desk");
        site::init(desk, "www.example.com app.example.com --each", NODES);
        site::edit(desk, |file| {
            if web == Web::Nginx {
                file["sites"]["app-example-com"] =
                    json!("app.example.com panel.example.com blog.example.com");
            }
            for app in file["apps"].as_object_mut().expect("apps").values_mut() {
                app["checks"][0]["interval"] = json!("3s");
                app["checks"][0]["timeout"] = json!("3s");
            }
            for handler in file["handlers"].as_object_mut().expect("handlers").values_mut() {
                handler["env"]["DNS_TTL"] = json!("3600");
            }
        });

        let mut sites = Self { net, web, before: Default::default() };
        sites.before = ["https", "http"].map(|scheme| sites.answers(scheme));
        Some(sites)
    }

    fn answers(&self, scheme: &str) -> String {
        let names = if self.web == Web::Nginx { "www app panel blog" } else { "www app" };
        self.at("desk").run(&format!(
            "cd; python3 /srv/picored/tests/servers/hand_over/differential.py {scheme} {names}"
        ))
    }

    #[track_caller]
    pub fn assert_answers_as_without_the_line(&self, scheme: &str) {
        let (before, now) = (&self.before[usize::from(scheme == "http")], self.answers(scheme));
        let changed = before.lines().zip(now.lines()).filter(|(old, new)| old != new);
        let changed = Vec::from_iter(changed.map(|(old, new)| format!("- {old:.600}\n+ {new:.600}")));
        assert!(*before == now, "{}", changed.join("\n"));
    }

    /// Runs a command on the operator's machine, while a visitor sends GETs and POSTs to all servers. None may fail.
    pub fn under_a_visitor(&self, options: &str, command: &str) -> String {
        let desk = self.at("desk");
        let said = desk.run(&format!(
            "until [ -e /tmp/done ]; do for address in 203.0.113.10 198.51.100.7 192.0.2.5; do for get in -G ''; do
                 curl -sk -m 20 -o /dev/null -w '%{{http_code}}\\n' {options} $get -d a=1 --connect-to ::$address: https://www.example.com/
             done; done; sleep 0.3; done >/tmp/answers &
             {command} 2>&1; touch /tmp/done; wait; rm /tmp/done"
        ));
        assert_eq!(desk.run("sort -u /tmp/answers"), "200\n", "{said}");
        said
    }

    pub fn at(&self, name: &str) -> &Machine {
        self.net.at(name)
    }

    pub fn deploy(&self, options: &str) -> String {
        site::deploy(self.at("desk"), options)
    }

    pub fn add_line(&self, server: &str) {
        self.edit(server, &format!("s|# LINE|{}|; s|# ALSO ||", self.web.line()));
    }

    /// Applies a sed script to the web server's file, and reloads.
    pub fn edit(&self, server: &str, script: &str) {
        let server = self.at(server);
        server.run(&format!("sed -i '{script}' {} /etc/nginx/panels.conf", self.web.file()));
        match self.web {
            Web::Nginx => server.reload("nginx"),
            Web::Apache => server.reload("apache2"),
            Web::Caddy => _ = server.run("cd /etc/caddy; caddy reload --force"),
        }
    }

    /// The body and the status that a visitor gets, who keeps fra1's address.
    pub fn ask(&self, site: &str, path: &str, options: &str) -> String {
        self.ask_from("desk", site, path, options)
    }

    pub fn ask_from(&self, machine: &str, site: &str, path: &str, options: &str) -> String {
        let curl = "curl -sSk -m 20 -w ' %{http_code}' --connect-to ::203.0.113.10:";
        self.at(machine).code(&format!("{curl} {options} 'https://{site}.example.com{path}'")).1
    }

    /// A GET and an upload must arrive unchanged, and with the visitor's address.
    #[track_caller]
    pub fn assert_served_by(&self, site: &str, server: &str, upload_bytes: usize) {
        for (method, bytes, options) in [
            ("GET", 0, ""),
            ("POST", upload_bytes, "--data-binary @/tmp/body -H 'Content-Type: image/png'"),
            ("POST", upload_bytes, "--data-binary @/tmp/body -H 'Content-Type: image/png' --http1.1"),
        ] {
            let digest =
                self.at("desk").run(&format!("head -c {bytes} /dev/urandom | tee /tmp/body | md5sum"));
            let expected = format!("{server} {method} {PAGE} {VISITOR} {} 200", &digest[..32]);
            assert_eq!(self.ask(site, PAGE, options), expected, "{site} {options}");
        }
    }

    pub fn wait_for_mark(&self, server: &str, site: &str, mark: &str, is_set: bool) {
        let test = format!("test -f /var/lib/picored-web/sites/{site}.example.com/{mark}");
        wait_for(&format!("{server}: {test}: {is_set}"), || {
            (self.at(server).try_run(&test) == is_set).then_some(())
        });
    }

    pub fn wait_until_well(&self) {
        for server in SERVERS {
            wait_for(&format!("{server} to be well"), || {
                let status: Value =
                    serde_json::from_str(&self.at(server).code("picored status --json").1).ok()?;
                let is_protected = status["apps"].as_array()?.iter().all(|app| app["hand_over"] == "on");
                (status["code"] == 0 && is_protected).then_some(())
            });
        }
    }
}

impl Drop for Sites {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let logs = "cd /var/log; tail -n 5 picored.log caddy.log */error.log 2>/dev/null";
            println!("{}", self.at("fra1").code(logs).1);
        }
    }
}
