//! Runs the code blocks of `etc/docs/recipes.md` and `maintenance.md` on three servers that have the manual's configuration.
//!
//! Only secrets and waiting times differ from the page. An nginx stands in for the monitoring service, Pebble for
//! Let's Encrypt, and a file for the mail server.

use std::path::Path;

use serde_json::{Value, json};

use crate::first_cluster::output::shows;
use crate::machines::{Machine, Net, wait_for};
use crate::{bare, support};

pub const FRA1: &str = "203.0.113.10";
pub const PAR1: &str = "198.51.100.7";
const NYC1: &str = "192.0.2.5";
pub const SERVERS: [(&str, &str); 3] = [("fra1", FRA1), ("par1", PAR1), ("nyc1", NYC1)];

#[test]
fn the_nightly_job_runs_on_one_server() {
    let [app, crontab, maint] = recipe("Run a job on one server");
    let Some(mut cluster) = Cluster::start(&[]) else { return };
    cluster.add("apps", app);
    let job = crontab.replace("0 3 * * * root ", "").replace("/usr/local/bin/backup", "echo ran");
    let outputs = || cluster.servers().map(|server| server.code(&job).1);
    assert_eq!(outputs(), ["", "ran\n", ""]);
    let [fra1, par1, _] = cluster.servers();
    assert!(par1.run("picored why nightly").contains("yes, on this server"));
    assert!(
        !par1.run("picored check-config").contains("apps.nightly"),
        "it needs neither verify nor a handler"
    );

    par1.run(maint);
    wait_for("fra1 to take over", || (outputs() == ["ran\n", "", ""]).then_some(()));
    assert_eq!(cluster.dig("www.example.com A").len(), 3);
    assert_eq!(
        fra1.code("picored holds nigthly"),
        (1, "picored: no app nigthly here; did you mean nightly?\n".into())
    );
    fra1.run("picored stop");
    assert_eq!(fra1.code("picored holds nightly").0, 1);
}

#[test]
fn three_servers_that_ask_at_once_reboot_one_after_the_other() {
    let blocks = Vec::from_iter(code_blocks(include_str!("../../etc/docs/maintenance.md")));
    let [on, on_output, off, off_output, run, run_output, crontab] =
        blocks.try_into().expect("the test uses every block");
    let Some(cluster) = Cluster::start(&[]) else { return };
    let job =
        crontab.replace("0 4 * * * root ", "").replace("-- reboot", "--drain 1s --reboot -- touch /run/turn");
    cluster.servers().iter().for_each(|server| _ = server.run("touch /run/reboot-required"));
    cluster.servers().iter().for_each(|server| _ = server.run(&format!("({job}) >/run/job 2>&1 &")));
    let with_turn =
        || SERVERS.into_iter().filter(|(name, _)| cluster.net.at(name).try_run("test -e /run/turn"));
    for _ in SERVERS {
        let (name, address) = wait_for("a server to get its turn", || with_turn().next());
        let server = cluster.net.at(name);
        let published = cluster.dig("www.example.com A");
        assert!(published.len() == 2 && !published.contains(&address.into()), "{name}: {published:?}");

        // Neither an upgrade of picored nor a start without nginx ends the turn.
        server.run("picored restart");
        wait_for("a passed check", || {
            server.code("picored status --json").1.contains("\"passed\"").then_some(())
        });
        server.run("service nginx stop; picored stop; picored run --cron");
        wait_for("a failed check", || {
            server.code("picored status --json").1.contains("failed: ").then_some(())
        });
        assert!(server.run("picored why --json").contains("its turn to reboot"));
        assert_eq!(with_turn().count(), 1);
        server.run("rm /run/turn; service nginx start");
    }
    cluster.wait_for_dns(&[FRA1, PAR1, NYC1]);
    cluster.wait_until_healthy();

    let [fra1, par1, _] = cluster.servers();
    assert_eq!(fra1.run("cat /run/job"), "", "cron would mail any output");
    shows(on_output, &fra1.run(on));
    let (code, said) = par1.code("picored maint on --wait 1s");
    assert!(code == 1 && said.contains("gave up after 1s: fra1 is in maintenance for web"), "{said}");
    shows(off_output, &fra1.run(off));
    shows(run_output, &par1.run(&run.replace("-- apt-get -y upgrade", "--drain 1s -- true")));
}

#[test]
fn one_file_gives_each_server_its_addresses_and_apps() {
    let mut blocks = code_blocks(include_str!("../../etc/docs/deploy.md"));
    let nodes = blocks.find(|block| block.starts_with("\"nodes\"")).expect("the page has an example");
    let Some(mut cluster) = Cluster::start(&[]) else { return };
    let config = cluster.config.as_object_mut().expect("an object");
    config.append(&mut serde_json::from_str(&format!("{{{nodes}}}")).expect("the example is JSON"));
    cluster.config["handlers"]["dns"]["env"].as_object_mut().expect("an object").remove("DNS_TYPES");
    cluster.configure("picored stop && rm /var/lib/picored/state.json*");
    cluster.configure("picored run --cron");
    cluster.wait_for_dns(&[FRA1, PAR1]);
    wait_for("fra1's IPv6 address", || {
        (cluster.dig("www.example.com AAAA") == ["2001:db8::10"]).then_some(())
    });
    let [fra1, _, nyc1] = cluster.servers();
    assert!(fra1.run("picored members --json").contains(r#""dc":"paris""#));
    assert!(nyc1.run("picored why").contains("web (not served here)"));

    nyc1.run("sed -i s/nyc1/nyc2/ /etc/picored.json && cp -p /etc/picored.json /root/copy.json");
    for (command, code) in [("reload", 1), ("restart", 78), ("check-config", 78)] {
        let said = nyc1.code(&format!("picored {command}"));
        assert!(said.0 == code && said.1.contains(r#"does not list this machine, "nyc1""#), "{said:?}");
    }
    nyc1.run("picored stop && rm -r /etc/picored/handlers && picored check-config -c /root/copy.json");
}

#[test]
fn the_heartbeat_stops_when_a_node_is_critical_or_not_running() {
    let [crontab, force_down] = recipe("Send a heartbeat");
    let Some(cluster) = Cluster::start(&["cron", "faketime"]) else { return };
    let [fra1, par1, nyc1] = cluster.servers();
    let monitor = cluster.services();
    monitor.run("nginx");
    let received = |token: &str| monitor.try_run(&format!("grep -q '/ping/{token} .* 200 ' /var/log/pings"));

    nyc1.write("/etc/cron.d/picored-heartbeat", &crontab.replace("TOKEN", "cron"));
    // A killed faketime leaves a semaphore behind, which would block a later run with the same process ID.
    nyc1.run("mount -t tmpfs shm /dev/shm");
    nyc1.run("faketime -f '+0 x20' cron -f >/dev/null 2>&1 &");
    wait_for("a heartbeat from cron", || received("cron").then_some(()));

    // Run the job directly from here on, to know when it has finished.
    let job = |token: &str| crontab.replace("* * * * * root ", "").replace("TOKEN", token);
    par1.run(force_down);
    wait_for_status(par1, 2);
    assert_eq!(par1.code(&job("critical")).1, "", "cron would mail any output");
    par1.run("picored stop");
    assert_eq!(par1.code(&job("stopped")).1, "", "cron would mail any output");
    wait_for_status(fra1, 1);
    fra1.run(&job("degraded"));
    wait_for("a heartbeat from a degraded node", || received("degraded").then_some(()));
    assert!(!received("critical"));
    assert!(!received("stopped"));
}

#[test]
fn node_exporter_serves_each_node_s_own_figures() {
    let [crontab, curl] = recipe("Export figures to Prometheus");
    let Some(cluster) = Cluster::start(&["prometheus-node-exporter"]) else { return };
    let job = crontab.replace("* * * * * root ", "");
    for server in cluster.servers() {
        server.run("mkdir -p /var/lib/prometheus/node-exporter");
        server.run(
            "prometheus-node-exporter --collector.disable-defaults --collector.textfile >/dev/null 2>&1 &",
        );
        wait_for("node_exporter", || server.try_run("curl -s http://127.0.0.1:9100/").then_some(()));
    }
    let values = |metric: &str| {
        let of = |server: &Machine| {
            assert_eq!(server.run(&job), "", "cron would mail any output");
            let lines = server.run(curl);
            lines.lines().find_map(|line| line.strip_prefix(metric)?.strip_prefix(' ')?.parse::<u8>().ok())
        };
        cluster.servers().map(of)
    };
    let [_, par1, nyc1] = cluster.servers();
    par1.run("service nginx stop");
    cluster.wait_for_dns(&[FRA1, NYC1]);
    assert_eq!(values(r#"picored_app_up{app="web"}"#), [1, 0, 1].map(Some));
    assert_eq!(values(r#"picored_app_wanted{app="web"}"#), [1, 0, 1].map(Some));
    assert_eq!(values("picored_status")[1], Some(2));
    wait_for("only the runner to report the last run", || {
        let runners = values(r#"picored_handler_runner{app="web",handler="dns"}"#);
        let last = values(r#"picored_handler_last_run_ok{app="web",handler="dns"}"#);
        (last.iter().flatten().eq(&[1]) && last == runners.map(|it| it.filter(|it| *it == 1))).then_some(())
    });
    nyc1.run("picored stop");
    assert_eq!(values("picored_up"), [1, 1, 0].map(Some));
    assert_eq!(values(r#"picored_members{state="left"}"#), [Some(0), Some(0), None]);
}

#[test]
fn nginx_is_restarted_on_the_server_where_it_failed() {
    let [script, handler, stop] = recipe("Restart a failed service");
    let Some(mut cluster) = Cluster::start(&["setsid"]) else { return };
    for server in cluster.servers() {
        server.write("/usr/local/sbin/restart-web", script);
        server.run("chmod 755 /usr/local/sbin/restart-web");
    }
    cluster.add("handlers", handler);
    let [fra1, par1, nyc1] = cluster.servers();
    let healthy_pid = fra1.run("cat /run/nginx.pid");

    nyc1.run("picored maint on");
    nyc1.run(stop);
    assert!(nyc1.run("picored test-handler restart").contains("would restart nginx"));

    par1.run("rm /var/log/nginx/error.log");
    par1.run(stop);
    cluster.wait_for_mail(r"web: par1 \(is\|was\) down");
    wait_for("nginx to run again on par1", || par1.try_run(HEALTH).then_some(()));
    cluster.wait_for_dns(&[FRA1, PAR1]);
    assert_eq!(par1.run("stat -c %a /var/log/nginx/error.log"), "644\n", "nginx started with umask 022");
    assert!(!nyc1.try_run("pidof nginx"), "neither maintenance nor a dry run restarts nginx");

    // A second server shows that par1 did not just happen to be the cluster's runner.
    nyc1.run("picored maint off");
    cluster.wait_for_dns(&[FRA1, PAR1, NYC1]);

    fra1.run("restart-web");
    assert_eq!(fra1.run("cat /run/nginx.pid"), healthy_pid, "a healthy nginx is left alone");
}

#[test]
fn a_full_disk_sends_mail_and_changes_dns_only_if_the_handler_has_no_apps() {
    let [app, force_down] = recipe("Raise an alarm without changing DNS");
    let Some(mut cluster) = Cluster::start(&["/usr/lib/nagios/plugins/check_disk"]) else { return };
    cluster.add("apps", app);
    let [fra1, par1, nyc1] = cluster.servers();
    let soa = cluster.dig("example.com SOA");

    // The machine's root is a small tmpfs of its own.
    par1.run("fallocate -l $(($(df --output=avail -k / | tail -n 1) * 95 / 100))K /var/tmp/filler");
    cluster.wait_for_mail("disk: par1 is down (.*DISK CRITICAL");
    assert!(par1.code("picored status").1.contains("DISK CRITICAL"));
    nyc1.run(force_down);
    cluster.wait_for_mail("disk: nyc1 is down");
    for server in cluster.servers() {
        wait_for_status(server, 1);
    }
    fra1.run("picored sync dns");
    wait_for("dns to finish", || {
        let status: Value = serde_json::from_str(&fra1.code("picored status --json").1).ok()?;
        let dns = status["handlers"].as_array()?.iter().find(|handler| handler["name"] == "dns")?;
        (dns["phase"] == "idle" && dns["last_run"]["ok"] == true).then_some(())
    });
    assert_eq!(cluster.dig("example.com SOA"), soa, "the zone did not change");

    // Full disks on the other servers do not prevent maintenance.
    fra1.run("picored maint on && picored maint off");
    nyc1.run("picored app disk auto");
    cluster.wait_for_dns(&[FRA1, PAR1, NYC1]);

    // The mistake that the page warns of.
    cluster.config["handlers"]["dns"].as_object_mut().expect("a handler").remove("apps");
    cluster.configure("picored reload");
    cluster.wait_for_dns(&[FRA1, NYC1]);
}

#[test]
fn dns_01_gets_a_certificate_where_http_01_fails() {
    let [grant, credentials, request, nginx, verify] = recipe("Get certificates");
    let plugin = "/usr/lib/python3/dist-packages/certbot_dns_rfc2136/__init__.py";
    let Some(cluster) = Cluster::start(&["certbot", "pebble", plugin]) else { return };
    cluster.start_pebble();

    // Pebble asks the first address, and this BIND does not shuffle them.
    let addresses = cluster.dig("www.example.com A");
    let (first, last) = (cluster.server_at(&addresses[0]), cluster.server_at(&addresses[2]));
    first.run(HTTP_01);
    assert_http_01_fails(last);

    // An invalid certificate takes the server out of DNS, and then HTTP-01 fails for it too.
    make_certificate(first, "DNS:other.example.com");
    first.run("service nginx reload");
    cluster.wait_for_dns(&[&addresses[1], &addresses[2]]);
    assert_http_01_fails(first);

    let services = cluster.services();
    let secret = make_tsig_key(services, "certbot");
    services.write("/etc/named.conf", &NAMED.replace("/* more rules */", grant));
    services.run("kill -HUP $(cat /run/named/pid)");
    let signed_query =
        format!("dig -y hmac-sha256:certbot:{secret} @192.0.2.53 example.com SOA | grep 'status: NOERROR'");
    wait_for("BIND to know the key", || services.try_run(&signed_query).then_some(()));
    first.write("/etc/letsencrypt/dns.ini", &credentials.replace("SECRET", &secret));
    first.run(request);
    first.write("/etc/nginx/certificate.conf", nginx);
    first.run("service nginx reload");
    cluster.wait_for_dns(&[FRA1, PAR1, NYC1]);
    first.run(&format!("set -e\n{verify}"));

    let serial = || first.run("openssl s_client -connect 127.0.0.1:443 | openssl x509 -noout -serial");
    let old = serial();
    first.run("certbot renew --force-renewal");
    wait_for("nginx to serve the renewed certificate", || (serial() != old).then_some(()));
}

/// The code blocks under a heading of the page. The caller must take all of them.
pub fn recipe<const N: usize>(heading: &str) -> [&'static str; N] {
    let mut sections = include_str!("../../etc/docs/recipes.md").split("\n## ");
    let section = sections.find(|section| section.starts_with(heading)).expect("the page has this heading");
    code_blocks(section).collect::<Vec<_>>().try_into().expect("the test uses every block")
}

pub fn code_blocks(markdown: &str) -> impl Iterator<Item = &str> {
    markdown.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').expect("a block has lines").1)
}

/// The README's configuration for BIND, with shorter waits and only the witness that the test has.
pub fn readme_config(server: &Machine) -> Value {
    let arguments =
        support::init_arguments().replace("--dns cloudflare", "--dns nsupdate --dns-server 192.0.2.53");
    let file = server.run(&format!("picored init {arguments} 2>/dev/null"));
    let mut config: Value = serde_json::from_str(&file).expect("init prints JSON");
    config["safety"]["witness"] = json!(["tcp://192.0.2.53:53"]);
    config["handlers"]["mail"]["group"] = json!("1s");
    config["handlers"]["dns"]["debounce"] = json!("200ms");
    config["handlers"]["dns"]["min_interval"] = json!("1s");
    config
}

struct Cluster {
    net: Net,
    config: Value,
}

impl Cluster {
    /// Returns when all three servers are in DNS. `needs`: further programs, or absolute paths of files.
    fn start(needs: &[&str]) -> Option<Cluster> {
        let program = bare::program()?;
        let always =
            ["named", "tsig-keygen", "dig", "nsupdate", "nginx", "service", "nsenter", "curl", "openssl"];
        let mut net = Net::new(&[&always, needs].concat())?;
        for (name, address) in SERVERS {
            net.add(name, address);
        }
        net.add("services", "192.0.2.53");

        let services = net.at("services");
        let secret = make_tsig_key(services, "picored");
        services.write("/etc/named.conf", NAMED);
        services.write("/var/bind/example.com", ZONE);
        services.run("mkdir -p /run/named && named -n 1 -u root -c /etc/named.conf");
        set_up_nginx(services, "DNS:monitor.example.net,DNS:ca.example.net");
        let certificate = services.run("cat /etc/nginx/site.pem");

        for (name, _) in SERVERS {
            let server = net.at(name);
            server.show(&program, "/usr/local/bin/picored");
            server.show(&program, "/usr/local/bin/picored-dns");
            server.show(&Path::new(env!("CARGO_MANIFEST_DIR")).join("etc"), "/srv/etc");
            server.write("/etc/picored/dns.env", &format!("DNS_TSIG=hmac-sha256:picored:{secret}\n"));
            server.write("/usr/local/sbin/sendmail", "#!/bin/sh\nexec cat >>/var/mail/root\n");
            server.run("cp -R /srv/etc/handlers /srv/etc/checks /etc/picored/");
            server.run("chmod -R 755 /etc/picored/*/ /usr/local/sbin/sendmail");
            server
                .write("/etc/hosts", "127.0.0.1 localhost\n192.0.2.53 monitor.example.net ca.example.net\n");
            set_up_nginx(server, "DNS:www.example.com");
            server.write(TRUSTED, &certificate);
            server.run(&format!("cat /etc/nginx/site.pem >>{TRUSTED} && service nginx start"));
        }
        let config = readme_config(net.at("fra1"));
        let cluster = Cluster { net, config };
        cluster.configure("picored run --cron");
        cluster.wait_for_dns(&[FRA1, PAR1, NYC1]);
        cluster.wait_until_healthy();
        Some(cluster)
    }

    fn servers(&self) -> [&Machine; 3] {
        SERVERS.map(|(name, _)| self.net.at(name))
    }

    fn server_at(&self, address: &str) -> &Machine {
        self.net.at(SERVERS.iter().find(|server| server.1 == address).expect("a server's address").0)
    }

    /// The machine that runs BIND, the monitoring service and Pebble.
    fn services(&self) -> &Machine {
        self.net.at("services")
    }

    /// Adds entries from the page to an object, such as `apps/web`, on all servers.
    fn add(&mut self, section: &str, entry: &str) {
        let mut entry = serde_json::from_str(&format!("{{{entry}}}")).expect("the entry is JSON");
        let section = self.config.pointer_mut(&format!("/{section}")).and_then(Value::as_object_mut);
        section.expect("the README has this section").append(&mut entry);
        self.configure("picored reload");
        self.wait_until_healthy();
    }

    /// Writes the configuration, with faster checks, and runs `command` on all servers.
    fn configure(&self, command: &str) {
        let mut config = self.config.clone();
        for app in config["apps"].as_object_mut().expect("the README has apps").values_mut() {
            if app["checks"] != "always_up" {
                app["interval"] = json!("2s");
                app["rise"] = json!(1);
                app["grace"] = json!("0s");
            }
            app["hold_up"] = json!("1s");
        }
        for server in self.servers() {
            server.write("/etc/picored.json", &config.to_string());
            server.run(&format!("picored check-config && {command}"));
        }
    }

    fn start_pebble(&self) {
        self.services().write("/etc/pebble.json", PEBBLE);
        self.services().run(
            "PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 PEBBLE_AUTHZREUSE=0 \
             pebble -config /etc/pebble.json -dnsserver 192.0.2.53:53 >/var/log/pebble 2>&1 &",
        );
        let trust_root = format!("curl -fs https://ca.example.net:15000/roots/0 >>{TRUSTED}");
        for server in self.servers() {
            wait_for("Pebble's root certificate", || server.try_run(&trust_root).then_some(()));
            server.run("rm -rf /etc/letsencrypt");
            server.write("/etc/letsencrypt/cli.ini", CERTBOT);
        }
    }

    fn dig(&self, question: &str) -> Vec<String> {
        self.services()
            .run(&format!("dig +short @192.0.2.53 {question}"))
            .lines()
            .map(str::to_owned)
            .collect()
    }

    fn wait_for_dns(&self, expected: &[&str]) {
        wait_for(&format!("DNS to have exactly {expected:?}"), || {
            let found = self.dig("www.example.com A");
            (found.len() == expected.len()
                && found.iter().all(|address| expected.contains(&address.as_str())))
            .then_some(())
        });
    }

    /// Reads the text, because a subject that was cut is encoded.
    fn wait_for_mail(&self, sentence: &str) {
        let grep = format!("grep -q '^{sentence}' /var/mail/root");
        wait_for(&format!("a mail that says {sentence}"), || {
            self.servers().into_iter().find(|server| server.try_run(&grep))
        });
    }

    /// Waits until every node reports no problem and sees every application up on every server.
    fn wait_until_healthy(&self) {
        let is_up = |app: &Value| (0..SERVERS.len()).all(|n| app["instances"][n]["state"] == "up");
        for server in self.servers() {
            wait_for(&format!("{} to see all applications up", server.name), || {
                let (code, output) = server.code("picored status --json");
                let status: Value = serde_json::from_str(&output).ok()?;
                (code == 0 && status["apps"].as_array()?.iter().all(is_up)).then_some(())
            });
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for server in self.servers() {
                eprintln!("--- {}\n{}", server.name, server.code(STORY).1);
            }
        }
    }
}

fn wait_for_status(server: &Machine, code: i32) {
    wait_for(&format!("status {code} on {}", server.name), || {
        (server.code("picored status").0 == code).then_some(())
    });
}

fn assert_http_01_fails(server: &Machine) {
    // Use a new account: Pebble may reuse an authorization that the old one has.
    let (code, output) = server.code(&format!("rm -rf /etc/letsencrypt/accounts; {HTTP_01}"));
    assert!(code != 0 && output.contains("returned 404"), "the CA should ask another server: {output}");
}

/// Adds a key to BIND's key file and returns its secret.
fn make_tsig_key(machine: &Machine, name: &str) -> String {
    let key = machine.run(&format!("tsig-keygen {name} | tee -a /etc/tsig.keys"));
    key.split('"').nth(3).expect("a quoted name and a quoted secret").to_owned()
}

fn set_up_nginx(machine: &Machine, names: &str) {
    machine.run("mkdir -p /var/log/nginx /var/lib/nginx /var/www");
    machine.write("/etc/nginx/nginx.conf", NGINX);
    machine.write("/etc/nginx/certificate.conf", "ssl_certificate site.pem; ssl_certificate_key site.key;\n");
    make_certificate(machine, names);
}

fn make_certificate(machine: &Machine, names: &str) {
    machine.run(&format!(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN=$(hostname) \
         -addext subjectAltName={names} -keyout /etc/nginx/site.key -out /etc/nginx/site.pem"
    ));
}

const TRUSTED: &str = "/etc/ssl/certs/ca-certificates.crt";
const HEALTH: &str = "/etc/picored/checks/https https://www.example.com/";
/// What a failed test shows of each server.
const STORY: &str = "picored status; picored events -n 20; cat /var/mail/root";
const HTTP_01: &str = "certbot certonly --dry-run --webroot -w /var/www -d www.example.com";

const NGINX: &str = "events { } pid /run/nginx.pid; error_log /var/log/nginx/error.log;
http { access_log off;
    server { listen 80; root /var/www; }
    server { listen 443 ssl; include certificate.conf;
        location = / { return 200 OK; }
        location /ping/ { access_log /var/log/pings; return 200; } } }\n";

const NAMED: &str = r#"options { directory "/var/bind"; listen-on { 192.0.2.53; }; listen-on-v6 { none; };
    pid-file "/run/named/pid"; session-keyfile none; recursion no; dnssec-validation no;
    rrset-order { order none; }; };
controls { };
include "/etc/tsig.keys";
zone "example.com" { type primary; file "example.com";
    update-policy { grant picored name www.example.com A AAAA; /* more rules */ }; };
"#;

const ZONE: &str = "$TTL 60\n@ SOA ns hostmaster 1 3600 600 86400 60\n@ NS ns\nns A 192.0.2.53\n";

const PEBBLE: &str = r#"{ "pebble": {
    "listenAddress": "192.0.2.53:14000", "managementListenAddress": "192.0.2.53:15000",
    "certificate": "/etc/nginx/site.pem", "privateKey": "/etc/nginx/site.key", "httpPort": 80, "tlsPort": 443 } }"#;

/// Points certbot at Pebble (dry runs included), answers its questions, and removes its waits.
const CERTBOT: &str = "server = https://ca.example.net:14000/dir
non-interactive = true
agree-tos = true
register-unsafely-without-email = true
no-random-sleep-on-renew = true
dns-rfc2136-propagation-seconds = 0
";
