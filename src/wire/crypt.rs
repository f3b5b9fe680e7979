//! Encrypts and decrypts gossip as memberlist does: AES-GCM with a ring of keys. The caller supplies the nonce.
//!
//! A *sealed* message is a version byte, the nonce, the ciphertext and GCM's authentication tag. Version 0 pads the
//! plaintext, and is only read. Version 1 does not. `aad` is additional data that the tag covers but that is not encrypted,
//! such as the cluster's label.
//!
//! `crypt/key.rs` has one key, and `crypt/ring.rs` the rules for adding and removing keys.

mod key;
mod ring;

use super::Error;
pub use key::Key;
pub use ring::{KeyError, KeyRing};

/// The length of the version byte and the nonce, which come before the ciphertext.
pub(super) const HEAD: usize = 1 + 12;
/// The length of the authentication tag, which follows the ciphertext.
const TAG: usize = 16;
/// The bytes that encryption version 1 adds.
const OVERHEAD: usize = HEAD + TAG;
/// AES's block size. Version 0 pads the plaintext to a multiple of it, with 1 to 16 bytes (PKCS#7).
const BLOCK: usize = 16;

impl KeyRing {
    /// The number of bytes that encryption adds to a message: 29, or 0 if there are no keys.
    pub fn overhead(&self) -> usize {
        if self.is_empty() { 0 } else { OVERHEAD }
    }

    /// Encrypts `plain` with the first key, and appends the sealed message to `out`. The ring must have a key. `plain`
    /// must not be empty, because old Serf agents crash on that.
    pub fn seal(&self, nonce: [u8; 12], aad: &[u8], plain: &[u8], out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(&[0; HEAD]);
        out.extend_from_slice(plain);
        self.seal_in_place(nonce, aad, out, start);
    }

    /// Like [`KeyRing::seal`], for a plaintext that is in `out` already. At `start`, the caller has left [`HEAD`] bytes
    /// free, and the plaintext follows up to the end. This fills in those bytes, encrypts the plaintext, and appends
    /// the tag.
    pub(super) fn seal_in_place(&self, nonce: [u8; 12], aad: &[u8], out: &mut Vec<u8>, start: usize) {
        let Some(key) = self.keys.first() else {
            debug_assert!(false, "sealing needs a key");
            return out.truncate(start);
        };
        let (head, text) = out[start..].split_at_mut(HEAD);
        head[0] = 1; // the version
        head[1..].copy_from_slice(&nonce);
        let tag = key.encrypt(&nonce, aad, text);
        out.extend_from_slice(&tag);
    }

    /// Decrypts a sealed message in place, with the first key that fits. Returns the plaintext, which is a part of
    /// `sealed` and never empty.
    ///
    /// It fails with [`Error::NotAuthentic`] if no key fits, or if the length or the version shows that the message was
    /// never encrypted. It fails with [`Error::Malformed`] if the message is authentic, but badly padded or empty.
    pub fn open<'p>(&self, aad: &[u8], sealed: &'p mut [u8]) -> Result<&'p mut [u8], Error> {
        let (&mut version, rest) = sealed.split_first_mut().ok_or(Error::NotAuthentic)?;
        let (nonce, rest) = rest.split_first_chunk_mut::<12>().ok_or(Error::NotAuthentic)?;
        let (text, tag) = rest.split_last_chunk_mut::<TAG>().ok_or(Error::NotAuthentic)?;
        // Version 0 is always padded to whole blocks, one at least.
        let is_well_formed = match version {
            0 => !text.is_empty() && text.len().is_multiple_of(BLOCK),
            1 => true,
            _ => false,
        };
        if !is_well_formed || !self.keys.iter().any(|key| key.decrypt(nonce, aad, text, tag)) {
            return Err(Error::NotAuthentic);
        }
        let len = if version == 0 { unpadded(text)? } else { text.len() };
        if len == 0 {
            return Err(Error::Malformed);
        }
        Ok(&mut text[..len])
    }
}

/// Returns the length of `text` without its PKCS#7 padding, in which each byte has the padding's length.
///
/// Every padding byte is checked. The version byte is not authenticated, so an attacker could make an unpadded message
/// look like a padded one. memberlist checks none, and can panic.
fn unpadded(text: &[u8]) -> Result<usize, Error> {
    let padding = usize::from(*text.last().ok_or(Error::Malformed)?);
    let len = text.len().checked_sub(padding).ok_or(Error::Malformed)?;
    let is_well_formed =
        (1..=BLOCK).contains(&padding) && text[len..].iter().all(|&byte| usize::from(byte) == padding);
    if is_well_formed { Ok(len) } else { Err(Error::Malformed) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::KEYS_MAX;

    fn ring(keys: &[&[u8]]) -> KeyRing {
        KeyRing { keys: keys.iter().map(|key| Key::new(key).unwrap()).collect() }
    }

    #[test]
    fn a_key_must_have_an_aes_length() {
        let good: Vec<usize> = (0..70).filter(|&len| Key::new(&vec![7; len]).is_some()).collect();
        assert_eq!(good, [16, 24, 32]);
    }

    #[test]
    fn any_key_of_the_ring_opens_what_its_first_key_sealed() {
        let (new, old, other) = (ring(&[&[1; 32], &[2; 16]]), ring(&[&[2; 16]]), ring(&[&[3; 24]]));
        let mut sealed = Vec::new();
        old.seal([9; 12], b"label", b"hello", &mut sealed);
        assert_eq!(sealed.len(), 5 + old.overhead());
        assert_eq!(other.open(b"label", &mut sealed.clone()), Err(Error::NotAuthentic));
        assert_eq!(new.open(b"other", &mut sealed.clone()), Err(Error::NotAuthentic));
        assert_eq!(new.open(b"label", &mut sealed).unwrap(), b"hello");
    }

    #[test]
    fn an_empty_plaintext_is_refused_though_it_is_authentic() {
        let keys = ring(&[&[1; 16]]);
        let (mut one, mut zero) = (Vec::new(), Vec::new());
        keys.seal([0; 12], b"", b"", &mut one);
        keys.seal([0; 12], b"", &[BLOCK as u8; BLOCK], &mut zero);
        zero[0] = 0; // in version 0, all of that block is padding
        assert_eq!(keys.open(b"", &mut one), Err(Error::Malformed));
        assert_eq!(keys.open(b"", &mut zero), Err(Error::Malformed));
    }

    #[test]
    fn a_ring_changes_by_serfs_rules_only() {
        let mut keys = ring(&[&[1; 16]]);
        assert_eq!(keys.install(&[2; 32]), Ok(true));
        assert_eq!(keys.install(&[2; 32]), Ok(false));
        assert_eq!(keys.install(&[2; 20]), Err(KeyError::Length));
        assert_eq!(keys.make_primary(&[3; 16]), Err(KeyError::Unknown));
        assert_eq!(keys.remove(&[1; 16]), Err(KeyError::Primary));
        assert_eq!(keys, ring(&[&[1; 16], &[2; 32]]));
        assert_eq!(keys.make_primary(&[2; 32]), Ok(true));
        assert_eq!(keys.make_primary(&[2; 32]), Ok(false));
        assert_eq!(keys, ring(&[&[2; 32], &[1; 16]]));
        assert_eq!(keys.remove(&[1; 16]), Ok(true));
        assert_eq!(keys.remove(&[1; 16]), Ok(false));
        assert_eq!(keys, ring(&[&[2; 32]]));
        let many = (3..).take(KEYS_MAX).map(|n| keys.install(&[n; 16])).collect::<Vec<_>>();
        assert_eq!(many.iter().filter(|result| **result == Ok(true)).count(), KEYS_MAX - 1);
        assert_eq!(many.last(), Some(&Err(KeyError::Full)));
    }

    #[test]
    fn a_fingerprint_tells_keys_apart_and_is_short() {
        let print = |byte| Key::new(&[byte; 32]).unwrap().fingerprint();
        assert_eq!(print(1), print(1));
        assert_ne!(print(1), print(2));
        assert_eq!(print(1).len(), 8);
    }

    #[test]
    fn debug_output_does_not_reveal_a_key() {
        let shown = format!("{:?} {:?}", ring(&[&[0xAB; 16]]), ring(&[]));
        assert_eq!(shown, "KeyRing { keys: [Key(..)] } KeyRing { keys: [] }");
    }
}
