//! Parses the fields of requests that travel as text: the targets of `join`, a log level, and the name of an event.
//!
//! Each error is a message for the operator.

use log::LevelFilter;

use crate::delivery::EventKind;
use crate::limits::JOIN_ONCE_MAX;
use crate::membership::Target;
use crate::text;

/// Parses the targets of a `join` request.
pub fn targets(texts: &[String]) -> Result<Vec<Target>, String> {
    if texts.is_empty() || texts.len() > JOIN_ONCE_MAX {
        return Err(format!("\"targets\" must be 1 to {JOIN_ONCE_MAX} addresses with ports"));
    }
    let invalid = |text| format!("{}: must be an address or a host name, with a port", text::typed(text));
    texts.iter().map(|text| parse_target(text).ok_or_else(|| invalid(text))).collect()
}

/// Formats a target for a `join` request, such as `192.0.2.1:7946`, `[2001:db8::1]:7946` or `par1.example.net:7946`.
pub fn target_text(target: &Target) -> String {
    match target {
        Target::Addr(addr) => addr.to_string(),
        Target::Name { host, port } => format!("{host}:{port}"),
    }
}

/// The inverse of [`target_text`].
fn parse_target(text: &str) -> Option<Target> {
    // A host name has up to 253 characters, and may end with a dot.
    const HOST_MAX: usize = 254;
    if let Ok(addr) = text.parse() {
        return Some(Target::Addr(addr));
    }
    let (host, port) = text.rsplit_once(':')?;
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
    let port = port.parse().ok().filter(|&port: &u16| port > 0)?;
    let is_valid =
        (1..=HOST_MAX).contains(&host.len()) && host.bytes().all(is_name) && !host.starts_with('-');
    is_valid.then(|| Target::Name { host: host.into(), port })
}

/// Parses a log level.
pub fn level(word: &str) -> Result<LevelFilter, String> {
    word.parse().map_err(|_| {
        let word = text::typed(word);
        format!("{word}: a level is off, error, warn, info, debug or trace")
    })
}

/// Parses the name of an event.
pub fn event(word: &str) -> Result<EventKind, String> {
    EventKind::parse(word)
        .ok_or_else(|| format!("{}: an event is one of {}", text::typed(word), EventKind::NAMES.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_join_target_needs_a_host_and_a_port() {
        for good in ["[2001:db8::7]:7946", "par1.example.net:7947"] {
            assert_eq!(target_text(&targets(&[good.into()]).unwrap()[0]), good);
        }
        for bad in ["par1", "par1:0", "-x:7946", "a b:7946", ":7946", "192.0.2.1"] {
            assert!(targets(&[bad.into()]).unwrap_err().contains("with a port"), "{bad}");
        }
        assert!(targets(&[]).unwrap_err().contains("1 to 16 addresses"));
    }
}
