//! The cryptographic functions that the copy needs.

use ring::signature::{Ed25519KeyPair, KeyPair};
use ring::{digest, hmac};

use crate::wire::base64;

/// The SHA-256 of these bytes, in Base64.
pub fn digest(bytes: impl AsRef<[u8]>) -> String {
    let mut digest = Digest::start();
    digest.add(bytes.as_ref());
    digest.text()
}

/// A random word of 32 hex digits. It will not occur in any data, so it can separate the answers of a database's
/// client.
pub fn random_word() -> Result<String, String> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| error.to_string())?;
    Ok(format!("{:032x}", u128::from_le_bytes(bytes)))
}

/// The HMAC-SHA-256 of the message.
pub fn sign(key: &[u8], message: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message.as_bytes()).as_ref().into()
}

/// The Ed25519 public key for this seed of 32 bytes, which is a result of [`sign`].
pub fn public_key(seed: &[u8]) -> Vec<u8> {
    Ed25519KeyPair::from_seed_unchecked(seed)
        .expect("an HMAC-SHA-256 has 32 bytes")
        .public_key()
        .as_ref()
        .into()
}

/// A SHA-256 digest that is computed step by step.
pub struct Digest(digest::Context);

impl Digest {
    pub fn start() -> Self {
        Self(digest::Context::new(&digest::SHA256))
    }

    pub fn add(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub fn text(self) -> String {
        base64::encode(self.0.finish().as_ref())
    }
}
