//! The certificate that the check shows if the server asks for one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::crypto::CryptoProvider;
use rustls::sign::CertifiedKey;

use crate::https::certificate::{Certificate, element};
use crate::https::file::CertificateFile;
use crate::https::file_contents::CertificatesAndKeys;

const NO_KEY: &str = "has no private key; append the certificate's key to the file, in PEM format";
const UNSUPPORTED: &str = "its key is of an unsupported kind, such as P-521; use P-256, P-384, Ed25519, or RSA with \
                           2048, 3072 or 4096 bits";
const MISMATCH: &str = "its key does not match the certificate; use the key that belongs to it";

#[derive(Debug)]
pub struct ClientCert {
    key: Option<Arc<CertifiedKey>>,
    was_asked: AtomicBool,
}

impl ClientCert {
    /// Loads the file at `path`, which holds the certificate, its chain and its key. Without a path, no certificate is
    /// sent.
    pub fn load(path: Option<&str>, provider: &CryptoProvider) -> Result<Self, String> {
        let key = path.map(|path| {
            let file = CertificateFile::open("\"client_cert\"", path)?;
            pair(file.read()?, provider).map_err(|why| file.complaint(why))
        });
        Ok(Self { key: key.transpose()?.map(Arc::new), was_asked: false.into() })
    }

    /// Whether the server has asked for a certificate, and there is none.
    pub fn is_missed(&self) -> bool {
        self.key.is_none() && self.was_asked.load(Ordering::Relaxed)
    }
}

/// Pairs the file's first key with its certificate, and puts that first in the chain. `CertifiedKey::from_der` would
/// refuse X.509 version 1, which servers accept.
fn pair(contents: CertificatesAndKeys, provider: &CryptoProvider) -> Result<CertifiedKey, &'static str> {
    let key = contents.keys.into_iter().next().ok_or(contents.key_flaw.unwrap_or(NO_KEY))?;
    let key = provider.key_provider.load_private_key(key).map_err(|_| UNSUPPORTED)?;
    let public_der = key.public_key().ok_or(UNSUPPORTED)?;
    let (_, public_key, _) = element(&public_der).ok_or(UNSUPPORTED)?;
    let mut chain = contents.certificates;
    let own = chain.iter().position(|der| {
        Certificate::parse(der).is_some_and(|certificate| certificate.public_key == public_key)
    });
    let own = chain.remove(own.ok_or(contents.certificate_flaw.unwrap_or(MISMATCH))?);
    chain.insert(0, own);
    Ok(CertifiedKey::new(chain, key))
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
