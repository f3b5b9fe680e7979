//! The cryptography that rustls uses, for the checks and for the DNS providers.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};

/// The algorithms of the `ring` crate, with the key exchanges in the order that browsers use.
pub fn provider() -> Arc<CryptoProvider> {
    // rustls has deprecated this provider, because it lacks post-quantum key exchange. That does no harm here, because
    // servers also offer the classic key exchanges.
    #[allow(deprecated)]
    let ring = rustls::crypto::ring::default_provider();

    // The client computes a key for the first group in this list, and the server uses that group if it can. So the
    // cheap X25519 comes first. rustls would begin with P-384, which takes nearly half of a check's CPU time, and is
    // expensive for the web server too.
    Arc::new(CryptoProvider { kx_groups: vec![X25519, SECP256R1, SECP384R1], ..ring })
}
