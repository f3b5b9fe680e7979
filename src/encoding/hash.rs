//! The short hash that tags use to identify sets, events and names.

/// FNV-1a with 32 bits (RFC 9923).
pub struct Fnv(u32);

impl Fnv {
    pub fn start() -> Self {
        Self(0x811c_9dc5)
    }

    pub fn write(&mut self, bytes: &[u8]) -> &mut Self {
        for &byte in bytes {
            self.0 = (self.0 ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        }
        self
    }

    /// Writes the bytes and an end mark, so that `ab`, `c` differs from `a`, `bc`.
    pub fn field(&mut self, bytes: &[u8]) -> &mut Self {
        self.write(bytes).write(&[0xff])
    }

    pub fn hash(&self) -> u32 {
        self.0
    }
}

/// A hash that is equal for messages that differ only in words with digits, such as times, addresses and the IDs of
/// requests.
pub fn gist(message: &str) -> u32 {
    let mut hash = Fnv::start();
    for word in message.split(' ').filter(|word| !word.bytes().any(|byte| byte.is_ascii_digit())) {
        hash.field(word.as_bytes());
    }
    hash.hash()
}
