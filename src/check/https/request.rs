//! Writes and reads the request that the daemon sends to its HTTPS child. It goes to standard input, so that no password
//! appears in the process list. It is a list of `name=value`, each followed by a NUL, such as `host=example.com` and
//! `path=/health`.

use core::time::Duration;

use super::Trusted;
use crate::check::attempt::{Body, HttpTarget, Tls};

/// Encodes a request for the child's standard input. `trusted` has the certificate chains that need no new
/// verification.
pub fn request(target: &HttpTarget, tls: &Tls, timeout: Duration, trusted: &Trusted) -> Vec<u8> {
    let mut text = RequestText::default();
    text.add("addr", &target.addr.to_string());
    text.add_flag("localhost", target.is_localhost);
    text.add("host", &target.host);
    text.add("path", &target.path);
    for code in &target.status {
        text.add("status", &code.to_string());
    }
    match &target.body {
        Body::Any => {}
        Body::Contains(part) => text.add("body_contains", part),
        Body::Equals(body) => text.add("body_equals", body),
        Body::Whole => text.add_flag("body_whole", true),
        Body::Version => text.add_flag("body_version", true),
    }
    if !target.extras.headers.is_empty() {
        text.add("headers", &target.extras.headers);
    }
    text.add_flag("proxy_protocol", target.extras.proxy_protocol);
    text.add_flag("post", target.extras.is_post);
    text.add_optional("ca_file", tls.ca_file.as_deref());
    text.add_optional("client_cert", tls.client_cert.as_deref());
    text.add_flag("any_certificate", tls.any_certificate);
    text.add_optional("credentials", tls.credentials.as_deref());
    text.add_flag("probe", tls.is_probe);
    text.add_flag("handshake_only", tls.is_handshake_only);
    for hash in &trusted.0 {
        text.add("trusted", hash);
    }
    // This comes last, so that a request that is cut short is refused.
    text.add("timeout_ms", &(timeout.as_millis() as u64).to_string());
    text.0.into_bytes()
}

/// The `name=value` entries of a request so far.
#[derive(Default)]
struct RequestText(String);

impl RequestText {
    fn add(&mut self, name: &str, value: &str) {
        // A NUL ends an entry, so a NUL within a value is escaped, and so is the escape character `%`. In practice only
        // the text that is expected in a body can contain a NUL.
        let escaped = value.replace('%', "%25").replace('\0', "%00");
        self.0.push_str(&format!("{name}={escaped}\0"));
    }

    fn add_optional(&mut self, name: &str, value: Option<&str>) {
        if let Some(value) = value {
            self.add(name, value);
        }
    }

    /// Adds an entry with an empty value if `is_set` is true. A flag that is not set is left out.
    fn add_flag(&mut self, name: &str, is_set: bool) {
        if is_set {
            self.add(name, "");
        }
    }
}

/// Decodes what [`request`] has written. Returns `None` if the request is incomplete or has an unknown name.
pub fn parse_request(text: &str) -> Option<(HttpTarget, Duration, Trusted)> {
    // Start with an empty request, which the entries fill in.
    let (mut target, mut tls) = (HttpTarget::new(([0, 0, 0, 0], 0).into(), "", ""), Tls::default());
    let (mut timeout, mut trusted) = (None, Trusted::default());
    for entry in text.strip_suffix('\0')?.split('\0') {
        let (name, value) = entry.split_once('=')?;
        let value: Box<str> = value.replace("%00", "\0").replace("%25", "%").into();
        match name {
            "addr" => target.addr = value.parse().ok()?,
            "localhost" => target.is_localhost = true,
            "host" => target.host = value,
            "path" => target.path = value,
            "status" => target.status.push(value.parse().ok()?),
            "body_contains" => target.body = Body::Contains(value),
            "body_equals" => target.body = Body::Equals(value),
            "body_whole" => target.body = Body::Whole,
            "body_version" => target.body = Body::Version,
            "headers" => target.extras.headers = value,
            "proxy_protocol" => target.extras.proxy_protocol = true,
            "post" => target.extras.is_post = true,
            "ca_file" => tls.ca_file = Some(value),
            "client_cert" => tls.client_cert = Some(value),
            "any_certificate" => tls.any_certificate = true,
            "credentials" => tls.credentials = Some(value),
            "probe" => tls.is_probe = true,
            "handshake_only" => tls.is_handshake_only = true,
            "trusted" => trusted.0.push(value),
            "timeout_ms" => timeout = Some(Duration::from_millis(value.parse::<u32>().ok()?.into())),
            _ => return None,
        }
    }
    Some((HttpTarget { tls: Some(Box::new(tls)), ..target }, timeout?, trusted))
}
