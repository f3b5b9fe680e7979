//! Reloads Caddy. It tests a new configuration itself, and keeps the old one if that fails.

use core::net::{Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::io::{self, Read, Write};
use std::path::Path;

use crate::text::visible;
use crate::tools::host::page::Page;
use crate::tools::host::place::process::Process;
use crate::tools::web::servers::adapter::{Reloaded, run};
use crate::tools::web::servers::directives::Directive;

/// The default address of Caddy's admin API.
const ADMIN_DEFAULT: &str = "localhost:2019";
/// The time limit for connecting to the admin API, and for each read from it.
const TIMEOUT: Duration = Duration::from_secs(30);
const ANSWER_BYTES_MAX: u64 = 16 << 10;

/// Reloads Caddy on the host. systemd is preferred, because only the unit knows Caddy's environment.
pub fn on_host(file: &Path) -> Result<Reloaded, String> {
    if Path::new("/run/systemd/system").is_dir() && run(&["systemctl", "-q", "is-active", "caddy"]).is_ok() {
        run(&["systemctl", "reload", "caddy"])?;
    } else {
        run(&["caddy", "reload", "--config", &file.to_string_lossy()])?;
    }
    Ok(Reloaded::Done)
}

/// Reloads Caddy in a container. It asks Caddy's admin API to import the Caddyfile again, as `caddy reload` would.
/// `file` is the Caddyfile's path in the container, and `tree` its content.
pub fn in_container(process: &Process, file: &Path, tree: &Directive) -> Result<Reloaded, String> {
    // The API's address is in the global option `admin`, or else in the environment, or else it is the default.
    let global = tree.block.iter().flat_map(|block| block.children("admin")).next();
    let named = global.map(|admin| admin.word(1).to_owned()).filter(|addr| !addr.is_empty());
    let admin = named.or(process.variable("CADDY_ADMIN")).unwrap_or(ADMIN_DEFAULT.into());

    // There is no port if the API is off or listens at a Unix socket. The operator must then reload Caddy.
    let port = admin.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
    let answer = port.and_then(|port| load(process, (Ipv4Addr::LOCALHOST, port).into(), file).ok());

    // Caddy has refused the configuration if it answers 400, or 200 with an error in the body. Any other answer proves
    // nothing.
    match answer.as_deref().and_then(Page::parse) {
        Some(page) if page.status == 200 && !String::from_utf8_lossy(&page.body).contains(r#"{"error":"#) => {
            Ok(Reloaded::Done)
        }
        Some(page) if [200, 400].contains(&page.status) => {
            Err(visible(String::from_utf8_lossy(&page.body).trim()).into())
        }
        _ => Ok(Reloaded::ByOperator),
    }
}

/// Sends the admin API a configuration that only imports `file`, and returns the whole HTTP response. `process.connect`
/// makes the connection inside the container's network.
fn load(process: &Process, admin: SocketAddr, file: &Path) -> io::Result<Vec<u8>> {
    let file = visible(&file.to_string_lossy()).into_owned();
    let body = format!("import `{file}`\n");
    // Without the last two headers, Caddy 2.11 would no longer reload at SIGUSR1.
    let request = format!(
        "POST /load HTTP/1.1\r\nHost: {admin}\r\nOrigin: http://{admin}\r\nConnection: close\r\nContent-Type: text/caddyfile\r\n\
         Cache-Control: must-revalidate\r\nContent-Length: {}\r\nCaddy-Config-Source-File: {file}\r\n\
         Caddy-Config-Source-Adapter: caddyfile\r\n\r\n{body}",
        body.len()
    );

    let mut connection = process.connect(admin, TIMEOUT)?;
    connection.set_read_timeout(Some(TIMEOUT))?;
    connection.write_all(request.as_bytes())?;

    let mut answer = Vec::new();
    connection.take(ANSWER_BYTES_MAX).read_to_end(&mut answer)?;
    Ok(answer)
}
