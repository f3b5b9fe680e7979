//! Servers with an application and its database. Only fra1 has data before picored is installed.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use serde_json::json;

use super::{from_manual, wait_for_dns};
use crate::first_cluster::start_php;
use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::{bare, site, wordpress};

pub const FRA1: &str = "203.0.113.10";
pub const PAR1: &str = "198.51.100.7";
pub const SAVES: &str = "/var/lib/picored-copy/apps/web/saved";
pub const AS_SITE_USER: &str = "setpriv --reuid www-data --regid www-data --clear-groups";
const MARIADB: &str = "--no-defaults --user=root --datadir=/srv/db --innodb-log-file-size=8M";
const MYSQL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/tools/mysql");
const MYSQLD: &str = "--no-defaults --user=root --datadir=/srv/db --mysqlx=off --performance-schema=off --innodb-use-native-aio=off";
/// A comment and an upload, as WordPress itself stores them.
pub const BOOK_PHP: &str = "<?php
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
    /// The guest book, with its rows in this database.
    MariaDb,
    MySql,
    PostgreSql,
}

pub type Entries = BTreeSet<String>;

pub struct Stage {
    pub net: Net,
    pub app: App,
}

impl Drop for Stage {
    fn drop(&mut self) {
        for name in ["fra1", "par1"].into_iter().filter(|_| std::thread::panicking()) {
            println!("On {name}:\n{}", self.at(name).code("tail -n 40 /var/log/picored.log; picored why").1);
        }
    }
}

pub struct Pause<'a>(&'a Machine);

impl Drop for Pause<'_> {
    fn drop(&mut self) {
        self.0.code("pkill -xf 'sleep 600'");
    }
}

/// Writes entries into the guest book, and reads them.
pub struct Visitor<'a> {
    pub desk: &'a Machine,
}

impl<'a> Visitor<'a> {
    pub fn new(desk: &'a Machine) -> Self {
        Self { desk }
    }

    /// Returns the entry if the site has acknowledged it.
    pub fn post(&self, address: &str, options: &str) -> Option<String> {
        static LAST_ENTRY: AtomicU32 = AtomicU32::new(0);
        let name = format!("entry-{:05}", LAST_ENTRY.fetch_add(1, Ordering::Relaxed));
        self.ask(address, options, &name).contains(&name).then_some(name)
    }

    pub fn write(&self, address: &str, count: usize) -> Entries {
        (0..count).map(|_| wait_for("a write", || self.post(address, "-d a"))).collect()
    }

    pub fn read(&self, address: &str) -> Entries {
        self.ask(address, "", "").split_whitespace().map(String::from).collect()
    }

    fn ask(&self, address: &str, options: &str, name: &str) -> String {
        let url = format!("https://www.example.com/book.php?name={name}");
        self.desk.code(&format!("curl -skm 60 --connect-to ::{address}: {options} '{url}'")).1
    }
}

/// Copies on a former primary, which may not have heard of the promotion yet.
pub fn copy_as_standby(server: &Machine) {
    wait_for("a copy", || {
        let (code, said) = server.code("picored copy");
        print!("{said}");
        (code == 0 && !said.contains("is the primary")).then_some(())
    });
}

/// The manual's WordPress has another folder and database name than the one here.
fn assert_install_is_as_shown(screens: &str) {
    let shown = from_manual("refuses writes").replace("/var/www/site", "/srv/www").replace("wordpress", "wp");
    for line in shown.lines() {
        assert!(screens.contains(line), "standby.md has: {line}");
    }
}

impl App {
    pub fn copy(self) -> &'static str {
        match self {
            Self::Sqlite => "/srv/data,sqlite:/srv/data/site.db",
            Self::WordPress => "/srv/www/wp-content,mariadb:wp",
            Self::MariaDb => "/srv/data,mariadb:site",
            Self::MySql => "/srv/data,mysql:site",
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
            Self::MariaDb => {
                "mariadb -N --skip-binary-as-hex --default-character-set=utf8mb4 --comments site </tmp/sql"
                    .into()
            }
            Self::MySql => {
                "mysql -N --skip-binary-as-hex --default-character-set=utf8mb4 --comments site </tmp/sql"
                    .into()
            }
            Self::PostgreSql => format!("{AS_SITE_USER} env -i psql -XqAt -v ON_ERROR_STOP=1 site </tmp/sql"),
        })
    }

    /// The same as the database server's administrator.
    pub fn sql_as_admin(self, server: &Machine, statements: &str) -> String {
        if self != Self::PostgreSql {
            return self.sql(server, statements);
        }
        server.write("/tmp/sql", statements);
        server.run("cd /; su postgres -c 'psql -XqAt -v ON_ERROR_STOP=1 site' </tmp/sql")
    }

    /// The argument of `book.py` and `reader.py`.
    pub fn driver(self) -> &'static str {
        match self {
            Self::Sqlite => "sqlite",
            Self::WordPress | Self::MariaDb | Self::MySql => "mariadb",
            Self::PostgreSql => "postgresql",
        }
    }
}

impl Stage {
    /// `servers` has the form of /etc/hosts.
    pub fn new(app: App, servers: &str) -> Option<Self> {
        Self::with_program(app, servers, &bare::program()?)
    }

    pub fn with_program(app: App, servers: &str, program: &Path) -> Option<Self> {
        Net::new(&["sqlite3", "rsync", "curl", "mariadbd", "pg_createcluster"])?;
        wordpress::is_available()?;
        if app == App::MySql {
            Net::new(&[&format!("{MYSQL}/bin/mysqld")])?;
        }
        let stage = Self { net: site::with_bind(servers, "")?, app };

        let named = Vec::from_iter(servers.lines().filter_map(|line| line.split_once(' ')));
        let nodes = Vec::from_iter(named.iter().map(|(address, name)| format!("{name}={address}")));
        let options = format!("www.example.com --primary fra1 --copy {} --mail you@example.com", app.copy());
        site::init(stage.at("desk"), &options, &nodes.join(","));
        site::edit(stage.at("desk"), |file| file["handlers"]["mail"]["group"] = json!("1s"));

        for (_, name) in &named {
            let server = stage.at(name);
            server.run("mkdir -p /srv; mount -t tmpfs -o mode=755,size=4g disk /srv; umount /usr/bin/curl");
            server.run("mount -t tmpfs -o mode=755,size=4g disk /var/lib; mkdir /var/lib/nginx");
            server.show(program, "/root/picored");
            stage.set_up_site(name);
        }
        stage.at("dns").run(&format!(
            "printf 'server 192.0.2.53\\nupdate delete www.example.com\\nupdate add www.example.com 60 A {FRA1}\\nsend\\n' | nsupdate -k /etc/bind.key"
        ));
        stage.fill(stage.at("fra1"));

        let screens: String = named.iter().map(|(_, name)| stage.install_with_line(name)).collect();
        if app == App::WordPress {
            assert_install_is_as_shown(&screens);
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
        server.write("/connection.py", include_str!("connection.py"));
        server.run("chmod 644 /book.py /connection.py");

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
            App::MariaDb | App::MySql => {
                if self.app == App::MariaDb {
                    server.run(&format!(
                        "mkdir -p /run/mysqld; mariadb-install-db {MARIADB} --force --skip-test-db"
                    ));
                } else {
                    server.show(MYSQL.as_ref(), "/srv/mysql");
                    server.run(&format!(
                        "mount --bind /dev/null /usr/bin/mariadb; rm -r /etc/mysql; ln -s /srv/mysql/bin/mysql* /usr/local/bin
                         mysqld {MYSQLD} --initialize-insecure"
                    ));
                }
                self.start_database(server);
                server.run("mysql -e \"CREATE DATABASE site; CREATE USER site@'127.0.0.1' IDENTIFIED BY 'secret'; GRANT ALL ON site.* TO site@'127.0.0.1'\"");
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
            App::MariaDb | App::MySql => "CREATE TABLE entries (text text, id INT AUTO_INCREMENT PRIMARY KEY);",
            App::PostgreSql => "CREATE TABLE entries (text text, id serial PRIMARY KEY); CREATE SCHEMA shop; CREATE EXTENSION pg_trgm SCHEMA shop;",
        });
    }

    pub fn start_database(&self, server: &Machine) {
        match self.app {
            App::Sqlite => {}
            App::WordPress | App::MariaDb | App::MySql => {
                let command = if self.app == App::MySql {
                    format!("mysqld {MYSQLD}")
                } else {
                    format!("mariadbd {MARIADB}")
                };
                server.run(&format!("setsid {command} --skip-name-resolve >/var/log/mariadb 2>&1 &"));
                wait_for("the database", || server.try_run("mysql -e 'SELECT 1'").then_some(()));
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
        let kind = self.app.driver();
        server.run(&format!(
            "setsid {AS_SITE_USER} env -i PATH=/usr/bin python3 /book.py {kind} >/dev/null 2>&1 &"
        ));
        wait_for("the application", || server.try_run("ss -Hltn | grep -q :3000").then_some(()));
    }

    pub fn restart_application(&self, name: &str) {
        self.at(name).run("pkill -x python3; while pgrep -x python3; do sleep 0.1; done");
        self.start_application(self.at(name));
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

    /// At a terminal, `install` adds the line itself. Returns the output.
    pub fn install_with_line(&self, name: &str) -> String {
        let (code, without_line) = self.install(name);
        assert_eq!(code, 0);
        self.serve(self.at(name), wordpress::LINE);
        let (code, with_line) = self.install(name);
        assert_eq!(code, 0);
        without_line + &with_line
    }

    pub fn prefer(&self, name: &str) {
        site::edit(self.at("desk"), |file| file["apps"]["web"]["prefer"] = json!([name]));
    }

    pub fn copy(&self, name: &str) -> String {
        self.at(name).run("picored copy")
    }

    /// Holds the standby's copies up, until the result is dropped.
    pub fn pause_copies(&self, name: &str) -> Pause<'_> {
        let server = self.at(name);
        server.run("rm -f /tmp/paused; setsid flock /var/lib/picored-copy/apps/web sh -c 'touch /tmp/paused; exec sleep 600' >/dev/null 2>&1 &");
        wait_for("the lock", || server.try_run("test -e /tmp/paused").then_some(()));
        Pause(server)
    }

    pub fn copy_as_standby(&self, name: &str) {
        copy_as_standby(self.at(name));
    }

    pub fn wait_until_well(&self, name: &str) {
        let mut status = String::new();
        let is_well = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            wait_up_to(Duration::from_mins(2), "PICORED OK", || {
                status = self.at(name).code("picored status").1;
                status.starts_with("PICORED OK").then_some(())
            })
        }));
        assert!(is_well.is_ok(), "{status}");
    }

    /// All that fra1 and par1 have mailed.
    pub fn mails(&self) -> String {
        ["fra1", "par1"].map(|name| self.at(name).code("cat /var/mail/root").1.replace("=\n", "")).concat()
    }

    pub fn wait_for_mail(&self, words: &str) {
        wait_up_to(Duration::from_secs(150), words, || self.mails().contains(words).then_some(()));
    }

    // Visitors.

    pub fn visitor(&self) -> Visitor<'_> {
        Visitor::new(self.at("desk"))
    }

    pub fn post(&self, address: &str, options: &str) -> Option<String> {
        self.visitor().post(address, options)
    }

    pub fn write(&self, address: &str, count: usize) -> Entries {
        self.visitor().write(address, count)
    }

    /// Those that have both their row and their file.
    pub fn stored(&self, name: &str) -> Entries {
        let words = |text: String| Entries::from_iter(text.split_whitespace().map(String::from));
        let rows = words(self.app.sql(self.at(name), "SELECT text FROM entries;"));
        &rows & &words(self.at(name).run(&format!("ls {}", self.app.uploads())))
    }

    /// Whether a save with lost writes has both the row and the file.
    pub fn has_saved(&self, name: &str, entry: &str) -> bool {
        let search = format!(
            "for file in $(find $(dirname {SAVES}/*/LOST-WRITES.txt) -type f); do gzip -cdf $file | grep -ac {entry}; done"
        );
        self.at(name)
            .code(&search)
            .1
            .lines()
            .filter(|count| count.parse().is_ok_and(|count: u32| count > 0))
            .count()
            == 2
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
