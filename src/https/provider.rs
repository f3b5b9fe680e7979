//! The cryptography that rustls uses, for the checks and for the DNS providers.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};

pub fn provider() -> Arc<CryptoProvider> {
    // This provider is deprecated for lack of post-quantum key exchange. Servers also offer the classic kinds.
    #[allow(deprecated)]
    let ring = rustls::crypto::ring::default_provider();

    // A client sends a key for its first group, and servers take that if they can. This is the order of browsers.
    // rustls begins with P-384, which would be nearly half of a check's CPU time, and costs the web server as well.
    Arc::new(CryptoProvider { kx_groups: vec![X25519, SECP256R1, SECP384R1], ..ring })
}
