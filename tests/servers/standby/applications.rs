//! Real applications go through a failover, a promotion during an upload, a migration and the way back, and lose no write.

use std::time::Duration;

use serde_json::json;

use super::promotions::while_visitors_write;
use super::stage::{AS_SITE_USER, App, BOOK_PHP, Entries, FRA1, PAR1, Stage, Visitor, copy_as_standby};
use super::uploads::{ENTRY, Http, promote_during_upload};
use super::{from_manual, wait_for_dns};
use crate::docker::stage::{self as docker, PAGE, Proxy, compose};
use crate::docker::{make_standby, moved_in};
use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::one_file::terminal::converse;
use crate::recipes::code_blocks;
use crate::{site, wordpress};

/// The test's application has the port of the page's other examples, and its programs come from the host.
const ADJUSTMENTS: &str =
    r#"{ "services": { "app": { "volumes": ["/usr:/usr:ro"] }, "db": { "volumes": ["/usr:/usr:ro"] } } }"#;
const ROUTER: &str = "<?php
$_SERVER['HTTPS'] = 'on';
require isset($_GET['name']) ? 'book.php' : 'index.php';
";

/// What differs between the applications. Each function takes the name of a server.
struct Journey<'a> {
    net: &'a Net,
    /// The entries that have both their row and their file.
    stored: &'a dyn Fn(&str) -> Entries,
    stop: &'a dyn Fn(&str),
    start: &'a dyn Fn(&str),
    /// Brings a new version to a server. On the primary, that migrates the database.
    release: &'a dyn Fn(&str),
}

impl Journey<'_> {
    fn make(&self) {
        let [desk, fra1, par1] = ["desk", "fra1", "par1"].map(|name| self.net.at(name));
        let visitor = Visitor::new(desk);
        let mut entries = visitor.write(FRA1, 3);
        par1.run("picored copy");

        (self.stop)("fra1");
        wait_for_dns(desk, PAR1);
        assert!(entries.is_subset(&visitor.read(PAR1)) && visitor.post(PAR1, "-d a").is_none());
        (self.start)("fra1");
        wait_for_dns(desk, FRA1);
        entries.extend(visitor.write(FRA1, 1));

        promote_during_upload(self.net, Http::One);
        entries.insert(ENTRY.into());
        wait_for_dns(desk, PAR1);
        entries.extend(visitor.write(PAR1, 1));
        copy_as_standby(fra1);

        // The standby's application goes on running until it has the new schema.
        (self.release)("par1");
        entries.extend(visitor.write(PAR1, 1));
        fra1.run("picored copy");
        let own_page =
            "curl -sk -A picored --connect-to ::127.0.0.1: 'https://www.example.com/book.php?name='";
        assert!(fra1.run(own_page).contains(ENTRY));
        (self.release)("fra1");

        entries.extend(while_visitors_write(&visitor, || drop(fra1.run("picored promote web"))));
        wait_for_dns(desk, FRA1);
        entries.extend(visitor.write(FRA1, 1));
        copy_as_standby(par1);
        for name in ["fra1", "par1"] {
            assert_eq!(&entries - &(self.stored)(name), Entries::new(), "on {name}");
        }
        wait_up_to(Duration::from_mins(2), "PICORED OK", || par1.try_run("picored status").then_some(()));
    }
}

#[test]
fn django_with_postgresql_on_the_host() {
    let Some(stage) = Net::new(&["gunicorn", "django-admin"]).and_then(|_| Stage::pair(App::PostgreSql))
    else {
        return;
    };
    let django = |name: &str, command: &str| {
        stage.at(name).run(&format!("cd /; {AS_SITE_USER} env -i /usr/bin/python3 -B /shop.py {command}"))
    };
    let start = |name: &str| {
        let server = stage.at(name);
        server.run("pkill -x python3; while pgrep -x python3; do sleep 0.1; done");
        server.run(&format!("cd /; setsid {AS_SITE_USER} env -i /usr/bin/python3 -B -m gunicorn -w 2 -b 127.0.0.1:3000 shop >/var/log/shop 2>&1 &"));
        wait_for("Django", || server.try_run("curl -sf 127.0.0.1:3000").then_some(()));
    };

    let pause = stage.pause_copies("par1");
    for name in ["fra1", "par1"] {
        let server = stage.at(name);
        server.write("/shop.py", include_str!("shop.py"));
        server.run("chmod 644 /shop.py; install -d -o www-data /srv/data/guests");
        App::PostgreSql.sql(server, "DROP TABLE entries; CREATE EXTENSION hstore;");
        django(name, "makemigrations guests");
        django(name, "migrate");
        start(name);
    }
    drop(pause);
    wait_for_dns(stage.at("desk"), FRA1);

    let release = |name: &str| {
        stage.at(name).run("touch /srv/version-2");
        django(name, "makemigrations guests");
        let is_migrated = django(name, "migrate").contains("Applying guests.0002");
        assert_eq!(is_migrated, name == "par1");
        start(name);
    };
    let (stop, boot) = (
        |name: &str| stage.power_off(name),
        |name: &str| {
            stage.boot(name);
            start(name);
        },
    );
    Journey {
        net: &stage.net,
        stored: &|name| stage.stored(name),
        stop: &stop,
        start: &boot,
        release: &release,
    }
    .make();
}

#[test]
fn wordpress_with_mariadb_under_compose() {
    let Some(stage) = wordpress_in_containers() else { return };
    let content = "/var/lib/docker/volumes/site_wordpress/_data/wp-content";
    let copied = proposed_data(stage.at("fra1"));
    assert!(
        copied == [content.trim_end_matches("/wp-content"), "mariadb:wp@site-db-1"]
            && copied.iter().all(|entry| PAGE.contains(entry)),
        "{copied:?}"
    );
    site::edit(stage.at("desk"), |file| file["apps"]["web"]["copy"] = json!(copied));
    make_standby(&stage);

    let stored = |name: &str| {
        let words = |text: String| Entries::from_iter(text.split_whitespace().map(String::from));
        let rows = words(sql(stage.at(name), "SELECT comment_content FROM wp_comments"));
        &rows & &words(stage.at(name).run(&format!("ls {content}/uploads")))
    };
    let release = |name: &str| {
        let has_column = !sql(stage.at(name), "SHOW COLUMNS FROM wp_comments LIKE \"rating\"").is_empty();
        assert_eq!(has_column, name == "fra1");
        sql(stage.at(name), "ALTER TABLE wp_comments ADD IF NOT EXISTS rating INT");
        compose(stage.at(name), "up -d --force-recreate app");
        wait_for_page(stage.at(name));
    };
    let (stop, start) =
        (|name: &str| compose(stage.at(name), "down -t 5"), |name: &str| compose(stage.at(name), "up -d"));
    Journey { net: &stage.net, stored: &stored, stop: &stop, start: &start, release: &release }.make();
    assert_eq!(stage.at("fra1").run(&format!("stat -c %u {content}/uploads/{ENTRY}")), "33\n");
}

#[test]
fn databases_in_containers_are_copied_with_their_own_logins_and_an_empty_volume_is_no_primary() {
    let Some(stage) = wordpress_in_containers() else { return };
    let [fra1, par1] = ["fra1", "par1"].map(|name| stage.at(name));
    let psql = |server: &Machine, statements: &str| {
        server.code(&format!("docker exec shop psql -U shop -Atc '{statements}'")).1
    };
    let mariadb = "docker exec -e MYSQL_PWD=$(hostname) blog mariadb -N blog -e";
    let start = |server: &Machine| {
        server.run(
            "hostname >/srv/password; chmod 644 /srv/password; docker run -d --name shop -v /usr:/usr:ro -v /var/lib/postgresql/data -e POSTGRES_USER=shop postgres
             docker run -d --name blog -v /usr:/usr:ro -v /var/lib/mysql -v /srv/password:/password -e MARIADB_ROOT_PASSWORD_FILE=/password \
                 -e MARIADB_DATABASE=blog -e MARIADB_USER=blog -e MARIADB_PASSWORD=secret mariadb",
        );
        wait_for("the databases", || {
            (psql(server, "SELECT 1") == "1\n" && server.try_run(&format!("{mariadb} 'DO 0'"))).then_some(())
        });
    };
    start(fra1);
    start(par1);
    psql(fra1, "CREATE TABLE orders AS SELECT 7 AS id");
    fra1.run(&format!("{mariadb} 'CREATE TABLE posts AS SELECT 8 AS id; CREATE USER report; GRANT SELECT ON posts TO report'"));

    site::edit(stage.at("desk"), |file| {
        file["apps"]["web"]["copy"] = json!(["postgresql:shop@shop", "mariadb:blog@blog"])
    });
    make_standby(&stage);
    assert_eq!(psql(par1, "TABLE orders"), "7\n");
    assert_eq!(par1.run("docker exec blog mariadb -N -ureport blog -e 'SELECT id FROM posts'"), "8\n");

    fra1.run("docker rm -fv shop blog");
    assert!(par1.code("picored copy").1.contains("blog"));
    start(fra1);
    par1.code("picored copy");
    stage.wait_for_dns(&[PAR1]);
    assert_eq!(psql(par1, "TABLE orders"), "7\n");
}

/// Two servers with picored, which is not set up for data yet. Each has a WordPress of its own.
fn wordpress_in_containers() -> Option<docker::Stage> {
    wordpress::is_available()?;
    Net::new(&["rsync", "pg_createcluster"])?;
    let stage = moved_in(Proxy::Nginx)?;
    let services =
        code_blocks(PAGE).find(|block| block.contains("image: wordpress")).expect("the page has it");

    for server in stage.names().map(|name| stage.at(name)) {
        server.run("mkdir /wordpress");
        server.write("/wordpress/wp-config.php", &wordpress::SETTINGS.replace("192.0.2.53", "db"));
        server.write("/wordpress/migrate.php", &wordpress::MIGRATE.replace("SQL", "SELECT 1"));
        server.write("/wordpress/book.php", BOOK_PHP);
        server.write("/wordpress/router.php", ROUTER);
        server.write("/images", include_str!("images"));
        server.write("/srv/site/data.yml", services);
        server.write("/srv/site/compose.override.yml", ADJUSTMENTS);
        server.write("/srv/site/.env", "COMPOSE_FILE=compose.yml:data.yml:compose.override.yml\n");
        server.run("chmod 644 /wordpress/*; sh /images");

        compose(server, "up -d");
        wait_for_page(server);
    }
    Some(stage)
}

/// What `install` proposes on a server that has no file yet.
fn proposed_data(server: &Machine) -> Vec<String> {
    let dialogue = [
        ("Site", "www.example.com"),
        ("Text that", "none"),
        ("This server", &format!("fra1={FRA1}")),
        ("The other servers", "nyc1=192.0.2.53"),
        ("Primary server", "fra1"),
        ("Data to copy", ""),
        ("DNS provider", "\u{4}"),
    ];
    let screen = converse(
        server,
        "mv /etc/picored.json /etc/kept; ./picored install; mv /etc/kept /etc/picored.json",
        &dialogue,
    );
    // The manual's example has no proposal, so only the questions are compared.
    for line in from_manual("Primary server").lines() {
        let (question, _answer) = line.split_once(": ").expect("a question and its answer");
        assert!(screen.contains(question), "standby.md has: {line}");
    }

    let proposal =
        screen.split_once("Data to copy, or \"none\" [").and_then(|(_, rest)| rest.split_once(']'));
    proposal.expect("a proposal").0.split(' ').map(String::from).collect()
}

fn sql(server: &Machine, statement: &str) -> String {
    server.run(&format!("docker exec site-db-1 mariadb -N -uwp -psecret wp -e '{statement}'"))
}

fn wait_for_page(server: &Machine) {
    let curl = "curl -skf -A picored --connect-to ::127.0.0.1: https://www.example.com/ | grep -q wp-content";
    wait_up_to(Duration::from_mins(3), "WordPress's home page", || server.try_run(curl).then_some(()));
}
