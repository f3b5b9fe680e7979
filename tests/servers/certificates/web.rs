//! The web servers and ACME clients of a site whose app answers 200 for every path.

use crate::machines::{Machine, wait_for};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Web {
    /// `certbot --nginx`, with the redirects that it writes.
    Nginx,
    /// nginx, and certbot with a webroot that has a location of its own.
    Webroot,
    /// `certbot --apache`.
    Apache,
    Caddy,
}

pub const PROGRAMS: [&str; 8] = [
    "nginx",
    "apache2",
    "caddy",
    "certbot",
    "pebble",
    "curl",
    "/usr/lib/python3/dist-packages/certbot_nginx/__init__.py",
    "/usr/lib/python3/dist-packages/certbot_apache/__init__.py",
];

impl Web {
    /// Starts the site without a certificate.
    pub fn start(self, server: &Machine) {
        wait_for("port 80 to be free", || (!server.try_run("pkill -x nginx")).then_some(()));
        server.run(
            "mkdir -p /var/www/site /var/www/acme /var/log/nginx /var/lib/nginx /var/log/apache2 /run/lock
             ln -s /run/lock /var/lock; printf OK >/var/www/site/index.html; rm -rf /etc/letsencrypt",
        );
        server.write("/etc/letsencrypt/cli.ini", CERTBOT);

        match self {
            Self::Nginx | Self::Webroot => {
                server.write("/etc/nginx/nginx.conf", NGINX);
                server.write("/etc/nginx/80.site", if self == Self::Nginx { NGINX_SITE } else { WEBROOT_80 });
                server.run("nginx");
            }
            Self::Apache => {
                server.write("/etc/apache2/sites-available/000-default.conf", APACHE);
                server.run("mkdir /var/lib/apache2; apache2ctl start");
            }
            Self::Caddy => {
                server.write("/etc/caddy/Caddyfile", CADDYFILE);
                // A reload closes Caddy's socket. Linux then resets the connections in its queue, unless it may move them.
                server.try_run("echo 1 >/proc/sys/net/ipv4/tcp_migrate_req");
                server.run(START_CADDY);
            }
        }
    }

    pub fn include_line(self) -> &'static str {
        match self {
            Self::Nginx | Self::Webroot => "include /etc/picored-acme/nginx.conf;",
            Self::Apache => "Include /etc/picored-acme/apache.conf",
            Self::Caddy => "import /etc/picored-acme/Caddyfile",
        }
    }

    /// Adds the line where the manual says, and reloads.
    pub fn include_relay(self, server: &Machine) {
        assert!(include_str!("../../../etc/docs/web-servers.md").contains(self.include_line()));
        self.include(server, self.include_line());
    }

    /// The same for the README's line, which has the relay in it.
    pub fn include_hand_over(self, server: &Machine) {
        let line = self.include_line().replace("picored-acme", "picored-web");
        if self == Self::Caddy {
            server
                .run(&format!("cd /etc/caddy; sed -i '/example.com {{/a {line}' Caddyfile && caddy reload"));
        } else {
            self.include(server, &line);
        }
    }

    fn include(self, server: &Machine, line: &str) {
        match self {
            Self::Nginx | Self::Webroot => {
                server.run(&format!("sed -i -e '/picored-/d' -e '/server {{/a {line}' /etc/nginx/80.site"));
                server.reload("nginx");
            }
            Self::Apache => {
                server.run(&format!(
                    "a2enmod rewrite headers proxy_http remoteip &&
                     sed -i '/<VirtualHost/a {line}' /etc/apache2/sites-available/000-default*.conf"
                ));
                server.reload("apache2");
            }
            Self::Caddy => {
                _ = server.run(&format!("cd /etc/caddy; echo '{line}' >>Caddyfile && caddy reload"))
            }
        }

        let own_token = "curl -s -H 'Host: example.com' \
                         127.0.0.1/.well-known/acme-challenge/$(ls /etc/picored-acme/webroot/.well-known/*/) | grep relayed";
        wait_for("the reload", || server.try_run(own_token).then_some(()));
    }

    pub fn get_certificate(self, server: &Machine) {
        let names = "-d example.com -d www.example.com";
        match self {
            Self::Nginx => _ = server.run(&format!("certbot --nginx {names}")),
            Self::Apache => _ = server.run(&format!("certbot --apache {names}")),
            Self::Webroot => {
                server.write("/etc/nginx/443.site", WEBROOT_443);
                server.run(&format!(
                    "certbot certonly --webroot -w /var/www/acme {names} --deploy-hook 'nginx -s reload'"
                ));
            }
            Self::Caddy => {}
        }
        wait_for("a certificate", || serials(server));
    }

    /// The first attempt must succeed: Caddy makes its second only after the minute that this waits.
    pub fn renew(self, server: &Machine) {
        let _log = CaddysLog(server);
        let old = serials(server).expect("it has a certificate");
        if self == Self::Caddy {
            // Caddy has no command to renew. It meets the same challenges for a certificate that is missing.
            wait_for("Caddy to stop", || (!server.try_run("pkill -x caddy")).then_some(()));
            server.run(&format!("rm -r ~/.local/share/caddy/certificates; {START_CADDY}"));
        } else {
            server.run("certbot renew --force-renewal");
        }
        wait_for("new certificates", || serials(server).filter(|new| new[0] != old[0] && new[1] != old[1]));
    }

    pub fn test_configuration(self, server: &Machine) {
        server.run(match self {
            Self::Nginx | Self::Webroot => "nginx -t",
            Self::Apache => "apache2ctl -t",
            Self::Caddy => "cd /etc/caddy; caddy validate --config Caddyfile",
        });
    }
}

/// Shows the end of that log if the test fails.
struct CaddysLog<'a>(&'a Machine);

impl Drop for CaddysLog<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("Caddy on {}:\n{}", self.0.name, self.0.code("tail -n 40 /var/log/caddy.log").1);
        }
    }
}

/// Those of the certificates that are served for the two names.
fn serials(server: &Machine) -> Option<[String; 2]> {
    let serial = |name: &str| {
        let (code, said) = server.code(&format!(
            "openssl s_client -no-CAfile -connect 127.0.0.1:443 -servername {name} 2>&1 | openssl x509 -noout -serial"
        ));
        (code == 0).then_some(said)
    };
    Some([serial("example.com")?, serial("www.example.com")?])
}

pub const CERTBOT: &str = "server = https://ca.example.com:14000/dir
non-interactive = true
agree-tos = true
register-unsafely-without-email = true
no-random-sleep-on-renew = true
nginx-sleep-seconds = 3
";

const NGINX: &str = "events { }
pid /run/nginx.pid;
error_log /var/log/nginx/error.log;
http {
    include /etc/nginx/*.site;
}
";

const NGINX_SITE: &str = "server {
    listen 80;
    server_name example.com www.example.com;
    if ($host != www.example.com) { return 301 https://www.example.com$request_uri; }
    location / { return 200 OK; }
}
";

const WEBROOT_80: &str = "server {
    listen 80;
    listen [::]:80;
    location ^~ /.well-known/acme-challenge/ { root /var/www/acme; }
    location / { return 301 https://www.example.com$request_uri; }
}
";

const WEBROOT_443: &str = "server {
    listen 443 ssl;
    ssl_certificate /etc/letsencrypt/live/example.com/fullchain.pem;
    ssl_certificate_key /etc/letsencrypt/live/example.com/privkey.pem;
    if ($host != www.example.com) { return 301 https://www.example.com$request_uri; }
    location / { return 200 OK; }
}
";

const APACHE: &str = "ServerName localhost
<VirtualHost *:80>
    ServerName www.example.com
    ServerAlias example.com
    DocumentRoot /var/www/site
    FallbackResource /index.html
</VirtualHost>
";

const START_CADDY: &str = "cd /etc/caddy; caddy start >>/var/log/caddy.log 2>&1";
const CADDYFILE: &str = "{
	cert_issuer acme https://ca.example.com:14000/dir
}
example.com {
	redir https://www.example.com{uri}
}
www.example.com {
	respond OK
}
";
