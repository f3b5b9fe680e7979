//! Writes the bytes of a check's HTTP/1.1 request. A header that the operator has configured replaces picored's own
//! header of that name.

use core::net::SocketAddr;

use crate::check::attempt::HttpTarget;

/// Returns the whole request. It has no body, and asks the server to close the connection afterwards.
pub(super) fn request(target: &HttpTarget) -> Vec<u8> {
    let mut out = Vec::with_capacity(160); // bytes, enough for a typical request
    out.extend_from_slice(if target.extras.is_post { b"POST " } else { b"GET " });
    push_path(&mut out, &target.path);
    out.extend_from_slice(b" HTTP/1.1\r\nHost: ");
    out.extend(target.host.bytes().filter(u8::is_ascii_graphic));
    out.extend_from_slice(b"\r\n");

    let headers = &target.extras.headers;
    if let Some(credentials) = target.tls.as_ref().and_then(|tls| tls.credentials.as_deref()) {
        push_default_header(&mut out, headers, "Authorization", &format!("Basic {credentials}"));
    }
    push_default_header(&mut out, headers, "User-Agent", concat!("picored/", env!("CARGO_PKG_VERSION")));
    push_default_header(&mut out, headers, "Accept", "*/*");
    out.extend_from_slice(headers.as_bytes());
    out.extend_from_slice(b"Connection: close\r\n\r\n");
    out
}

/// Appends the path. Non-ASCII bytes, and those that would end the request line, are escaped.
fn push_path(out: &mut Vec<u8>, path: &str) {
    for &byte in path.as_bytes() {
        if byte.is_ascii_graphic() {
            out.push(byte);
        } else {
            out.extend_from_slice(format!("%{byte:02X}").as_bytes());
        }
    }
}

/// Appends a header, unless the `configured` header lines have one of that name.
fn push_default_header(out: &mut Vec<u8>, configured: &str, name: &str, value: &str) {
    let mut headers = configured.lines().filter_map(|line| line.split_once(':'));
    if !headers.any(|(configured_name, _)| configured_name.eq_ignore_ascii_case(name)) {
        out.extend_from_slice(format!("{name}: {value}\r\n").as_bytes());
    }
}

/// The line that begins a connection in version 1 of HAProxy's PROXY protocol (proxy-protocol.txt, 2.1).
pub fn proxy_line(from: SocketAddr, to: SocketAddr) -> String {
    let family = if to.is_ipv4() { 4 } else { 6 };
    format!("PROXY TCP{family} {} {} {} {}\r\n", from.ip(), to.ip(), from.port(), to.port())
}
