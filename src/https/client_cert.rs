//! The client certificate that an HTTPS check sends if the server asks for one. It comes from the setting
//! `client_cert`.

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

/// Gives rustls the client certificate during the handshake, and notes whether the server has asked for one.
#[derive(Debug)]
pub struct ClientCert {
    /// The certificate with its chain and its private key. `None` if none is configured.
    key: Option<Arc<CertifiedKey>>,
    /// Whether the server has asked for a certificate.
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

/// Finds the certificate that belongs to the file's first private key, and moves it to the front of the chain.
///
/// `CertifiedKey::from_der` is not used, because it refuses certificates of X.509 version 1, which servers accept. If
/// the key or its certificate is missing, the error is the `key_flaw` or `certificate_flaw`, which says why a part of
/// the file was skipped.
fn pair(contents: CertificatesAndKeys, provider: &CryptoProvider) -> Result<CertifiedKey, &'static str> {
    let key = contents.keys.into_iter().next().ok_or(contents.key_flaw.unwrap_or(NO_KEY))?;
    let key = provider.key_provider.load_private_key(key).map_err(|_| UNSUPPORTED)?;
    let public_der = key.public_key().ok_or(UNSUPPORTED)?;
    // Strip the outer DER tag and length, to get the form that `Certificate` has.
    let (_, public_key, _) = element(&public_der).ok_or(UNSUPPORTED)?;
    let mut chain = contents.certificates;
    let index = chain.iter().position(|der| {
        Certificate::parse(der).is_some_and(|certificate| certificate.public_key == public_key)
    });
    let own = chain.remove(index.ok_or(contents.certificate_flaw.unwrap_or(MISMATCH))?);
    chain.insert(0, own);
    Ok(CertifiedKey::new(chain, key))
}

impl ResolvesClientCert for ClientCert {
    fn resolve(&self, _issuers: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.was_asked.store(true, Ordering::Relaxed);
        self.key.clone()
    }

    /// Always true, even without a certificate. [`Self::resolve`] decides whether one is sent.
    fn has_certs(&self) -> bool {
        true
    }
}
