//! The cryptographic functions that the copy needs. They come from the crate `ring`, which a build without TLS lacks.

#[cfg(feature = "https")]
pub use with_ring::*;
#[cfg(not(feature = "https"))]
pub use without_ring::*;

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

#[cfg(feature = "https")]
mod with_ring {
    use ring::signature::{Ed25519KeyPair, KeyPair};
    use ring::{digest, hmac};

    use crate::wire::base64;

    /// Fails in a build without `ring`. Call it before any other function here.
    pub fn require() -> Result<(), String> {
        Ok(())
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
}

/// Stubs for a build without ring. `require` fails, so no key is made, and nothing calls the other functions.
#[cfg(not(feature = "https"))]
mod without_ring {
    pub fn require() -> Result<(), String> {
        Err("this build of picored has no TLS, which \"copy\" needs".into())
    }

    pub fn sign(_: &[u8], _: &str) -> Vec<u8> {
        unreachable!()
    }

    pub fn public_key(_: &[u8]) -> Vec<u8> {
        unreachable!()
    }

    pub struct Digest;

    impl Digest {
        pub fn start() -> Self {
            unreachable!()
        }

        pub fn add(&mut self, _: &[u8]) {}

        pub fn text(self) -> String {
            unreachable!()
        }
    }
}
