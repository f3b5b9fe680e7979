//! Decides whether a visitor would accept the server's certificate, and says why not.
//!
//! rustls verifies the chain. This file only picks the roots: it reads the trust store once the chain has arrived, and
//! keeps those that the chain names as an issuer.

use core::fmt;
use core::time::Duration;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, OnceLock};

use picored::check::attempt::{Outcome, Tls};
use picored::check::https::Trusted;
use picored::driver::net::error_text;
use picored::text::{rfc3339, shortened};
use picored::wire::base64;
use ring::digest;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme};

use crate::certificate::Certificate;

/// The system's trust store on Debian, Alpine and Arch; on Fedora and RHEL; on openSUSE; and elsewhere.
const BUNDLES: [&str; 5] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
/// A name in a message is cut to this many bytes, so that the advice still fits into a reason.
const NAME_MAX: usize = 50;

#[derive(Debug)]
pub struct Trust {
    /// `None` accepts any certificate.
    store: Option<Store>,
    algorithms: WebPkiSupportedAlgorithms,
    trusted: Trusted,
    newly_trusted: OnceLock<String>,
}

#[derive(Debug)]
struct Store {
    file: File,
    path: Box<str>,
    is_system: bool,
}

impl Trust {
    pub fn open(tls: &Tls, trusted: Trusted, algorithms: WebPkiSupportedAlgorithms) -> Result<Self, String> {
        let open =
            |path: &str, is_system| File::open(path).map(|file| Store { file, path: path.into(), is_system });
        let store = match tls.ca_file.as_deref() {
            _ if tls.any_certificate => None,
            Some(path) => {
                Some(open(path, false).map_err(|it| format!("\"ca_file\" {path}: {}", error_text(&it)))?)
            }
            None => Some(
                (BUNDLES.into_iter().find_map(|path| open(path, true).ok()))
                    .ok_or("this machine has no trust store; install ca-certificates, or set \"ca_file\"")?,
            ),
        };
        Ok(Self { store, algorithms, trusted, newly_trusted: OnceLock::new() })
    }

    /// The hash of the server's chain, if it is valid and was not known to be.
    pub fn newly_trusted(&self) -> Option<&str> {
        self.newly_trusted.get().map(String::as_str)
    }

    fn verify(
        &self,
        store: &Store,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Outcome> {
        let refuse = |why: String| Outcome::Fail(format!("certificate: {why}").into());
        let chain: Vec<_> =
            [own].into_iter().chain(others).map_while(|der| Certificate::parse(der)).collect();
        let first = chain.first().ok_or_else(|| refuse("it is malformed".into()))?;
        check_dates(first, now.as_secs()).map_err(refuse)?;
        let parsed = ParsedCertificate::try_from(own).map_err(|error| refuse(error.to_string()))?;
        let hash = store.hash(own, others, now.as_secs());
        if !self.trusted.0.iter().any(|known| Some(&**known) == hash.as_deref()) {
            let (roots, is_listed) =
                store.roots_for(own, &chain).map_err(|why| Outcome::NoResources(why.into()))?;
            // A self-signed certificate mostly claims to be a CA. rustls does not allow that for a server's own.
            if !is_listed {
                verify_server_cert_signed_by_trust_anchor(&parsed, &roots, others, now, self.algorithms.all)
                    .map_err(|error| refuse(store.explain(error, &chain, roots.is_empty())))?;
            }
            if let Some(hash) = hash {
                self.newly_trusted.get_or_init(|| hash);
            }
        }
        verify_server_name(&parsed, name).map_err(|error| refuse(wrong_name(&error, name)))
    }
}

impl Store {
    /// Sums up all that the verification of a chain depends on.
    fn hash(&self, own: &CertificateDer<'_>, others: &[CertificateDer<'_>], now: u64) -> Option<String> {
        let (file, mut hash) = (self.file.metadata().ok()?, digest::Context::new(&digest::SHA256));
        hash.update(
            format!("{} {} {} {} {}", file.dev(), file.ino(), file.len(), file.ctime(), file.ctime_nsec())
                .as_bytes(),
        );
        for der in [own].into_iter().chain(others) {
            let is_in_date = check_dates(&Certificate::parse(der)?, now).is_ok();
            hash.update(format!(" {is_in_date} {}:", der.len()).as_bytes());
            hash.update(der);
        }
        Some(base64::encode(hash.finish().as_ref()))
    }

    /// Returns the roots that may have signed a part of the chain, and whether the store has `own` itself.
    fn roots_for(
        &self,
        own: &CertificateDer<'_>,
        chain: &[Certificate<'_>],
    ) -> Result<(RootCertStore, bool), String> {
        let (mut roots, mut is_listed, mut is_empty) = (RootCertStore::empty(), false, true);
        for entry in CertificateDer::pem_reader_iter(&self.file) {
            let der = match entry {
                Ok(der) => der,
                Err(pem::Error::Io(error)) => return Err(format!("{}: {}", self.path, error_text(&error))),
                Err(_) => continue,
            };
            (is_listed, is_empty) = (is_listed || der == *own, false);
            if Certificate::parse(&der).is_some_and(|root| chain.iter().any(|it| it.issuer == root.subject)) {
                roots.add_parsable_certificates([der]);
            }
        }
        if is_empty {
            Err(format!("{} has no certificate in PEM format", self.path))
        } else {
            Ok((roots, is_listed))
        }
    }

    /// `has_no_root` means that the store has no issuer of the chain.
    fn explain(&self, error: Error, chain: &[Certificate<'_>], has_no_root: bool) -> String {
        match (error, chain.last()) {
            (_, Some(last)) if has_no_root => self.unknown_issuer(last, chain.len()),
            (Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. }), _) => {
                format!("an intermediate expired on {}; renew the chain", date(not_after.as_secs()))
            }
            (Error::InvalidCertificate(error), _) => format!("its chain is not valid ({error})"),
            (error, _) => error.to_string(),
        }
    }

    fn unknown_issuer(&self, last: &Certificate<'_>, count: usize) -> String {
        let name = last.issuer_name();
        let issuer = shortened(&name, NAME_MAX);
        match () {
            () if count == 1 && last.is_self_signed() => {
                "it is self-signed; name it in \"ca_file\", or set \"any_certificate\"".into()
            }
            () if !self.is_system => {
                format!("its issuer \"{issuer}\" is not in \"ca_file\"; or must the server send the whole chain?")
            }
            () if name.to_ascii_lowercase().starts_with("cloudflare origin") => {
                "only Cloudflare trusts an origin certificate; name it, or Cloudflare's origin CA, in \"ca_file\"".into()
            }
            () => format!(
                "its issuer \"{issuer}\" is unknown; the server must send the whole chain (fullchain.pem), and a CA of \
                 your own needs \"ca_file\""
            ),
        }
    }
}

fn check_dates(certificate: &Certificate<'_>, now: u64) -> Result<(), String> {
    match now {
        _ if now > certificate.not_after => {
            Err(format!("it expired on {}; renew it", date(certificate.not_after)))
        }
        _ if now < certificate.not_before => Err(format!(
            "it is not valid before {}; check this machine's clock",
            date(certificate.not_before)
        )),
        _ => Ok(()),
    }
}

fn wrong_name(error: &Error, name: &ServerName<'_>) -> String {
    let name = name.to_str();
    let Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }) = error else {
        return format!("it is not for {name}");
    };
    // rustls writes each as `DnsName("example.com")`.
    let names: Vec<_> = presented.iter().map(|it| it.split('"').nth(1).unwrap_or(it)).collect();
    match names.is_empty() {
        true => format!("it does not list {name}, or any other name, as subjectAltName"),
        false => format!("it is for {}, not for {name}", shortened(&names.join(", "), NAME_MAX)),
    }
}

fn date(unix: u64) -> String {
    let text = rfc3339(Duration::from_secs(unix));
    format!("{} at {} UTC", &text[..10], &text[11..16])
}

/// Carries the outcome of a refused certificate through rustls.
#[derive(Debug)]
struct Refusal(Outcome);

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.text())
    }
}

impl core::error::Error for Refusal {}

/// The outcome, if this error means that the certificate was refused.
pub fn refusal(error: &Error) -> Option<Outcome> {
    let Error::InvalidCertificate(CertificateError::Other(OtherError(inner))) = error else { return None };
    inner.downcast_ref::<Refusal>().map(|refusal| refusal.0.clone())
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.store.as_ref().map_or(Ok(()), |store| self.verify(store, own, others, name, now)) {
            Ok(()) => Ok(ServerCertVerified::assertion()),
            Err(outcome) => Err(CertificateError::Other(OtherError(Arc::new(Refusal(outcome)))).into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.store {
            Some(_) => verify_tls12_signature(message, own, signature, &self.algorithms),
            // The signature of an unknown key proves nothing, and rustls cannot read old forms of certificates.
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.store {
            Some(_) => verify_tls13_signature(message, own, signature, &self.algorithms),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
