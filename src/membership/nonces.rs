//! The nonces for encrypting packets and streams. AES-GCM is safe only if no nonce is used twice with one key.

/// A 96-bit counter from a random start.
#[derive(Debug, Default)]
pub(super) struct Nonces(u128);

impl Nonces {
    pub fn new(start: [u8; 12]) -> Self {
        let mut bytes = [0; 16];
        bytes[..12].copy_from_slice(&start);
        Self(u128::from_le_bytes(bytes))
    }

    pub fn next(&mut self) -> [u8; 12] {
        self.0 = self.0.wrapping_add(1);
        let mut nonce = [0; 12];
        nonce.copy_from_slice(&self.0.to_le_bytes()[..12]);
        nonce
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nonces_count_up_and_wrap() {
        let mut nonces = Nonces::new([0xFF; 12]);
        assert_eq!(nonces.next(), [0; 12]);
        let mut second = [0; 12];
        second[0] = 1;
        assert_eq!(nonces.next(), second);
    }
}
