//! sshd's patterns, as in OpenSSH's match.c and addrmatch.c.

use core::net::IpAddr;

use crate::membership::Cidr;

/// Whether `text` matches a pattern with `*` and `?`.
pub fn matches(pattern: &str, text: &str) -> bool {
    let text = text.as_bytes();
    // The pattern is read letter by letter. `reached[n]` says whether the letters read so far match the first `n` bytes
    // of the text. At first, only the empty beginning matches.
    let mut reached = vec![false; text.len() + 1];
    reached[0] = true;

    for letter in pattern.bytes() {
        // `next` is the same table with this letter included.
        let mut next = vec![letter == b'*' && reached[0]];
        for (position, byte) in text.iter().enumerate() {
            next.push(match letter {
                // A star takes one more byte, or stands for nothing.
                b'*' => next[position] || reached[position + 1],
                b'?' => reached[position],
                _ => reached[position] && letter == *byte,
            });
        }
        reached = next;
    }
    reached[text.len()]
}

/// Whether a client with this `host` name and `address` matches the part after the `@` in `AllowUsers` or `DenyUsers`.
/// That part is a list with commas. A matching entry that begins with `!` excludes the client, whatever the others say.
pub fn matches_client(list: &str, host: &str, address: IpAddr) -> bool {
    let mut is_listed = false;
    for entry in list.split(',') {
        let pattern = entry.trim_prefix('!');
        if matches_address(pattern, address) || matches(&pattern.to_ascii_lowercase(), host) {
            if entry.starts_with('!') {
                return false;
            }
            is_listed = true;
        }
    }
    is_listed
}

/// Whether the address matches a network such as `192.0.2.0/24`, a single address, or a pattern such as `192.0.2.*`.
fn matches_address(pattern: &str, address: IpAddr) -> bool {
    // A single address is a network with the longest possible prefix.
    let (network, prefix) = pattern.split_once('/').unwrap_or((pattern, "128"));
    match (network.parse(), prefix.parse()) {
        (Ok(addr), Ok(prefix)) => Cidr { addr, prefix }.contains(address),
        _ => matches(pattern, &address.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_the_whole_text() {
        for pattern in ["root", "*", "r*t", "r??t", "*o*o*", "root*"] {
            assert!(matches(pattern, "root"), "{pattern}");
        }
        for pattern in ["", "roo", "Root", "root?", "*x*", "!admin", "root,admin"] {
            assert!(!matches(pattern, "root"), "{pattern}");
        }
    }

    #[test]
    fn a_client_matches_by_name_address_or_network_unless_it_is_excluded() {
        for (list, address, is_listed) in [
            ("192.0.2.1", "192.0.2.1", true),
            ("192.0.2.1", "192.0.2.10", false),
            ("10.0.0.1,192.0.2.*", "192.0.2.10", true),
            ("192.0.2.0/29", "192.0.2.7", true),
            ("192.0.2.0/29", "192.0.2.8", false),
            ("*.Example.com", "192.0.2.1", true),
            ("*,!192.0.2.0/24", "192.0.2.1", false),
            ("192.0.2.1,!par1.*", "192.0.2.1", false),
            ("!10.0.0.1", "192.0.2.1", false),
            ("2001:DB8:0::1", "2001:db8::1", true),
            ("2001:db8::/32", "2001:db8::1", true),
            ("0.0.0.0/0", "2001:db8::1", false),
        ] {
            let found = matches_client(list, "par1.example.com", address.parse().unwrap());
            assert_eq!(found, is_listed, "{list} and {address}");
        }
    }
}
