//! Sends a request through curl.

use std::io::{self, Read, Write};
use std::process::{Child, Command, Stdio};

use super::{HttpFault, HttpReply, HttpRequest, REPLY_MAX};

/// Sends the request. Returns `None` if curl is not installed.
pub fn send(url: &str, request: &HttpRequest<'_>) -> Option<Result<HttpReply, HttpFault>> {
    // All options go to standard input, because any user can read a process's arguments.
    let mut command = Command::new("curl");
    command.args(["-q", "-K", "-"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

    match command.spawn() {
        Ok(child) => Some(exchange(child, &options(url, request))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => Some(Err(HttpFault::Unreachable(format!("cannot start curl: {error}")))),
    }
}

fn options(url: &str, request: &HttpRequest<'_>) -> String {
    let mut options = vec![
        ("proto", "=http,https".to_owned()),
        ("max-time", request.timeout.as_secs_f64().ceil().to_string()),
        ("request", request.method.as_str().into()),
        ("url", format!("{url}{}", request.path)),
    ];
    options.extend(request.headers.iter().map(|(name, value)| ("header", format!("{name}: {value}"))));
    if let Some(body) = request.body {
        options.push(("data-raw", body.into()));
    }

    let mut text = "silent\nshow-error\ngloboff\ninclude\nsuppress-connect-headers\n".to_owned();
    for (name, value) in options {
        text += &format!("{name} = \"{}\"\n", value.replace('\\', "\\\\").replace('"', "\\\""));
    }
    text
}

fn exchange(mut child: Child, options: &str) -> Result<HttpReply, HttpFault> {
    let (mut input, output) = (child.stdin.take().expect("piped"), child.stdout.take().expect("piped"));
    // If this fails, curl has ended, and says why.
    let _ = input.write_all(options.as_bytes());
    drop(input);

    // Closing the pipe ends a curl that has more to write.
    let mut bytes = Vec::new();
    let read = output.take(REPLY_MAX as u64 + 1).read_to_end(&mut bytes);
    let ended =
        read.and(child.wait_with_output()).map_err(|error| HttpFault::Unreachable(error.to_string()))?;
    let said = String::from_utf8_lossy(&ended.stderr).lines().next().unwrap_or("curl has failed").to_owned();

    // curl(1), "Exit codes".
    match ended.status.code() {
        _ if bytes.len() > REPLY_MAX => Err(HttpFault::TooLarge),
        Some(0) => parse(&bytes).ok_or(HttpFault::Unreachable("curl printed no HTTP reply".into())),
        Some(1..=4) => Err(HttpFault::Setting(said)),
        Some(77) => Err(HttpFault::Setting(format!("{said}. Are ca-certificates installed?"))),
        Some(28) => Err(HttpFault::TimedOut),
        Some(51 | 60) => Err(HttpFault::Untrusted(said)),
        Some(52) => Err(HttpFault::Closed),
        _ => Err(HttpFault::Unreachable(said)),
    }
}

/// Parses curl's output. curl prints the head of HTTP/2 as text too, which a parser for HTTP/1 would refuse.
fn parse(mut bytes: &[u8]) -> Option<HttpReply> {
    loop {
        let end = bytes.windows(4).position(|window| window == b"\r\n\r\n")?;
        let head = String::from_utf8_lossy(&bytes[..end]);
        bytes = &bytes[end + 4..];

        let status = head.split_ascii_whitespace().nth(1)?.parse().ok()?;
        if status >= 200 {
            let fields = head.lines().filter_map(|line| line.split_once(':'));
            let headers = fields.map(|(name, value)| (name.into(), value.into())).collect();
            return Some(HttpReply { status, headers, body: bytes.into() });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interim_reply_is_skipped() {
        let reply =
            parse(b"HTTP/1.1 100 Continue\r\n\r\nHTTP/2 429 \r\nretry-after: 7\r\n\r\n{\r\n\r\n}").unwrap();
        assert_eq!((reply.status, reply.header("Retry-After")), (429, Some("7")));
        assert_eq!(reply.body, b"{\r\n\r\n}");
    }
}
