//! The certificate that the check shows if the server asks for one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use picored::driver::disk::files::read_bounded;
use picored::driver::net::error_text;
use picored::limits::CONFIG_FILE_MAX;
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

#[derive(Debug)]
pub struct ClientCert {
    key: Option<Arc<CertifiedKey>>,
    was_asked: AtomicBool,
}

impl ClientCert {
    /// `path` is a PEM file with the certificate, its chain and its key.
    pub fn load(path: Option<&str>, provider: &CryptoProvider) -> Result<Self, String> {
        let key =
            path.map(|path| read(path, provider).map_err(|why| format!("\"client_cert\" {path}: {why}")));
        Ok(Self { key: key.transpose()?.map(Arc::new), was_asked: false.into() })
    }

    /// Whether the server has asked for a certificate, and there is none.
    pub fn is_missed(&self) -> bool {
        self.key.is_none() && self.was_asked.load(Ordering::Relaxed)
    }
}

fn read(path: &str, provider: &CryptoProvider) -> Result<CertifiedKey, String> {
    let (text, _) = read_bounded(path.as_ref(), CONFIG_FILE_MAX).map_err(|error| error_text(&error))?;
    let chain: Vec<_> = CertificateDer::pem_slice_iter(text.as_bytes()).map_while(Result::ok).collect();
    let key = PrivateKeyDer::from_pem_slice(text.as_bytes()).ok().filter(|_| !chain.is_empty());
    let key = key.ok_or("must hold a certificate and its key in PEM format, without a passphrase")?;
    CertifiedKey::from_der(chain, key, provider).map_err(|error| error.to_string())
}

impl ResolvesClientCert for ClientCert {
    fn resolve(&self, _issuers: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.was_asked.store(true, Ordering::Relaxed);
        self.key.clone()
    }

    fn has_certs(&self) -> bool {
        true
    }
}
