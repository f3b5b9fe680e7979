//! The targets and outcomes of a single check attempt.

use core::fmt;
use core::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;

use crate::limits::REASON_MAX;
use crate::text::{ELLIPSIS, passwords, shortened};

/// The thing to check.
#[derive(Clone, Debug, PartialEq)]
pub enum Target {
    /// A TCP address. The check passes if the connection is accepted.
    Tcp(SocketAddr),
    /// A TCP port of `localhost`. The check passes if 127.0.0.1 or ::1 accepts the connection.
    Localhost(u16),
    /// The path of a Unix socket. The check passes if the connection is accepted.
    Unix(Box<str>),
    Http(Rc<HttpTarget>),
    Exec(Box<ExecTarget>),
}

impl Target {
    /// The TCP address that the check connects to.
    pub fn addr(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(addr) => Some(*addr),
            Self::Localhost(port) => Some((Ipv4Addr::LOCALHOST, *port).into()),
            Self::Http(http) => Some(http.addr),
            Self::Unix(_) | Self::Exec(_) => None,
        }
    }

    /// The address to try if [`Target::addr`] refuses the connection. `localhost` is 127.0.0.1, and then ::1.
    pub fn fallback(&self) -> Option<SocketAddr> {
        match self {
            Self::Localhost(port) => Some((Ipv6Addr::LOCALHOST, *port).into()),
            Self::Http(http) if http.is_localhost => Some((Ipv6Addr::LOCALHOST, http.addr.port()).into()),
            _ => None,
        }
    }

    pub fn has_proxy_line(&self) -> bool {
        matches!(self, Self::Http(http) if http.extras.proxy_protocol)
    }

    pub fn is_https(&self) -> bool {
        matches!(self, Self::Http(http) if http.tls.is_some())
    }

    /// Whether a child process makes the attempt.
    pub fn is_child(&self) -> bool {
        matches!(self, Self::Exec(_)) || self.is_https()
    }
}

/// An HTTP/1.1 GET request.
#[derive(Clone, Debug, PartialEq)]
pub struct HttpTarget {
    pub addr: SocketAddr,
    /// `addr` was written as `localhost`. See [`Target::fallback`].
    pub is_localhost: bool,
    /// `addr` was written as `{addr}`, which stands for the address that this server publishes in DNS. Behind NAT, the
    /// driver uses `localhost` instead.
    pub is_published: bool,
    /// A redirect has led to this request, so no further one is followed.
    pub is_redirected: bool,
    /// The Host header. Defaults to the host in the URL.
    pub host: Box<str>,
    /// Path and query, starting with `/`.
    pub path: Box<str>,
    /// Status codes that pass; empty: 200 to 299, and 429.
    pub status: Vec<u16>,
    pub body: Body,
    pub extras: Extras,
    /// The TLS settings. `None` for plain HTTP.
    pub tls: Option<Box<Tls>>,
}

impl HttpTarget {
    /// A request without TLS that any 2xx answer passes.
    pub fn new(addr: SocketAddr, host: &str, path: &str) -> Self {
        let (host, path) = (host.into(), path.into());
        Self {
            addr,
            is_localhost: false,
            is_published: false,
            is_redirected: false,
            host,
            path,
            status: Vec::new(),
            body: Body::Any,
            extras: Extras::default(),
            tls: None,
        }
    }

    /// The URL that is requested, with any password hidden.
    pub fn url(&self) -> String {
        let path = passwords::hidden(&self.path);
        match self.tls {
            Some(_) => format!("https://{}{path}", self.host),
            None => format!("http://{}{path}", self.place()),
        }
    }

    /// The address and port, as the operator would write them.
    pub fn place(&self) -> String {
        if self.is_localhost { format!("localhost:{}", self.addr.port()) } else { self.addr.to_string() }
    }
}

/// The less common parts of a request, which some servers require.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Extras {
    /// Additional header lines, each with its CRLF. Their values are secrets.
    pub headers: Box<str>,
    /// Whether the connection begins with the header line of HAProxy's PROXY protocol.
    pub proxy_protocol: bool,
    /// Whether to send POST, without a body, in place of GET. Only the test of a read-only standby does that.
    pub is_post: bool,
}

/// The settings that only an HTTPS request has.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tls {
    /// A file of CA certificates that replaces the system's trust store.
    pub ca_file: Option<Box<str>>,
    /// A file with the client certificate and its key.
    pub client_cert: Option<Box<str>>,
    /// Whether the server's certificate is accepted without being verified.
    pub any_certificate: bool,
    /// `user:password` in base64, for basic authentication.
    pub credentials: Option<Box<str>>,
    /// Whether this request probes another server. Its outcome is then compared with those of other servers, so the
    /// text must not say where a redirect leads.
    pub is_probe: bool,
    /// Whether to stop after the TLS handshake. Only a TLS error is a failure then, and a server that does not answer
    /// counts as not tried.
    pub is_handshake_only: bool,
}

/// Returns the Host header for an address. Like browsers and curl, it omits port 80.
pub fn host_of(addr: SocketAddr) -> Box<str> {
    let text = addr.to_string();
    text.strip_suffix(":80").unwrap_or(&text).into()
}

/// The expected response body.
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    Any,
    Contains(Box<str>),
    /// An exact match, including any trailing newline.
    Equals(Box<str>),
    /// Any body passes, once it has arrived. This is for the commands that read a page.
    Whole,
    /// Any body passes once it has arrived, and the text of the outcome is its hash. That tells which release a server has.
    Version,
}

/// A program; exit 0 passes.
#[derive(Clone, Debug, PartialEq)]
pub struct ExecTarget {
    pub argv: Vec<Box<str>>,
    /// Exit 1 (a Nagios plugin's "warning") passes too.
    pub warn_ok: bool,
}

/// How an attempt ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The check passed. The text describes the result, such as `http 200` or a plugin's output.
    Pass(Box<str>),
    /// The check passed, and has found out more, such as when the certificate expires.
    PassWith(Box<str>, Remarks),
    /// The check failed. The text gives the reason, such as `no answer within 5s`.
    Fail(Box<str>),
    /// The check failed because nothing listens at the address.
    Closed(Box<str>),
    /// A server responded, but not as expected (`http 404`). Equal texts mean equal responses.
    Wrong(Box<str>),
    /// The server responded with an accepted 2xx status, but the body is not as expected.
    Mismatch(Box<str>, Remarks),
    /// The check failed with a status from 500 to 599.
    ServerError(Box<str>),
    /// The server accepted the connection but sent no status: it hung up, or does not speak HTTP.
    NoStatus(Box<str>),
    /// A local problem, such as a missing route, prevented the attempt. This fails a local check, but proves nothing
    /// about a remote server.
    NotTried(Box<str>),
    /// This machine lacks what the attempt needs: processes, memory, descriptors, or a program or file for HTTPS. That
    /// proves nothing about any server.
    NoResources(Box<str>),
}

/// What an attempt has found out besides whether it passed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Remarks {
    /// The status was 429, so the page itself was not seen.
    pub is_rate_limited: bool,
    pub certificate: Option<Expiry>,
    /// A hash of the server's certificate, which shows when that is renewed.
    pub certificate_hash: u32,
    /// The answer came after a redirect from the name to its `www`, or back.
    pub was_redirected: bool,
    /// The body lacked the expected text. That counts as a pass while no server has the text.
    pub lacks_text: bool,
}

/// When a server's certificate expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// The time of expiry, in seconds since 1970.
    pub at: u64,
    /// Whether the certificate should have been renewed by now.
    pub is_near: bool,
}

impl Expiry {
    /// The expiry counts as near in the last tenth of the certificate's lifetime, and at most 14 days ahead. ACME
    /// clients renew when a third of the lifetime is left, and people when a month is.
    pub fn new(not_before: u64, at: u64, now: u64) -> Self {
        Self { at, is_near: at.saturating_sub(now) < (at.saturating_sub(not_before) / 10).min(14 * 86_400) }
    }
}

impl Outcome {
    pub fn passed(&self) -> bool {
        matches!(self, Self::Pass(_) | Self::PassWith(..))
    }
    pub fn remarks(&self) -> Remarks {
        match self {
            Self::PassWith(_, remarks) | Self::Mismatch(_, remarks) => *remarks,
            _ => Remarks::default(),
        }
    }
    /// Sets the remarks of a pass or a mismatch. Other outcomes have none, and are returned unchanged.
    pub fn with_remarks(self, remarks: Remarks) -> Self {
        match self {
            Self::Pass(text) | Self::PassWith(text, _) => Self::PassWith(text, remarks),
            Self::Mismatch(text, _) => Self::Mismatch(text, remarks),
            other => other,
        }
    }
    /// Turns a mismatch into a pass.
    pub fn ignoring_text(self) -> Self {
        match self {
            Self::Mismatch(text, remarks) => Self::PassWith(text, Remarks { lacks_text: true, ..remarks }),
            other => other,
        }
    }
    /// Whether the attempt failed because of the response's status or body.
    pub fn is_wrong_answer(&self) -> bool {
        matches!(self, Self::Wrong(_) | Self::Mismatch(..) | Self::ServerError(_))
    }
    pub fn text(&self) -> &str {
        match self {
            Self::Pass(text)
            | Self::PassWith(text, _)
            | Self::Fail(text)
            | Self::Closed(text)
            | Self::Wrong(text)
            | Self::Mismatch(text, _)
            | Self::ServerError(text)
            | Self::NoStatus(text)
            | Self::NotTried(text)
            | Self::NoResources(text) => text,
        }
    }
    pub fn was_tried(&self) -> bool {
        !matches!(self, Self::NotTried(_) | Self::NoResources(_))
    }
}

/// How a child ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exit {
    Code(i32),
    Signal(i32),
    /// The child could not be started, for this reason.
    NotStarted(Box<str>),
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exit {code}"),
            Self::Signal(signal) => write!(f, "signal {signal}"),
            Self::NotStarted(why) => write!(f, "not started: {why}"),
        }
    }
}

/// The exit code of `__exec` when it lacks the resources to start a check's program. The program could use the same
/// code, so the output must also begin with `picored: `.
pub const EXIT_NO_RESOURCES: u8 = 117;

/// Returns the outcome of an exec check that ended in time. `output` is the start of its output. Nagios
/// plugins work unchanged.
pub fn exec_outcome(target: &ExecTarget, exit: &Exit, output: &[u8]) -> Outcome {
    // Nagios performance data follows a `|`. It must not end up in the output of `status`.
    let printed = String::from_utf8_lossy(output.split(|&byte| byte == b'|').next().unwrap_or_default());
    let printed = clean(passwords::hidden(&printed).as_bytes());
    let with = |text: String| match printed.is_empty() {
        true => text.into_boxed_str(),
        false => format!("{text}: {printed}").into_boxed_str(),
    };
    match exit {
        Exit::Code(0) if printed.is_empty() => Outcome::Pass("exit 0".into()),
        Exit::Code(0) => Outcome::Pass(printed.into()),
        Exit::Code(1) if target.warn_ok => Outcome::Pass(with("exit 1".into())),
        Exit::Code(code) if *code == i32::from(EXIT_NO_RESOURCES) && printed.starts_with("picored: ") => {
            Outcome::NoResources(printed.into())
        }
        Exit::Code(code) => Outcome::Fail(with(format!("exit {code}"))),
        Exit::Signal(signal) => Outcome::Fail(with(format!("killed by signal {signal}"))),
        Exit::NotStarted(why) => {
            let program = target.argv.first().map_or("", |program| program);
            Outcome::NoResources(format!("cannot run {program}: {why}").into())
        }
    }
}

/// Reduces output to one line of at most [`REASON_MAX`] bytes, without control characters or repeated blanks.
pub fn clean(printed: &[u8]) -> String {
    let head = printed.get(..REASON_MAX).unwrap_or(printed);
    let text = String::from_utf8_lossy(head);
    let blank = |c: char| c.is_control() || c.is_whitespace();
    let mut line = text.split(blank).filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    // Cutting can split a character, and replacing invalid bytes can lengthen the text.
    if printed.get(REASON_MAX..).is_some_and(|rest| !rest.trim_ascii().is_empty()) {
        line.truncate(line.trim_end_matches('\u{FFFD}').len());
        line.push_str(ELLIPSIS);
    }
    shortened(&line, REASON_MAX).into()
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(addr) => write!(f, "tcp {addr}"),
            Self::Unix(path) => write!(f, "unix {path}"),
            Self::Localhost(port) => write!(f, "tcp localhost:{port}"),
            Self::Http(http) if http.tls.is_some() => write!(f, "{} at {}", http.url(), http.place()),
            Self::Http(http) => f.write_str(&http.url()),
            Self::Exec(exec) => {
                f.write_str("exec")?;
                passwords::hidden_arguments(&exec.argv).iter().try_for_each(|word| write!(f, " {word}"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exec(warn_ok: bool) -> ExecTarget {
        ExecTarget { argv: vec!["/usr/lib/nagios/plugins/check_disk".into(), "-w".into()], warn_ok }
    }

    fn fails(exit: Exit, output: &str) -> String {
        let outcome = exec_outcome(&exec(false), &exit, output.as_bytes());
        assert!(!outcome.passed());
        outcome.text().into()
    }

    #[test]
    fn only_the_trampoline_can_report_a_lack_of_resources() {
        let outcome = |output: &[u8]| exec_outcome(&exec(false), &Exit::Code(117), output);
        assert!(matches!(outcome(b"picored: cannot run /bin/x: out of memory"), Outcome::NoResources(_)));
        assert_eq!(outcome(b"needs cleaning"), Outcome::Fail("exit 117: needs cleaning".into()));
    }

    #[test]
    fn exit_0_passes_with_the_program_output() {
        assert_eq!(exec_outcome(&exec(false), &Exit::Code(0), b"DISK OK\n"), Outcome::Pass("DISK OK".into()));
        assert_eq!(exec_outcome(&exec(false), &Exit::Code(0), b""), Outcome::Pass("exit 0".into()));
    }

    #[test]
    fn a_warning_passes_only_with_warn_ok() {
        let warning = Exit::Code(1);
        assert!(!exec_outcome(&exec(false), &warning, b"DISK WARNING").passed());
        let outcome = exec_outcome(&exec(true), &warning, b"DISK WARNING");
        assert_eq!(outcome, Outcome::Pass("exit 1: DISK WARNING".into()));
        assert!(!exec_outcome(&exec(true), &Exit::Code(2), b"").passed());
    }

    #[test]
    fn failures_carry_their_reason() {
        assert_eq!(fails(Exit::Code(2), "DISK CRITICAL\n"), "exit 2: DISK CRITICAL");
        assert_eq!(fails(Exit::Code(2), "DISK CRITICAL | /=9538MB;9000"), "exit 2: DISK CRITICAL");
        assert_eq!(fails(Exit::Code(3), ""), "exit 3");
        assert_eq!(fails(Exit::Signal(9), ""), "killed by signal 9");
        let missing = Exit::NotStarted("no such file".into());
        assert_eq!(fails(missing, ""), "cannot run /usr/lib/nagios/plugins/check_disk: no such file");
    }

    #[test]
    fn output_becomes_one_short_line_without_control_characters() {
        assert_eq!(clean(b"  a\x1b[31m\tb\r\n\nc\x00d "), "a [31m b c d");
        assert_eq!(clean("é".repeat(200).as_bytes()), "é".repeat(98) + "…");
        assert_eq!(clean(format!("x{}", "é".repeat(200)).as_bytes()), format!("x{}…", "é".repeat(98)));
        assert_eq!(clean(format!("{}\n", "x".repeat(200)).as_bytes()), "x".repeat(200));
        assert!(clean(&[0xff; 1_000]).len() <= REASON_MAX);
        assert!(clean(&[0xff; 150]).len() <= REASON_MAX);
    }

    #[test]
    fn targets_are_displayed_with_their_kind() {
        let addr: SocketAddr = ([127, 0, 0, 1], 80).into();
        let http = HttpTarget::new(addr, "localhost", "/health");
        assert_eq!(Target::Tcp(addr).to_string(), "tcp 127.0.0.1:80");
        assert_eq!(Target::Http(http.into()).to_string(), "http://127.0.0.1:80/health");
        assert_eq!(Target::Unix("/run/app.sock".into()).to_string(), "unix /run/app.sock");
        let exec = Target::Exec(Box::new(exec(false)));
        assert_eq!(exec.to_string(), "exec /usr/lib/nagios/plugins/check_disk -w");
    }

    #[test]
    fn an_expiry_is_near_only_well_after_the_usual_renewal() {
        // In hours: the lifetime, what is left at a late renewal, and what is left when the alarm must be on.
        for (lifetime, renewal, alarm) in
            [(160, 48, 15), (90 * 24, 20 * 24, 8 * 24), (398 * 24, 15 * 24, 13 * 24)]
        {
            let is_near = |left: u64| Expiry::new(0, lifetime * 3_600, (lifetime - left) * 3_600).is_near;
            assert_eq!([renewal, alarm].map(is_near), [false, true], "{lifetime}");
        }
    }
}
