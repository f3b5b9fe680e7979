//! What the README's reader has before he begins: two servers with the site, of which fra1 is in DNS, and a laptop.

use std::path::Path;

use serde_json::json;

use crate::bare;
use crate::certificates::moving::start_pebble_for;
use crate::certificates::web::{PROGRAMS, Web};
use crate::first_cluster::start_php;
use crate::machines::{Machine, Net, wait_for};
use crate::{site, wordpress};

pub const FRA1: &str = "203.0.113.10";
pub const PAR1: &str = "198.51.100.7";
pub const PAIR: &str = "203.0.113.10 fra1\n198.51.100.7 par1";
pub const SERVERS: [&str; 2] = ["fra1", "par1"];
pub const TOKEN: &str = "cloudflare-token-of-the-tests";
pub const PASSWORD: &str = "sesame";

/// Each server has got its certificate while DNS pointed to it.
pub fn with_certbot() -> Option<Net> {
    Net::new(&PROGRAMS)?;
    let net = site::with_bind(PAIR, "")?;
    start_pebble_for(&net, &SERVERS);

    for (name, address) in [("par1", PAR1), ("fra1", FRA1)] {
        let server = net.at(name);
        point_dns_to(&net, address);
        Web::Nginx.start(server);
        server.run(
            "sed -i 's|200 OK|200 <html>OK</html>|' /etc/nginx/80.site; mount --bind /dev/null /usr/bin/curl",
        );
        Web::Nginx.get_certificate(server);
    }
    Some(finished(net))
}

/// The servers have only BusyBox, dropbear, scp and nginx.
pub fn with_busybox() -> Option<Net> {
    Net::new(&["busybox", "dropbear"])?;
    let mut net = site::with_bind("192.0.2.5 spare", "")?;
    point_dns_to(&net, FRA1);

    for (name, address) in [("fra1", FRA1), ("par1", PAR1)] {
        net.add_small(name, address, &["dropbear", "dropbearkey", "scp", "nginx"]);
        let server = net.at(name);
        server.write("/etc/ssl/certs/ca-certificates.crt", &net.at("desk").run("cat ~/ca.pem"));
        server.write("~/.ssh/authorized_keys", &net.at("desk").run("cat ~/.ssh/id_ed25519.pub"));
        server.run("sed -i 's|^root:.*|root:x:0:0:root:/root:/bin/sh|' /etc/passwd; mkdir -p /etc/dropbear");
        server.run("dropbear -R && crond");
        start_nginx(&net, server, &["www.example.com", "example.com"], "return 200 <html>OK</html>;");
        wait_for("dropbear", || net.at("desk").try_run(&format!("ssh {address} true")).then_some(()));
    }
    Some(finished(net))
}

/// Both have Debian's WordPress in `/var/www`, with one database.
pub fn with_wordpress() -> Option<Net> {
    wordpress::is_available()?;
    let net = site::with_bind(PAIR, "")?;
    point_dns_to(&net, FRA1);
    wordpress::start_database(net.at("dns"));

    let php = "root /var/www; try_files $uri /index.php?$args;
               location ~ \\.php$ { include fastcgi.conf; fastcgi_pass unix:/run/php/php-fpm.sock; }
               location = / { rewrite ^ /index.php; }";
    for server in SERVERS.map(|name| net.at(name)) {
        server.run("mkdir -p /var/www; mount -t tmpfs -o mode=755 disk /var/www; cp -rL /usr/share/wordpress/. /var/www");
        server.write("/var/www/wp-config.php", wordpress::SETTINGS);
        server.write("/var/www/migrate.php", &wordpress::MIGRATE.replace("SQL", "SELECT 1"));
        server.run("chmod -R a+rX /var/www; php /var/www/migrate.php");
        start_wordpress(server);
        server.run("nginx -s stop");
        wait_for("nginx to end", || (!server.try_run("pidof nginx")).then_some(()));
        start_nginx(&net, server, &["www.example.com", "example.com"], php);
    }
    Some(finished(net))
}

/// nginx runs as nobody here.
pub fn start_wordpress(server: &Machine) {
    start_php(server);
    server.run("chmod 666 /run/php/php-fpm.sock");
}

/// The machine `dns` also plays the witnesses, the resolver and the providers.
pub fn finished(net: Net) -> Net {
    let (desk, dns) = (net.at("desk"), net.at("dns"));
    dns.run("ip address add 1.1.1.1 dev eth0; ip address add 9.9.9.9 dev eth0");
    dns.run(
        "for at in 1.1.1.1 9.9.9.9; do socat TCP-LISTEN:53,bind=$at,fork /dev/null >/dev/null 2>&1 & done",
    );
    for server in SERVERS.map(|name| net.at(name)) {
        server.run("echo nameserver 192.0.2.53 >/etc/resolv.conf");
        server.run("echo 192.0.2.53 api.cloudflare.com ada.ns.cloudflare.com ntfy.sh >>/etc/hosts");
    }
    net.at("par1").run("hostname vps-17; echo 127.0.1.1 vps-17 >>/etc/hosts");

    // A download has no execute bit.
    desk.show(&bare::program().expect("BIND's setup has found it"), "/srv/program");
    desk.run(
        "cat /srv/program >~/picored-x86_64; umount /srv/picored; mount --bind /dev/null /usr/bin/python3",
    );
    net
}

/// The API's imitation becomes the source of BIND's records.
pub fn move_to_cloudflare(net: &Net) {
    let dns = net.at("dns");
    update(net, "add example.com 60 NS ada.ns.cloudflare.com");
    let record = |name| json!({ "name": name, "type": "A", "content": FRA1, "ttl": 60 });
    dns.write(
        "/srv/api/seed.json",
        &json!({ "cloudflare": [record("example.com"), record("www.example.com")] }).to_string(),
    );
    dns.write("/srv/api/plan.json", "{}");

    dns.show(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests"), "/srv/tests");
    dns.run(
        "cd /srv; sed s/example.test/example.com/ tests/handlers/api/clouds.py >clouds.py
         python3 clouds.py 8081 api >>log 2>&1 & python3 tests/servers/one_file/services.py >>log 2>&1 &",
    );
    let ways = "location /client { proxy_pass http://127.0.0.1:8081; } location / { proxy_pass http://127.0.0.1:8082; }";
    start_nginx(net, dns, &["api.cloudflare.com", "ntfy.sh"], ways);
    wait_for("the services", || dns.try_run("curl 127.0.0.1:8081 -I && curl 127.0.0.1:8082").then_some(()));
}

/// Only `admin` may log in, and sudo wants his password.
pub fn lock_root_out(server: &Machine) {
    server.run(&format!(
        "set -e; mkdir -p /home; useradd -m -N admin; echo admin:{PASSWORD} | chpasswd; mv ~/.ssh /home/admin
         chown -R admin /home/admin; echo 'admin ALL=(ALL) ALL' >>/etc/sudoers"
    ));
}

fn start_nginx(net: &Net, machine: &Machine, names: &[&str], rules: &str) {
    let pem = net.at("desk").run(&format!(
        "cd; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -keyout - -subj /CN=site \
         -CA ca.pem -CAkey ca.key -addext subjectAltName=DNS:{} -addext basicConstraints=CA:FALSE",
        names.join(",DNS:")
    ));
    machine.write("/etc/nginx/site.pem", &pem);

    let site = format!("listen 443 ssl; server_name {}; {rules}", names.join(" "));
    let http = format!("ssl_certificate site.pem; ssl_certificate_key site.pem; server {{ {site} }}");
    machine.write("/etc/nginx/nginx.conf", &format!("events {{ }} error_log /dev/null; http {{ {http} }}"));
    machine.run("mkdir -p /var/log/nginx /var/lib/nginx; nginx");
}

fn point_dns_to(net: &Net, address: &str) {
    update(net, "delete www.example.com\ndelete example.com A");
    update(net, &format!("add www.example.com 60 A {address}\nadd example.com 60 A {address}"));
}

fn update(net: &Net, lines: &str) {
    net.at("dns").run(&format!("echo 'server 192.0.2.53\n{lines}\nsend' | nsupdate -k /etc/bind.key"));
}
