//! Sites whose health page passes while visitors get something else.

use serde_json::json;

use crate::machines::Machine;
use crate::site::{ADDRESSES, DEPLOY, deploy, dns, edit, init, with_bind};

/// A page cache, and behind it an application whose home page redirects to one that /run/broken breaks.
const NGINX: &str = "events { } pid /run/nginx.pid;
http { access_log off; proxy_cache_path /var/lib/nginx/pages keys_zone=pages:1m;
    server { listen 8080; server_name www.example.com;
        location / { proxy_pass http://127.0.0.1:3000; proxy_cache pages; proxy_cache_valid 1h; } }
    server { listen 3000; absolute_redirect off;
        location = / { return 302 /en/; }
        location /en/ { if (-f /run/broken) { return 500; } return 200 welcome; }
        location /health { return 200 OK; } } }";

#[test]
fn neither_a_new_server_nor_a_command_brings_a_broken_home_page_into_dns() {
    let Some(net) = with_bind("203.0.113.10 fra1\n198.51.100.7 par1", "") else { return };
    let [desk, fra1, par1] = ["desk", "fra1", "par1"].map(|name| net.at(name));
    for server in [fra1, par1] {
        server.write("/etc/nginx/nginx.conf", NGINX);
        server.reload("nginx");
    }
    init(desk, "http://www.example.com:8080/health", "fra1=203.0.113.10,par1=198.51.100.7");
    edit(desk, |file| {
        for (key, value) in [("interval", "2s"), ("timeout", "2s"), ("grace", "1s"), ("hold_up", "1s")] {
            file["apps"]["web"][key] = json!(value);
        }
    });

    par1.run("touch /run/broken");
    assert_eq!(is_stopped(desk, "", "par1").matches("a cache may answer the check").count(), 1);
    par1.run("rm /run/broken");
    deploy(desk, "");

    // The second time, the page is no worse than before, but worse than on par1.
    let breaks = "--drain 1s --run 'touch /run/broken'";
    for _ in 0..2 {
        is_stopped(desk, breaks, "fra1");
        assert_eq!(dns(desk), [ADDRESSES[1]]);
    }

    deploy(desk, &format!("--any-page {breaks}"));
    deploy(desk, "--drain 1s --run 'echo a repair that does not help'");
    assert_eq!(dns(desk), ADDRESSES[1..]);
}

fn is_stopped(desk: &Machine, options: &str, server: &str) -> String {
    let (code, said) = desk.code(&format!("{DEPLOY} {options} 2>&1"));
    let is_named =
        said.lines().any(|line| line.contains(server) && line.contains("http 500 at the home page"));
    assert!(code == 1 && is_named, "{said}");
    said
}
