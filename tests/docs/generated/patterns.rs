//! Regular expressions of the schema, in what JavaScript and Python have in common.

use picored::config::key::Format;

pub const FILE_PATH: &str = r"^/[^\u0000-\u001f\u007f-\u009f]*[^/\u0000-\u001f\u007f-\u009f]$";
/// Checks only the characters of an IPv6 address.
const V6: &str = r"[0-9A-Fa-f]*:[0-9A-Fa-f:.]*";

pub fn of(format: Format) -> String {
    match format {
        Format::Anything => String::new(),
        Format::Printable => r"^[^\u0000-\u001f\u007f-\u009f]*$".into(),
        Format::WithoutNul => r"^[^\u0000]*$".into(),
        Format::Name => r"^(?:[A-Za-z0-9_-]|\{site\}){1,64}$".into(),
        Format::SiteName => "^[A-Za-z0-9_-]{1,64}$".into(),
        Format::DnsNames => "^(?! )[A-Za-z0-9 ._*-]+$".into(),
        Format::NodeName => format!("^[A-Za-z0-9.-]{{1,{}}}$", picored::limits::NAME_MAX),
        Format::ClusterName => "^[A-Za-z0-9._-]+$".into(),
        Format::TagName => r"^(?!(?:cluster|v|p)$|[aphm]\.|//)[^\u0000-\u001f\u007f-\u009f]+$".into(),
        Format::Variable => "^(?!PICORED_)[A-Za-z_][A-Za-z0-9_]*$".into(),
        Format::User => r"^(?!-)(?:[A-Za-z0-9._-]|\{site\})+$".into(),
        Format::HeaderName => r"^[A-Za-z0-9!#$%&'*+.^_`|~-]+$".into(),
        Format::HostHeader => "^[!-.0-~]+$".into(),
        Format::HttpUrl => url(),
        Format::HttpsUrl => https_url() + r"|^https://\S*\{(?:site|host)\}\S*$",
        Format::Data => {
            r"^(sqlite:|age:)?/[^\u0000-\u001f\u007f-\u009f]*$|^except:[^\u0000-\u001f\u007f-\u009f]+$|^(mariadb|mysql|postgresql):[A-Za-z0-9_][A-Za-z0-9_-]{0,49}(@[A-Za-z0-9_.][A-Za-z0-9_.-]*)?$".into()
        }
        Format::PathOrUrl => format!(r"^/[^\u0000-\u001f\u007f-\u009f]*$|{}|{}", url(), of(Format::HttpsUrl)),
        Format::Ip => ip(),
        Format::IpOrHost => format!(r"{}|^(?=.*\..){}$", ip(), host_name()),
        Format::Socket => socket(),
        Format::JoinTarget => join_target(),
        Format::Network => network(),
        Format::Tcp => tcp(),
        Format::CheckAddress => check_address(),
        Format::Witness => witness(),
        Format::Verify => verify(),
        Format::GossipKey => gossip_key(),
    }
}

/// A whole number in quotes.
pub fn count(from: u64, to: u64) -> String {
    format!(r"^{}(?:\.0)?$", range(from, to))
}

/// One of the whole numbers from `from` to `to`, without leading zeros.
fn range(from: u64, to: u64) -> String {
    let (mut parts, mut at) = (Vec::new(), from);
    while at <= to {
        let mut block = 1;
        while at != 0 && at % (block * 10) == 0 && at + block * 10 - 1 <= to {
            block *= 10;
        }
        let first = at / block % 10;
        let mut last = first;
        while last < 9 && at + (last - first + 2) * block - 1 <= to {
            last += 1;
        }
        let prefix = match at / block / 10 {
            0 => String::new(),
            prefix => prefix.to_string(),
        };
        let digit = if first == last { first.to_string() } else { format!("[{first}-{last}]") };
        let rest = match block.ilog10() {
            0 => String::new(),
            1 => "[0-9]".into(),
            zeros => format!("[0-9]{{{zeros}}}"),
        };
        parts.push(format!("{prefix}{digit}{rest}"));
        at += (last - first + 1) * block;
    }
    format!("0*(?:{})", parts.join("|"))
}

fn port() -> String {
    format!(":{}", range(1, 65_535))
}

/// An address.
fn ip() -> String {
    format!("^(?:{}|{V6})$", v4())
}

fn v4() -> String {
    let byte = "(?:25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])";
    format!(r"{byte}(?:\.{byte}){{3}}")
}

/// An address with or without a port.
fn socket() -> String {
    let (v4, port) = (v4(), port());
    format!(r"^(?:{v4}(?:{port})?|{V6}|\[{V6}\](?:{port})?)$")
}

/// The same, or a host name.
fn host_name() -> String {
    let label = "[A-Za-z0-9_-]{1,63}";
    // No top-level domain is numeric, so `10.0.0.256` is a typo rather than a name.
    format!(r"(?!(?:[^:]*\.)?[0-9]+\.?(?:$|:)){label}(?:\.{label})*\.?")
}

fn join_target() -> String {
    let (v4, port, name) = (v4(), port(), host_name());
    format!(r"^(?:{v4}(?:{port})?|{V6}|\[{V6}\](?:{port})?|{name}(?:{port})?)$")
}

fn network() -> String {
    format!("^(?:{}(?:/{})?|{V6}(?:/{})?)$", v4(), range(0, 32), range(0, 128))
}

const LOCALHOST: &str = "[Ll][Oo][Cc][Aa][Ll][Hh][Oo][Ss][Tt]";
/// What may follow the host of a URL: no blank, nothing behind a #.
const PATH: &str = r#"(?:[/?][!-"$-~]*)?"#;

fn endpoint() -> String {
    format!(r"(?:{}|\[{V6}\]|{LOCALHOST}){}", v4(), port())
}

fn url_host() -> String {
    let (v4, port) = (v4(), port());
    format!(r"(?:{v4}(?:{port})?|{V6}|\[{V6}\](?:{port})?|{LOCALHOST}(?:{port})?)")
}

fn check_host() -> String {
    format!(r"(?:{}|\{{addr\}}(?:{})?)", url_host(), port())
}

fn tcp() -> String {
    format!(r"^(?:{}|\{{addr\}}{})$", endpoint(), port())
}

fn url() -> String {
    format!("^[Hh][Tt][Tt][Pp]://{}{PATH}$", check_host())
}

fn https_url() -> String {
    format!(
        r#"^[Hh][Tt][Tt][Pp][Ss]://(?:[!"$-.0->@-~]*@)?(?:{}|[A-Za-z0-9_.-]+(?:{})?){PATH}$"#,
        check_host(),
        port()
    )
}

/// The address of a check, with or without a port.
fn check_address() -> String {
    format!("^{}$", check_host())
}

fn witness() -> String {
    format!("^(?:tcp://{}|http://{}{PATH})$", endpoint(), url_host())
}

fn verify() -> String {
    let port = port();
    let off = word(&["off"]);
    format!(r"^(?:{off}|tcp://\{{addr\}}{port}|https?://\{{addr\}}(?:{port})?{PATH})$")
}

/// Base64 of 16, 24 or 32 bytes.
fn gossip_key() -> String {
    let letter = "[A-Za-z0-9+/]";
    format!("^(?:{letter}{{21}}[AQgw]==|{letter}{{32}}|{letter}{{42}}[AEIMQUYcgkosw048]=)$")
}

pub fn percent() -> String {
    format!("^{}%$", range(1, 100))
}

/// Matches a duration. The range, in milliseconds, is not checked for sums such as `1h30m`.
pub fn duration(from: u64, to: u64) -> String {
    let mut units = Vec::new();
    for (unit, millis) in [("ms", 1), ("s?", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)] {
        let (least, most) = (from.div_ceil(millis), to / millis);
        if least <= most {
            units.push(range(least, most) + unit);
        }
    }
    format!("^(?:{}|(?:[0-9]+(?:ms|s|m|h|d)){{2,}})$", units.join("|"))
}

pub fn size(from: u64, to: u64) -> String {
    let mut units = Vec::new();
    for (unit, bytes) in
        [("B?", 1), ("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30), ("kB", 1_000), ("MB", 1_000_000)]
    {
        let (least, most) = (from.div_ceil(bytes), to / bytes);
        if least <= most {
            units.push(range(least, most) + unit);
        }
    }
    format!("^(?:{})$", units.join("|"))
}

#[test]
fn a_range_becomes_a_compact_pattern() {
    assert_eq!(range(0, 9), "0*(?:[0-9])");
    assert_eq!(range(1, 100), "0*(?:[1-9]|[1-9][0-9]|100)");
    assert_eq!(range(7, 65), "0*(?:[7-9]|[1-5][0-9]|6[0-5])");
    assert_eq!(
        range(100, 86_400_000),
        "0*(?:[1-9][0-9]{2}|[1-9][0-9]{3}|[1-9][0-9]{4}|[1-9][0-9]{5}|[1-9][0-9]{6}|[1-7][0-9]{7}|8[0-5][0-9]{6}|86[0-3][0-9]{5}|86400000)"
    );
}

/// One of the words in any letter case, with any spaces around it. It has no anchors.
pub fn word(words: &[&str]) -> String {
    let letter = |c: char| match c.is_ascii_lowercase() {
        true => format!("[{c}{}]", c.to_ascii_uppercase()),
        false => c.to_string(),
    };
    let choices = Vec::from_iter(words.iter().map(|word| String::from_iter(word.chars().map(letter))));
    format!(" *(?:{}) *", choices.join("|"))
}
