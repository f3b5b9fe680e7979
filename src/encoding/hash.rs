//! The short hash that tags use to identify sets, events and names.

/// FNV-1a with 32 bits (RFC 9923).
pub struct Fnv(u32);

impl Fnv {
    /// Begins a hash with FNV's offset basis.
    pub fn start() -> Self {
        Self(0x811c_9dc5)
    }

    /// Adds the bytes to the hash. The factor is FNV's prime.
    pub fn write(&mut self, bytes: &[u8]) -> &mut Self {
        for &byte in bytes {
            self.0 = (self.0 ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        }
        self
    }

    /// Writes the bytes and then a separator, so that the fields `ab`, `c` give another hash than `a`, `bc`.
    pub fn field(&mut self, bytes: &[u8]) -> &mut Self {
        self.write(bytes).write(&[0xff])
    }

    pub fn hash(&self) -> u32 {
        self.0
    }
}

/// Hashes a message without the words that contain a digit, such as times, addresses and the IDs of requests. So
/// `timeout after 5s` and `timeout after 7s` have the same hash.
pub fn gist(message: &str) -> u32 {
    let mut hash = Fnv::start();
    for word in message.split(' ').filter(|word| !word.bytes().any(|byte| byte.is_ascii_digit())) {
        hash.field(word.as_bytes());
    }
    hash.hash()
}
