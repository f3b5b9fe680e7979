//! Parses the URLs of checks, of witnesses, and of an app's setting `verify`. The errors are messages for the operator.

use core::net::{Ipv4Addr, Ipv6Addr};

use super::address::{Host, Literal, host_port, literal};
use super::report::quoted;
use crate::check::attempt::{Body, HttpTarget, Target, Tls};
use crate::safety::Verify;
use crate::text::passwords::hidden;
use crate::wire::base64;

/// The URL of an http check.
pub fn http(text: &str) -> Result<HttpTarget, String> {
    if has_scheme(text, "https") {
        return Err("this URL is for a check of the kind \"https\"; here it must begin with http://".into());
    }
    let (host, path) = split(text, "http")?;
    if host.contains('@') {
        return Err("a user name in the URL is supported only by \"https\" checks".into());
    }
    let Literal { addr, is_localhost } = literal(bracketed(host)?, Some(80))?;
    // Omit port 80, as browsers and curl do.
    Ok(HttpTarget { is_localhost, ..HttpTarget::new(addr, host.trim_suffix(":80"), &path) })
}

/// The URL of an https check. A host name is not looked up: the request goes to `localhost`.
pub fn https(text: &str) -> Result<HttpTarget, String> {
    if has_scheme(text, "http") {
        return Err("this URL is for a check of the kind \"http\"; here it must begin with https://".into());
    }
    let (authority, path) = split(text, "https")?;
    let (login, host) =
        authority.rsplit_once('@').map_or((None, authority), |(login, host)| (Some(login), host));
    let (name, port) = host_port(bracketed(host)?).map_err(|why| match path.contains('@') {
        // An `@` in the path suggests a password with a `/` or `?`, at which the URL was split too early. The usual
        // error would then quote a part of that password.
        true => "in a password, write / as %2F and ? as %3F".into(),
        false => why,
    })?;
    let ip = if let Host::Ip(ip) = name { Some(ip) } else { None };
    let addr = (ip.unwrap_or(Ipv4Addr::LOCALHOST.into()), port.unwrap_or(HTTPS_PORT)).into();
    let plain = HttpTarget::new(addr, host.trim_suffix(":443"), &path);
    let tls = Tls { credentials: login.map(credentials), ..Tls::default() };
    Ok(HttpTarget { is_localhost: ip.is_none(), tls: Some(Box::new(tls)), ..plain })
}

/// The port at which visitors reach the site of an https check. The check itself may use another `address`.
pub fn public_port(https: &HttpTarget) -> u16 {
    host_port(&https.host).ok().and_then(|(_, port)| port).unwrap_or(HTTPS_PORT)
}

fn has_scheme(text: &str, scheme: &str) -> bool {
    text.split_once("://").is_some_and(|(its, _)| its.eq_ignore_ascii_case(scheme))
}

/// Checks that the URL has this scheme, and splits the rest in two. The first part is the *authority*,
/// `user:password@host:port`. The second is the path with the query, and always begins with `/`.
fn split<'a>(text: &'a str, scheme: &str) -> Result<(&'a str, String), String> {
    let Some((_, rest)) = text.split_once("://").filter(|_| has_scheme(text, scheme)) else {
        return Err(format!("{} does not begin with {scheme}://", quoted(&hidden(text))));
    };
    if text.bytes().any(|b| !b.is_ascii_graphic()) {
        return Err("a URL must be ASCII without spaces; percent-encode other characters, as in %20".into());
    }
    if rest.contains('#') {
        return Err("the part after # is never sent to a server; remove it, or write %23".into());
    }
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let slash = if path.starts_with('/') { "" } else { "/" };
    Ok((authority, format!("{slash}{path}")))
}

/// Returns the host of a URL unchanged, or fails if it is an IPv6 address without brackets.
fn bracketed(host: &str) -> Result<&str, String> {
    match host.parse::<Ipv6Addr>() {
        Ok(_) => Err(format!("an IPv6 address in a URL needs brackets: [::1] or [::1]:8080, not {host}")),
        Err(_) => Ok(host),
    }
}

/// Encodes `user:password` for basic authentication (RFC 7617). In the URL it may have percent escapes.
pub fn credentials(login: &str) -> Box<str> {
    // Decode the escapes. Each part after the first follows a `%`. If it does not begin with two hexadecimal digits,
    // that `%` is kept as it is.
    let mut parts = login.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let digits = part.get(..2).filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()));
        let byte = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        bytes.push(byte.unwrap_or(b'%'));
        bytes.extend_from_slice(&part.as_bytes()[digits.map_or(0, str::len)..]);
    }
    // A user without a password gets an empty one.
    if !login.contains(':') {
        bytes.push(b':');
    }
    base64::encode(&bytes).into()
}

/// Parses an entry of `witness`: `tcp://ADDRESS:PORT` or `http://ADDRESS[:PORT]/…`. A witness only has to answer, so
/// every HTTP status passes.
pub fn witness(text: &str) -> Result<Target, String> {
    if let Some(rest) = text.strip_prefix("tcp://") {
        return literal(rest, None).map(|literal| Target::Tcp(literal.addr));
    }
    if !text.starts_with("http") || has_scheme(text, "https") {
        return Err(format!("{} is not like \"tcp://192.0.2.1:443\" or \"http://192.0.2.1/\"", quoted(text)));
    }
    Ok(Target::Http(HttpTarget { status: (100..=599).collect(), ..http(text)? }.into()))
}

/// Parses `verify`, such as `tcp://{addr}:443`. `{addr}` stands for the address of the server that is tested.
pub fn verify(text: &str) -> Result<Verify, String> {
    // Only a port, a path or a query may follow `{addr}`. A digit, for example, would become part of the address.
    let follows = text.split_once("://{addr}").map(|(_, rest)| rest);
    if !follows.is_some_and(|rest| rest.is_empty() || rest.starts_with([':', '/', '?'])) {
        return Err(format!(
            "{} is neither \"off\" nor like \"tcp://{{addr}}:443\" or \"http://{{addr}}/health\"",
            quoted(text)
        ));
    }
    // Put in a dummy address, so that the other parsers can be reused. `witness` parses both `tcp://` and `http://`.
    // The result keeps neither that address nor the witness's list of status codes.
    let url = text.replacen("{addr}", "192.0.2.1", 1);
    let target = if has_scheme(text, "https") { Target::Http(https(&url)?.into()) } else { witness(&url)? };
    let port = target.addr().map_or(0, |addr| addr.port());
    let Target::Http(http) = target else { return Ok(Verify::Tcp { port }) };
    let HttpTarget { path, extras, tls, .. } = std::rc::Rc::unwrap_or_clone(http);
    Ok(Verify::Http { port, host: None, path, status: Vec::new(), body: Body::Any, extras, tls })
}

const HTTPS_PORT: u16 = 443;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::address::tcp;

    fn at(text: &str) -> core::net::SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn check_urls_need_no_look_up() {
        let good = http("http://localhost/health?x=1").unwrap();
        assert_eq!((good.addr, &*good.host, &*good.path), (at("127.0.0.1:80"), "localhost", "/health?x=1"));
        let good = http("http://[::1]:8080").unwrap();
        assert_eq!((good.addr, &*good.host, &*good.path), (at("[::1]:8080"), "[::1]:8080", "/"));
        assert_eq!(&*http("http://127.0.0.1?x").unwrap().path, "/?x");
        assert!(http("https://127.0.0.1/").unwrap_err().contains("kind \"https\""));
        assert!(http("http://example.com/").unwrap_err().contains("not looked up"));
        for bad in [
            "",
            "127.0.0.1",
            "ftp://127.0.0.1/",
            "http://",
            "http://::1/",
            "http://::1:8080/",
            "http://a@127.0.0.1/",
            "http://127.0.0.1/ x",
            "http://127.0.0.1/#a",
            "http://127.0.0.1:0/",
        ] {
            assert!(http(bad).is_err(), "{bad}");
        }
        assert_eq!(tcp("localhost:5432"), Ok(Literal { addr: at("127.0.0.1:5432"), is_localhost: true }));
        assert!(tcp("127.0.0.1").is_err() && tcp("tcp://127.0.0.1:1").is_err() && tcp("db:1").is_err());
    }

    #[test]
    fn an_https_url_names_the_site_and_the_request_stays_on_this_machine() {
        for (url, shown, port) in [
            ("https://www.example.com", "https://www.example.com/ at localhost:443", 443),
            ("HTTPS://a:b@www.example.com:443/x?y", "https://www.example.com/x?y at localhost:443", 443),
            ("https://www.example.com:8443/", "https://www.example.com:8443/ at localhost:8443", 8443),
            ("https://[2001:db8::1]/", "https://[2001:db8::1]/ at [2001:db8::1]:443", 443),
        ] {
            let target = https(url).unwrap();
            assert_eq!((public_port(&target), &*Target::Http(target.into()).to_string()), (port, shown));
        }
        for bad in
            ["www.example.com", "http://127.0.0.1/", "https://", "https://::1/", "https://bücher.example/"]
        {
            assert!(https(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_password_is_decoded_and_never_quoted() {
        for (login, sent) in
            [("ann:p%40s@s%2f%", "ann:p@s@s/%"), ("ann", "ann:"), ("ann:%+1%C3%A9", "ann:%+1é")]
        {
            let tls = https(&format!("https://{login}@www.example.com/")).unwrap().tls.unwrap();
            assert_eq!(base64::decode(&tls.credentials.unwrap()).unwrap(), sent.as_bytes());
        }
        for bad in
            ["https://ann:hunter/2@example.com/", "htps://ann:hunter@example.com/", "https://ann:hunter@/"]
        {
            assert!(!https(bad).unwrap_err().contains("hunter"), "{bad}");
        }
    }

    #[test]
    fn verify_and_witness_are_endpoints() {
        assert_eq!(verify("tcp://{addr}:443"), Ok(Verify::Tcp { port: 443 }));
        let body = Body::Any;
        let http = Verify::Http {
            port: 81,
            host: None,
            path: "/x".into(),
            status: Vec::new(),
            body,
            extras: Default::default(),
            tls: None,
        };
        assert_eq!(verify("http://{addr}:81/x"), Ok(http));
        assert_eq!(witness("tcp://1.1.1.1:53"), Ok(Target::Tcp(at("1.1.1.1:53"))));
        let Ok(Target::Http(http)) = witness("http://[::1]/") else { panic!("not http") };
        assert_eq!((http.addr, http.status.contains(&404)), (at("[::1]:80"), true));
        for bad in ["tcp://{addr}", "tcp://192.0.2.1:1", "on", "udp://{addr}:1", "http://{addr}81/x"] {
            assert!(verify(bad).is_err(), "{bad}");
        }
        assert!(witness("tcp://{addr}:1").is_err() && witness("https://1.1.1.1/").is_err());
    }
}
