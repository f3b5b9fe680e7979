//! The cryptography that rustls uses, for the checks and for the DNS providers.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::cipher_suite;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};

/// The algorithms of the `ring` crate, with the key exchanges and ciphers in the order that browsers use.
pub fn provider() -> Arc<CryptoProvider> {
    // rustls has deprecated this provider, because it lacks post-quantum key exchange. That does no harm here, because
    // servers also offer the classic key exchanges.
    #[allow(deprecated)]
    let ring = rustls::crypto::ring::default_provider();

    // The client computes a key for the first group in this list, and the server uses that group if it can. So the
    // cheap X25519 comes first. rustls would begin with P-384, which takes nearly half of a check's CPU time, and is
    // expensive for the web server too.
    let kx_groups = vec![X25519, SECP256R1, SECP384R1];

    // These are all that rustls has. It would begin with AES-256 and SHA-384, which are slower. Browsers begin with
    // AES-128 too.
    let cipher_suites = vec![
        cipher_suite::TLS13_AES_128_GCM_SHA256,
        cipher_suite::TLS13_AES_256_GCM_SHA384,
        cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
        cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
        cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
        cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
        cipher_suite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
        cipher_suite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
        cipher_suite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    ];
    Arc::new(CryptoProvider { cipher_suites, kx_groups, ..ring })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_cipher_of_rustls_is_offered() {
        let offered = &provider().cipher_suites;
        for suite in rustls::crypto::ring::ALL_CIPHER_SUITES {
            assert!(offered.contains(suite), "{suite:?}");
        }
    }
}
