//! Servers with an application and its database. Only fra1 has data before picored is installed.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use serde_json::json;

use super::wait_for_dns;
use crate::first_cluster::start_php;
use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::{bare, site, wordpress};

pub const FRA1: &str = "203.0.113.10";
pub const PAR1: &str = "198.51.100.7";
const AS_SITE_USER: &str = "setpriv --reuid www-data --regid www-data --clear-groups";
const MARIADB: &str = "--no-defaults --user=root --datadir=/srv/db --innodb-log-file-size=8M";
/// A comment and an upload, as WordPress itself stores them.
const BOOK_PHP: &str = "<?php
require __DIR__ . '/wp-load.php';
if ($_SERVER['REQUEST_METHOD'] == 'POST' && isset($_GET['name'])) {
    file_put_contents(WP_CONTENT_DIR . '/uploads/' . $_GET['name'], $_GET['name']);
    wp_insert_comment(['comment_post_ID' => 1, 'comment_content' => $_GET['name']]);
}
echo implode(' ', $wpdb->get_col(\"SELECT comment_content FROM wp_comments WHERE comment_content LIKE 'entry-%'\"));
";

#[derive(Clone, Copy, PartialEq)]
pub enum App {
    Sqlite,
    WordPress,
    PostgreSql,
}

pub type Entries = BTreeSet<String>;

pub struct Stage {
    pub net: Net,
    pub app: App,
    last_entry: AtomicU32,
}

impl App {
    pub fn copy(self) -> &'static str {
        match self {
            Self::Sqlite => "/srv/data,sqlite:/srv/data/site.db",
            Self::WordPress => "/srv/www/wp-content,mariadb:wp",
            Self::PostgreSql => "/srv/data,postgresql:site",
        }
    }

    pub fn uploads(self) -> &'static str {
        if self == Self::WordPress { "/srv/www/wp-content/uploads" } else { "/srv/data/uploads" }
    }

    /// Runs statements on the site's database.
    pub fn sql(self, server: &Machine, statements: &str) -> String {
        server.write("/tmp/sql", statements);
        server.run(&match self {
            Self::Sqlite => "sqlite3 -bail -cmd '.timeout 30000' /srv/data/site.db </tmp/sql".into(),
            Self::WordPress => "mariadb -N wp </tmp/sql".into(),
            Self::PostgreSql => format!("{AS_SITE_USER} env -i psql -XqAt -v ON_ERROR_STOP=1 site </tmp/sql"),
        })
    }
}

impl Stage {
    /// `servers` has the form of /etc/hosts.
    pub fn new(app: App, servers: &str) -> Option<Self> {
        Net::new(&["sqlite3", "rsync", "curl", "mariadbd", "pg_createcluster"])?;
        wordpress::is_available()?;
        let stage = Self { net: site::with_bind(servers, "")?, app, last_entry: AtomicU32::new(0) };

        let named = Vec::from_iter(servers.lines().filter_map(|line| line.split_once(' ')));
        let nodes = Vec::from_iter(named.iter().map(|(address, name)| format!("{name}={address}")));
        let options = format!("www.example.com --primary fra1 --copy {} --mail you@example.com", app.copy());
        site::init(stage.at("desk"), &options, &nodes.join(","));
        site::edit(stage.at("desk"), |file| file["handlers"]["mail"]["group"] = json!("1s"));

        for (_, name) in &named {
            let server = stage.at(name);
            server.run("mkdir -p /srv; mount -t tmpfs -o mode=755,size=4g disk /srv; umount /usr/bin/curl");
            server.run("mount -t tmpfs -o mode=755,size=4g disk /var/lib; mkdir /var/lib/nginx");
            server.show(&bare::program()?, "/root/picored");
            stage.set_up_site(name);
        }
        stage.at("dns").run(&format!(
            "printf 'server 192.0.2.53\\nupdate delete www.example.com\\nupdate add www.example.com 60 A {FRA1}\\nsend\\n' | nsupdate -k /etc/bind.key"
        ));
        stage.fill(stage.at("fra1"));

        for (_, name) in &named {
            stage.install_with_line(name);
        }
        stage.wait_until_well("fra1");
        Some(stage)
    }

    pub fn pair(app: App) -> Option<Self> {
        Self::new(app, &format!("{FRA1} fra1\n{PAR1} par1"))
    }

    pub fn at(&self, name: &str) -> &Machine {
        self.net.at(name)
    }

    // The application.

    /// Its database is empty.
    fn set_up_site(&self, name: &str) {
        let server = self.at(name);
        server.run("mkdir -p /srv/data/uploads; chown -R www-data: /srv/data");
        server.write("/book.py", include_str!("book.py"));
        server.run("chmod 644 /book.py");

        match self.app {
            App::Sqlite => {}
            App::WordPress => {
                server.run("mkdir -p /srv/www/wp-content /run/mysqld; tar hcC /usr/share/wordpress --exclude ./wp-content . | tar xC /srv/www");
                server
                    .write("/srv/www/wp-config.php", &wordpress::SETTINGS.replace("192.0.2.53", "127.0.0.1"));
                server.write("/srv/www/book.php", BOOK_PHP);
                server.run(&format!("chmod -R a+rX /srv/www; mariadb-install-db {MARIADB} --force"));
                self.start_database(server);
                server.run("mariadb -e \"CREATE DATABASE wp; GRANT ALL ON wp.* TO wp@'127.0.0.1' IDENTIFIED BY 'secret'\"");
            }
            App::PostgreSql => {
                server.run("rm -rf /etc/postgresql/*; pg_createcluster -d /srv/db $(ls /usr/lib/postgresql | tail -n 1) main -- --no-sync");
                self.start_database(server);
                server.run("cd /; su postgres -c 'createuser www-data; createdb -O www-data site'");
            }
        }
        self.serve(server, "");
        self.start_application(server);
    }

    pub fn fill(&self, server: &Machine) {
        if self.app == App::WordPress {
            server.write("/srv/www/migrate.php", &wordpress::MIGRATE.replace("SQL", "SELECT 1"));
            server.run(
                "cd /srv/www; cp -rL /usr/share/wordpress/wp-content/. wp-content; mkdir -p wp-content/uploads
                 php migrate.php; chown -R www-data: wp-content",
            );
        }
        self.app.sql(server, match self.app {
            App::Sqlite => "PRAGMA journal_mode = WAL; CREATE TABLE entries (text);",
            App::WordPress => {
                "CREATE TABLE counts (n INT PRIMARY KEY); INSERT INTO counts VALUES (0);
                 CREATE TABLE `order` (n INT, CONSTRAINT counted FOREIGN KEY (n) REFERENCES counts (n));
                 CREATE VIEW entries AS SELECT comment_content AS text FROM wp_comments WHERE comment_content LIKE 'entry-%';
                 CREATE TRIGGER tally AFTER INSERT ON wp_comments FOR EACH ROW INSERT INTO `order` VALUES (0);"
            }
            App::PostgreSql => "CREATE TABLE entries (text text, id serial PRIMARY KEY); CREATE SCHEMA shop; CREATE EXTENSION pg_trgm SCHEMA shop;",
        });
    }

    fn start_database(&self, server: &Machine) {
        match self.app {
            App::Sqlite => {}
            App::WordPress => {
                server
                    .run(&format!("setsid mariadbd {MARIADB} --skip-name-resolve >/var/log/mariadb 2>&1 &"));
                wait_for("MariaDB", || server.try_run("mariadb -e 'SELECT 1'").then_some(()));
            }
            App::PostgreSql => {
                _ = server.run("mount -t tmpfs shm /dev/shm; pg_ctlcluster $(ls /etc/postgresql) main start")
            }
        }
    }

    fn start_application(&self, server: &Machine) {
        if self.app == App::WordPress {
            start_php(server);
            server.run("chmod 666 /run/php/php-fpm.sock");
            return;
        }
        let kind = if self.app == App::Sqlite { "sqlite" } else { "postgresql" };
        server.run(&format!(
            "setsid {AS_SITE_USER} env -i PATH=/usr/bin python3 /book.py {kind} >/dev/null 2>&1 &"
        ));
        wait_for("the application", || server.try_run("ss -Hltn | grep -q :3000").then_some(()));
    }

    fn serve(&self, server: &Machine, line: &str) {
        let site = match self.app {
            App::WordPress => {
                "root /srv/www; location / { rewrite ^ /index.php; }
                 location ~ \\.php$ { include fastcgi.conf; fastcgi_pass unix:/run/php/php-fpm.sock; }"
            }
            _ => "location / { proxy_pass http://127.0.0.1:3000; }",
        };
        let text = format!(
            "events {{ }} pid /run/nginx.pid; error_log /var/log/nginx/error.log;
             http {{ access_log off; client_body_temp_path /tmp/nginx; ssl_certificate site.pem; ssl_certificate_key site.key;
                     server {{ {line} listen 443 ssl; server_name www.example.com; {site} }} }}"
        );
        server.write("/etc/nginx/nginx.conf", &text);
        server.reload("nginx");
    }

    // The operator.

    /// Installs the file on the desk. Returns the exit code and the output.
    pub fn install(&self, name: &str) -> (i32, String) {
        for file in ["~/picored.json", "~/dns.env"] {
            self.at(name).write(file, &self.at("desk").run(&format!("cat {file}")));
        }
        let (code, said) = self.at(name).code("cd; ./picored install --yes picored.json");
        println!("{name}$ picored install (exit {code})\n{said}");
        (code, said)
    }

    /// At a terminal, `install` adds the line itself.
    pub fn install_with_line(&self, name: &str) {
        assert_eq!(self.install(name).0, 0);
        self.serve(self.at(name), wordpress::LINE);
        assert_eq!(self.install(name).0, 0);
    }

    pub fn prefer(&self, name: &str) {
        site::edit(self.at("desk"), |file| file["apps"]["web"]["prefer"] = json!([name]));
    }

    pub fn copy(&self, name: &str) -> String {
        self.at(name).run("picored copy")
    }

    /// For a former primary, which may not have heard of the promotion yet.
    pub fn copy_as_standby(&self, name: &str) {
        wait_for("a copy", || (!self.copy(name).contains("is the primary")).then_some(()));
    }

    pub fn wait_until_well(&self, name: &str) {
        let mut status = String::new();
        let is_well = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            wait_up_to(Duration::from_secs(120), "PICORED OK", || {
                status = self.at(name).code("picored status").1;
                status.starts_with("PICORED OK").then_some(())
            })
        }));
        assert!(is_well.is_ok(), "{status}");
    }

    pub fn wait_for_mail(&self, words: &str) {
        let has_it =
            |name: &&str| self.at(name).code("cat /var/mail/root").1.replace("=\n", "").contains(words);
        wait_up_to(Duration::from_secs(150), words, || ["fra1", "par1"].iter().any(has_it).then_some(()));
    }

    // Visitors.

    /// Returns the entry if the site has acknowledged it.
    pub fn post(&self, address: &str, options: &str) -> Option<String> {
        let name = format!("entry-{:04}", self.last_entry.fetch_add(1, Ordering::Relaxed));
        let url = format!("https://www.example.com/book.php?name={name}");
        let said =
            self.at("desk").code(&format!("curl -skm 60 --connect-to ::{address}: {options} '{url}'")).1;
        said.contains(&name).then_some(name)
    }

    pub fn write(&self, address: &str, count: usize) -> Entries {
        (0..count).map(|_| wait_for("a write", || self.post(address, "-d a"))).collect()
    }

    /// Those that have both their row and their file.
    pub fn stored(&self, name: &str) -> Entries {
        let words = |text: String| Entries::from_iter(text.split_whitespace().map(String::from));
        let rows = words(self.app.sql(self.at(name), "SELECT text FROM entries;"));
        &rows & &words(self.at(name).run(&format!("ls {}", self.app.uploads())))
    }

    /// Whether a save has both the row and the file.
    pub fn has_saved(&self, name: &str, entry: &str) -> bool {
        let found =
            self.at(name).code(&format!("grep -rl {entry} /var/lib/picored-copy/apps/web/saved/2*")).1;
        found.lines().count() == 2
    }

    // Faults.

    pub fn power_off(&self, name: &str) {
        self.at(name).run(
            "ip link set eth0 down; pkill -9 -x 'cron|picored|nginx|python3|psql|postgres|mariadbd|php-fpm.*'
             while pgrep -x 'picored|nginx|python3|postgres|mariadbd|php-fpm.*'; do sleep 0.1; done",
        );
    }

    pub fn boot(&self, name: &str) {
        let server = self.at(name);
        server.run(
            "id=$(mktemp); cat /proc/sys/kernel/random/uuid >$id; mount --bind $id /proc/sys/kernel/random/boot_id
             rm -rf /run/crond.* /run/picored* /run/php /srv/db/postmaster.pid /run/postgresql/.s*",
        );
        self.start_database(server);
        self.start_application(server);
        server.run("ip link set eth0 up; ip route replace default dev eth0; nginx; cron");
    }

    /// The server must be off. It then has the application, without data and without picored.
    pub fn reinstall(&self, name: &str) {
        let server = self.at(name);
        server.run(
            "picored uninstall --purge; rm -rf /srv/* /var/lib/picored* /etc/picored* /run/picored* /run/php /run/postgresql/.s*
             rm /etc/ssh/ssh_host_*; ssh-keygen -q -A; sed -i 's|include /etc/picored[^;]*;||' /etc/nginx/nginx.conf
             ip link set eth0 up; ip route replace default dev eth0; nginx; cron",
        );
        self.set_up_site(name);
    }

    pub fn fail_over_to(&self, address: &str) {
        wait_for_dns(self.at("desk"), address);
    }
}
