//! This node's gossip keys, and Serf's rules for changing them.
//!
//! The first key, the *primary* one, encrypts, and all keys decrypt. So a key can be replaced without a pause: install
//! the new one on all nodes, make it primary, and then remove the old one. Each of these steps returns whether the ring
//! has changed.

use core::fmt;

use super::key::Key;
use crate::encoding::packed::packed;
use crate::limits::KEYS_MAX;

/// The keys of this node. The first encrypts, and all decrypt. If there are none, gossip is not encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRing {
    pub keys: Vec<Key>,
}

// Lets the child that parses the configuration hand the ring to the daemon.
packed! {
    struct KeyRing { keys }
}

impl KeyRing {
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Adds a key for decryption. An existing key keeps its position.
    pub fn install(&mut self, bytes: &[u8]) -> Result<bool, KeyError> {
        let key = Key::new(bytes).ok_or(KeyError::Length)?;
        if self.keys.contains(&key) {
            return Ok(false);
        }
        if self.keys.len() >= KEYS_MAX {
            return Err(KeyError::Full);
        }
        self.keys.push(key);
        Ok(true)
    }

    /// Moves an installed key to the front, so that it encrypts from now on.
    pub fn make_primary(&mut self, bytes: &[u8]) -> Result<bool, KeyError> {
        let at = self.position(bytes).ok_or(KeyError::Unknown)?;
        let key = self.keys.remove(at);
        self.keys.insert(0, key);
        Ok(at > 0)
    }

    /// Removes a key. Removing an unknown key is not an error.
    pub fn remove(&mut self, bytes: &[u8]) -> Result<bool, KeyError> {
        match self.position(bytes) {
            None => Ok(false),
            Some(0) => Err(KeyError::Primary),
            Some(at) => {
                self.keys.remove(at);
                Ok(true)
            }
        }
    }

    fn position(&self, bytes: &[u8]) -> Option<usize> {
        self.keys.iter().position(|key| key.bytes() == bytes)
    }
}

/// Why a key change was refused. `serf keys` shows the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyError {
    /// The key does not have 16, 24 or 32 bytes.
    Length,
    /// The ring already has [`KEYS_MAX`] keys.
    Full,
    /// The key is not installed.
    Unknown,
    /// The key is the primary one, which cannot be removed.
    Primary,
}

impl fmt::Display for KeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Length => f.write_str("this is not a key: keys have 16, 24 or 32 bytes"),
            Self::Full => write!(f, "there are {KEYS_MAX} keys already; remove one first"),
            Self::Unknown => f.write_str("this key is not installed here; install it first"),
            Self::Primary => write!(f, "this is the primary key; switch to another key before you remove it"),
        }
    }
}
