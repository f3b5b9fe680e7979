//! Sends a request through curl.

use std::io::{self, Read, Write};
use std::process::{Child, Command, Stdio};

use super::{HttpFault, HttpReply, HttpRequest, REPLY_MAX};

/// Sends the request. Returns `None` if curl is not installed.
pub fn send(url: &str, request: &HttpRequest<'_>) -> Option<Result<HttpReply, HttpFault>> {
    // `-q` skips the user's .curlrc, and `-K -` reads the options from standard input. They are not passed as
    // arguments, because they contain the token, and any user can read a process's arguments.
    let mut command = Command::new("curl");
    command.args(["-q", "-K", "-"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

    match command.spawn() {
        Ok(child) => Some(exchange(child, &options(url, request))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => Some(Err(HttpFault::Unreachable(format!("cannot start curl: {error}")))),
    }
}

/// The request in the format of curl's configuration file.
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

    // `globoff` keeps brackets in the URL literal. `include` prints the reply's headers, and the last option leaves out
    // those of a proxy.
    let mut text = "silent\nshow-error\ngloboff\ninclude\nsuppress-connect-headers\n".to_owned();
    for (name, value) in options {
        text += &format!("{name} = \"{}\"\n", value.replace('\\', "\\\\").replace('"', "\\\""));
    }
    text
}

/// Gives curl its options, and reads the reply.
fn exchange(mut child: Child, options: &str) -> Result<HttpReply, HttpFault> {
    let (mut input, output) = (child.stdin.take().expect("piped"), child.stdout.take().expect("piped"));
    // If this fails, curl has ended, and says why.
    let _ = input.write_all(options.as_bytes());
    drop(input);

    // Read one byte more than the limit, to notice a reply that is too large. The pipe is then closed, which ends a
    // curl that has more to write.
    let mut bytes = Vec::new();
    let read = output.take(REPLY_MAX as u64 + 1).read_to_end(&mut bytes);
    let ended =
        read.and(child.wait_with_output()).map_err(|error| HttpFault::Unreachable(error.to_string()))?;
    let said = String::from_utf8_lossy(&ended.stderr).lines().next().unwrap_or("curl has failed").to_owned();

    // The codes are from curl(1), "Exit codes". 1 to 4: a bad URL, or something that this curl does not support. 77: no
    // CA certificates. 28: a timeout. 51 and 60: an untrusted certificate. 52: an empty reply.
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

/// Parses curl's output: a status line, the headers, an empty line and the body. An HTTP/1 parser cannot be used,
/// because the status line may say `HTTP/2`.
fn parse(mut bytes: &[u8]) -> Option<HttpReply> {
    loop {
        let end = bytes.windows(4).position(|window| window == b"\r\n\r\n")?;
        let head = String::from_utf8_lossy(&bytes[..end]);
        bytes = &bytes[end + 4..];

        let status = head.split_ascii_whitespace().nth(1)?.parse().ok()?;
        // Interim replies, such as `100 Continue`, come before the real one and are skipped.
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
