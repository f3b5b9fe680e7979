//! One AES-GCM key for the gossip. It encrypts and decrypts in place.
//!
//! The *tag* proves that a message is authentic. `aad` is additional data that the tag covers but that is not encrypted.

use core::fmt;

use aes_gcm::aead::array::Array;
use aes_gcm::aead::consts::U12;
use aes_gcm::aead::{AeadInOut, KeyInit};
use aes_gcm::aes::Aes192;
use aes_gcm::{Aes128Gcm, Aes256Gcm, AesGcm};

use super::TAG;
use crate::encoding::packed::{Pack, Packer, Unpacker};

type Aes192Gcm = AesGcm<Aes192, U12>;

/// One key. Debug output does not reveal it.
#[derive(Clone)]
pub struct Key {
    bytes: Box<[u8]>,
    cipher: Cipher,
}

/// The key, prepared for AES. Each variant is boxed, because they differ in size and take up to a KiB.
#[derive(Clone)]
enum Cipher {
    Aes128(Box<Aes128Gcm>),
    Aes192(Box<Aes192Gcm>),
    Aes256(Box<Aes256Gcm>),
}

impl Key {
    /// A key of 16, 24 or 32 bytes (AES-128, -192, -256); `None` for any other length.
    pub fn new(bytes: &[u8]) -> Option<Self> {
        let cipher = match bytes.len() {
            16 => Cipher::Aes128(Box::new(Aes128Gcm::new_from_slice(bytes).ok()?)),
            24 => Cipher::Aes192(Box::new(Aes192Gcm::new_from_slice(bytes).ok()?)),
            32 => Cipher::Aes256(Box::new(Aes256Gcm::new_from_slice(bytes).ok()?)),
            _ => return None,
        };
        Some(Self { bytes: bytes.into(), cipher })
    }

    /// The secret bytes. Use them only for the key file and `serf keys -list`.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns eight hex digits that identify the key without revealing it. They are the start of the GCM tag of an
    /// empty message under a fixed nonce.
    pub fn fingerprint(&self) -> String {
        let tag = self.encrypt(&[0xFF; 12], b"picored key fingerprint", &mut []);
        tag.iter().take(4).map(|byte| format!("{byte:02x}")).collect()
    }

    /// Returns a secret for one purpose, as 32 hex digits that reveal nothing of the key. They are the first block of the
    /// key stream, with the purpose as the nonce.
    pub fn derive(&self, purpose: &[u8; 12]) -> String {
        let mut block = [0; 16];
        self.encrypt(purpose, &[], &mut block);
        format!("{:032x}", u128::from_be_bytes(block))
    }

    /// Encrypts `text` in place, and returns its tag.
    pub(super) fn encrypt(&self, nonce: &[u8; 12], aad: &[u8], text: &mut [u8]) -> [u8; TAG] {
        let nonce = Array::from(*nonce);
        let tag = match &self.cipher {
            Cipher::Aes128(aes) => aes.encrypt_inout_detached(&nonce, aad, text.into()),
            Cipher::Aes192(aes) => aes.encrypt_inout_detached(&nonce, aad, text.into()),
            Cipher::Aes256(aes) => aes.encrypt_inout_detached(&nonce, aad, text.into()),
        };
        tag.expect("only 64 GiB and more are too much for GCM").into()
    }

    /// Decrypts `text` in place, and returns whether the tag was right. If it was not, `text` stays unchanged.
    pub(super) fn decrypt(&self, nonce: &[u8; 12], aad: &[u8], text: &mut [u8], tag: &[u8; TAG]) -> bool {
        let (nonce, tag) = (Array::from(*nonce), Array::from(*tag));
        let result = match &self.cipher {
            Cipher::Aes128(aes) => aes.decrypt_inout_detached(&nonce, aad, text.into(), &tag),
            Cipher::Aes192(aes) => aes.decrypt_inout_detached(&nonce, aad, text.into(), &tag),
            Cipher::Aes256(aes) => aes.decrypt_inout_detached(&nonce, aad, text.into(), &tag),
        };
        result.is_ok()
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for Key {}

// A key is a part of the configuration, which a child parses and hands to the daemon in a binary (*packed*) form.
impl Pack for Key {
    fn pack(&self, packer: &mut Packer) {
        packer.bytes(&self.bytes);
    }

    fn unpack(unpacker: &mut Unpacker<'_>) -> Self {
        Self::new(unpacker.bytes()).unwrap_or_else(|| {
            // The data is damaged. A key must still be returned, so this marks the whole unpacking as failed and
            // returns a dummy.
            unpacker.fail();
            Self::new(&[0; 16]).expect("AES-128 has keys of 16 bytes")
        })
    }
}
