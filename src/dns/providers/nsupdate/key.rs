//! Reads the TSIG key from `DNS_TSIG`, or from the file that `DNS_KEY_FILE` names. No message here may show the secret.

use std::path::Path;

use domain::base::Name;
use hmac::{EagerHash, Hmac, KeyInit, Mac};

use crate::dns::environment::Environment;
use crate::dns::error::{Error, Result};
use crate::dns::records::normal;
use crate::dns::settings::{is_host_name, quoted};
use crate::driver::disk::files::{head_of, reason};
use crate::text::without_bom;
use crate::wire::base64;

/// The longest secret, in characters of Base64.
const SECRET_MAX: usize = 1_000;
const FILE_MAX: usize = 64 << 10;
/// The name of HMAC-MD5 in a signature. The other algorithms have the names that the operator writes.
const MD5: &str = "hmac-md5.sig-alg.reg.int";
const ALGORITHMS: [(&str, Algorithm); 6] = [
    (MD5, mac::<md5::Md5>),
    ("hmac-sha1", mac::<sha1::Sha1>),
    ("hmac-sha224", mac::<sha2::Sha224>),
    ("hmac-sha256", mac::<sha2::Sha256>),
    ("hmac-sha384", mac::<sha2::Sha384>),
    ("hmac-sha512", mac::<sha2::Sha512>),
];

/// Makes the MAC from a secret and a message.
type Algorithm = fn(&[u8], &[u8]) -> Vec<u8>;

pub struct Key {
    pub name: Name<Vec<u8>>,
    /// How messages name the key.
    pub description: String,
    algorithm: (&'static str, Algorithm),
    secret: Vec<u8>,
}

impl Key {
    /// `None` if neither setting is given.
    pub fn read(environment: &Environment) -> Result<Option<Self>> {
        let key = match (environment.get("DNS_TSIG"), environment.get("DNS_KEY_FILE")) {
            (None, None) => return Ok(None),
            (Some(_), Some(_)) => Err("DNS_KEY_FILE and DNS_TSIG are both set; set only one".into()),
            (Some(text), None) => Self::of_setting(text).map_err(|why| format!("DNS_TSIG: {why}")),
            (None, Some(path)) => head_of(Path::new(path), FILE_MAX)
                .map_err(|error| reason(&error))
                .and_then(|bytes| Self::of_file(&String::from_utf8_lossy(&bytes)))
                .map_err(|why| format!("DNS_KEY_FILE: {}: {why}", quoted(path))),
        };
        key.map(Some).map_err(Error::setting)
    }

    pub fn mac(&self, message: &[u8]) -> Vec<u8> {
        (self.algorithm.1)(&self.secret, message)
    }

    pub fn algorithm_name(&self) -> Name<Vec<u8>> {
        Name::vec_from_str(self.algorithm.0).expect("all of them are valid names")
    }

    fn of_setting(text: &str) -> core::result::Result<Self, String> {
        match Vec::from_iter(text.split(':'))[..] {
            [name, secret] => Self::new("DNS_TSIG", name, "hmac-sha256", secret),
            [algorithm, name, secret] => Self::new("DNS_TSIG", name, algorithm, secret),
            _ => Err("it must be [algorithm:]name:secret".into()),
        }
    }

    /// Reads `key "NAME" { algorithm ALGORITHM; secret "SECRET"; };`.
    fn of_file(text: &str) -> core::result::Result<Self, String> {
        let words = words_of(without_bom(text));
        let is = |word: &str, keyword| word.eq_ignore_ascii_case(keyword);
        match words[..] {
            [key, name, first, algorithm, second, secret] | [key, name, second, secret, first, algorithm]
                if is(key, "key") && is(first, "algorithm") && is(second, "secret") =>
            {
                Self::new("DNS_KEY_FILE", name, algorithm, &String::from_iter(secret.split_whitespace()))
            }
            _ => Err("it must have one key, as tsig-keygen prints it".into()),
        }
    }

    fn new(setting: &str, name: &str, algorithm: &str, secret: &str) -> core::result::Result<Self, String> {
        let written = normal(algorithm);
        let full = if written == "hmac-md5" { MD5 } else { &written };
        let algorithm = *ALGORITHMS.iter().find(|(known, _)| *known == full).ok_or(
            "the algorithm must be hmac-md5, hmac-sha1, hmac-sha224, hmac-sha256, hmac-sha384 or hmac-sha512",
        )?;
        if secret.len() > SECRET_MAX {
            return Err(format!(
                "a secret of {} characters is too long; tsig-keygen makes one",
                secret.len()
            ));
        }
        let secret =
            base64::decode(secret).filter(|bytes| !bytes.is_empty()).ok_or("the secret must be in Base64")?;
        let parsed = Name::vec_from_str(name)
            .ok()
            .filter(|_| is_host_name(name))
            .ok_or("the key's name is not valid")?;

        Ok(Self {
            name: parsed,
            description: format!("the TSIG key {name} ({setting}, {written})"),
            algorithm,
            secret,
        })
    }
}

fn mac<H: EagerHash>(secret: &[u8], message: &[u8]) -> Vec<u8> {
    let hmac = Hmac::<H>::new_from_slice(secret).expect("HMAC takes a key of any length");
    hmac.chain_update(message).finalize().into_bytes().to_vec()
}

/// The words and quoted texts of a file in the syntax of named.conf, without its punctuation and its three kinds of comment.
fn words_of(mut text: &str) -> Vec<&str> {
    let is_separator = |c: char| c.is_whitespace() || "{};".contains(c);
    let mut words = Vec::new();
    loop {
        text = text.trim_start_matches(is_separator);
        if text.is_empty() {
            return words;
        } else if let Some(comment) = text.strip_prefix("/*") {
            text = comment.split_once("*/").unwrap_or_default().1;
        } else if text.starts_with('#') || text.starts_with("//") {
            text = text.split_once('\n').unwrap_or_default().1;
        } else if let Some(quoted) = text.strip_prefix('"') {
            let (word, rest) = quoted.split_once('"').unwrap_or_default();
            words.push(word);
            text = rest;
        } else {
            let (word, rest) =
                text.split_at(text.find(|c| is_separator(c) || c == '"').unwrap_or(text.len()));
            words.push(word);
            text = rest;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_file_reads_the_same_however_it_was_saved() {
        for text in [
            "key \"a.b\" {\n\talgorithm hmac-sha256;\n\tsecret \"////\";\n};\n",
            "\u{feff}# mine\r\nkey a.b. { // old\r\n secret \"// //\"; /* } */ algorithm \"HMAC-SHA256\"; };",
        ] {
            let key = Key::of_file(text).unwrap_or_else(|why| panic!("{text}: {why}"));
            assert_eq!(
                (key.name.to_string(), key.algorithm.0, &*key.secret),
                ("a.b".into(), "hmac-sha256", &[0xff; 3][..])
            );
        }
        for text in
            ["", "key a { secret \"////\"; };", "key a { algorithm hmac-md4; secret \"////\"; };", "key \"a"]
        {
            assert!(Key::of_file(text).is_err_and(|why| !why.contains("////")), "{text}");
        }
    }
}
