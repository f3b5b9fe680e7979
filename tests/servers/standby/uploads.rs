//! Promotions during a slow upload. The upload must succeed, and be on the new primary.

use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use super::stage::{App, FRA1, Stage};
use crate::docker::stage::{Proxy, compose};
use crate::docker::{make_standby, moved_in};
use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::site;

pub const ENTRY: &str = "entry-upload";
const PROMOTE: &str = "picored promote web";
/// Caddy buffers the upload, because the guest book serves one request at a time.
const CADDYFILE: &str = "www.example.com {
    import /etc/picored-web/Caddyfile
    tls /etc/caddy/site.pem /etc/caddy/site.key
    reverse_proxy 127.0.0.1:3000 {
        buffer_requests
        header_up X-Forwarded-For {picored_visitor}
        transport http {
            keepalive off
        }
    }
}
";

#[derive(Clone, Copy)]
pub enum Http {
    One,
    Two,
    Three,
}

/// A visitor's upload to fra1, which goes on until the test lets it finish.
struct Upload<'a> {
    desk: &'a Machine,
    http: Http,
}

#[test]
fn an_upload_to_nginx_in_a_container_is_copied() {
    let Some(stage) = pair_in_containers(Proxy::Nginx) else { return };

    promote_during_upload(&stage.net, Http::One);
    assert!(stage.writes("par1").iter().any(|path| path.ends_with(ENTRY)), "the upload is lost");
}

#[test]
fn an_upload_over_http3_to_caddy_in_a_container_is_copied() {
    let Some(stage) = aioquic().and_then(|_| pair_in_containers(Proxy::Caddy)) else { return };
    let fra1 = stage.at("fra1");
    fra1.run(r#"sed -i 's|"443:443"|&, "443:443/udp"|' /srv/site/compose.yml"#);
    compose(fra1, "up -d");
    stage.wait_for_own_page(fra1);

    promote_during_upload(&stage.net, Http::Three);
    assert!(stage.writes("par1").iter().any(|path| path.ends_with(ENTRY)), "the upload is lost");
}

#[test]
fn an_upload_over_http2_is_not_cut_off() {
    let Some(stage) = pair_with_caddy() else { return };

    promote_during_upload(&stage.net, Http::Two);
    assert!(stage.stored("par1").contains(ENTRY), "the upload is lost");
}

#[test]
fn without_ss_an_upload_is_copied_and_an_idle_connection_is_closed() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let desk = stage.at("desk");
    stage.at("fra1").run("mount --bind /dev/null $(command -v ss)");

    // nginx would keep this connection for a day, as it would a WebSocket.
    stage.at("fra1").run("sed -i 's/access_log off;/& keepalive_timeout 1d;/' /etc/nginx/nginx.conf");
    stage.at("fra1").reload("nginx");
    desk.run(&format!(
        "printf 'GET / HTTP/1.1\\r\\nHost: www.example.com\\r\\n\\r\\n' >/tmp/request
         setsid openssl s_client -quiet -connect {FRA1}:443 </tmp/request >/tmp/page 2>&1 &"
    ));
    wait_for("the page", || desk.try_run("grep '</html>' /tmp/page").then_some(()));

    promote_during_upload(&stage.net, Http::One);
    assert!(stage.stored("par1").contains(ENTRY), "the upload is lost");
    wait_for("the idle connection to end", || (!desk.try_run("pgrep -x openssl")).then_some(()));
}

#[test]
fn an_endless_upload_over_http3_stops_a_promotion_unless_it_is_forced() {
    let Some(stage) = aioquic().and_then(|_| pair_with_caddy()) else { return };
    let par1 = stage.at("par1");
    Upload::begin(stage.at("desk"), Http::Three);

    let (code, said) = par1.code(PROMOTE);
    assert!(code != 0 && said.contains("198.18.0.1 may still be uploading over HTTP/3"), "{said}");
    assert!(said.contains("picored maint on") && said.contains("picored promote web --force"), "{said}");
    let entries = stage.write(FRA1, 1);

    let said = par1.run(&format!("{PROMOTE} --force"));
    let (_, after_wait) = said.split_once("a write may be lost on fra1").unwrap_or_else(|| panic!("{said}"));
    assert!(
        after_wait.contains("up to date with fra1") && after_wait.contains("par1 is the primary now"),
        "{said}"
    );
    assert!(stage.stored("par1").is_superset(&entries));
    assert!(!said.contains("lacks up to"), "fra1 has not resigned: {said}");
}

#[test]
fn an_endless_upload_that_cannot_be_closed_stops_a_promotion() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let fra1 = stage.at("fra1");
    wait_for("sshd to end", || (!fra1.try_run("pkill -x sshd")).then_some(()));
    fra1.run("setpriv --bounding-set -net_admin /usr/sbin/sshd");
    let upload = Upload::begin(stage.at("desk"), Http::One);

    let (code, said) = stage.at("par1").code(PROMOTE);
    assert!(code != 0 && said.contains("does not let picored close that connection"), "{said}");

    upload.finish();
    assert!(stage.stored("fra1").contains(ENTRY));
}

#[test]
fn a_web_server_that_cannot_be_found_stops_a_promotion_but_not_the_next() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let (fra1, par1) = (stage.at("fra1"), stage.at("par1"));
    // Another of the test's machines takes the connections to port 80.
    fra1.run(
        "nft 'add table ip away; add chain ip away out { type nat hook output priority -100; }'
         nft add rule ip away out tcp dport 80 dnat to 192.0.2.53:53",
    );

    // A primary that takes no new writes may still have old uploads.
    for maintenance in ["on", "off"] {
        fra1.run(&format!("picored maint {maintenance}"));
        let (code, said) = par1.code(PROMOTE);
        assert!(code != 0 && said.contains("cannot find the program that serves port 80"), "{said}");
    }
    let entries = stage.write(FRA1, 1);

    fra1.run("nft delete table ip away");
    stage.prefer("par1");
    let (code, said) = stage.install("par1");
    assert!(code == 0 && said.contains("par1 is the primary"));
    assert_eq!(stage.stored("par1"), entries);
}

/// The upload goes on until the promotion has ended, or has clearly waited for it.
pub fn promote_during_upload(net: &Net, http: Http) {
    let desk = net.at("desk");
    wait_for("fra1 to take writes", || (status_of_write(desk) == "200").then_some(()));
    let upload = Upload::begin(desk, http);

    thread::scope(|scope| {
        let promotion = scope.spawn(|| net.at("par1").run(PROMOTE));
        wait_for("the freeze", || (promotion.is_finished() || status_of_write(desk) == "503").then_some(()));

        let frozen_at = Instant::now();
        wait_up_to(Duration::from_secs(90), "the promotion to end or to wait", || {
            (promotion.is_finished() || frozen_at.elapsed() > http.blind_wait()).then_some(())
        });
        upload.finish();
        println!("{}", promotion.join().expect("the promotion succeeds"));
    });
}

fn status_of_write(desk: &Machine) -> String {
    let curl = format!("curl -skm 10 -d a -o /dev/null -w '%{{http_code}}' --connect-to ::{FRA1}:");
    desk.code(&format!("{curl} https://www.example.com/")).1
}

impl Http {
    fn version(self) -> &'static str {
        match self {
            Self::One => "1.1",
            Self::Two => "2",
            Self::Three => "3",
        }
    }

    /// A promotion that overlooks the upload takes less than this.
    fn blind_wait(self) -> Duration {
        match self {
            Self::One | Self::Two => Duration::from_secs(20),
            Self::Three => Duration::from_secs(45),
        }
    }
}

impl<'a> Upload<'a> {
    fn begin(desk: &'a Machine, http: Http) -> Self {
        let python = match http {
            Http::One | Http::Two => "python3",
            Http::Three => {
                desk.show(&aioquic().expect("the test has asked for it"), "/srv/aioquic");
                "/srv/aioquic/bin/python"
            }
        };
        desk.write("/uploader.py", include_str!("uploader.py"));
        desk.run(&format!(
            "({python} /uploader.py http{} {FRA1} '/?name={ENTRY}'; touch /tmp/ended) >/tmp/answer 2>&1 &",
            http.version()
        ));

        wait_for("the upload", || desk.try_run("[ -e /tmp/uploading ] || [ -e /tmp/ended ]").then_some(()));
        assert_eq!(desk.run("cat /tmp/answer"), "");
        Self { desk, http }
    }

    fn finish(self) {
        self.desk.run("touch /tmp/finish");
        wait_for("the upload's answer", || self.desk.try_run("[ -e /tmp/ended ]").then_some(()));
        assert_eq!(self.desk.run("cat /tmp/answer"), format!("HTTP/{} 200", self.http.version()));
    }
}

/// The virtual environment that `scripts/dev/setup` makes. Without it, the test is skipped.
fn aioquic() -> Option<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/tools/aioquic");
    Net::new(&[folder.join("bin/python").to_str()?])?;
    Some(folder)
}

fn pair_in_containers(proxy: Proxy) -> Option<crate::docker::stage::Stage> {
    Net::new(&["rsync"])?;
    let stage = moved_in(proxy)?;

    site::edit(stage.at("desk"), |file| file["apps"]["web"]["copy"] = serde_json::json!(["/srv/site/data"]));
    make_standby(&stage);
    Some(stage)
}

fn pair_with_caddy() -> Option<Stage> {
    Net::new(&["caddy"])?;
    let stage = Stage::pair(App::Sqlite)?;

    for name in ["fra1", "par1"] {
        let server = stage.at(name);
        server.write("/etc/caddy/Caddyfile", CADDYFILE);
        server.write("/etc/picored-web/Caddyfile", "# `install` replaces this.\n");
        wait_for("nginx to end", || (!server.try_run("pkill -x nginx")).then_some(()));
        server.run(
            "cd /etc/caddy; mv /etc/nginx/site.* .; rm -r /etc/nginx
             caddy start --config /etc/caddy/Caddyfile >/var/log/caddy 2>&1",
        );
        assert_eq!(stage.install(name).0, 0);
    }
    stage.wait_until_well("fra1");
    Some(stage)
}
