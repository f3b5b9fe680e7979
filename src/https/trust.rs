//! Decides whether a visitor would accept the server's certificate. rustls calls [`Trust`] during the handshake.
//!
//! The server sends a *chain*: its own certificate, and then the intermediates. rustls verifies the chain against the roots
//! that `trust_store.rs` picks, and `certificate_text.rs` says why it is refused.
//!
//! Verifying a chain is half of a check's cost. So the daemon keeps a hash of each chain that has passed, and gives
//! those hashes to the next child. A chain that is *remembered* in this way is not verified again, but its dates and the
//! server's name still are.

use core::ops::RangeInclusive;
use std::sync::OnceLock;

use super::certificate_text::{check_dates, flaw, wrong_name};
use super::refused::refusal_error;
use super::trust_store::{Chain, TrustStore};
use super::{fail, untried};
use crate::check::attempt::{Outcome, Tls};
use crate::check::https::Trusted;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{DigitallySignedStruct, Error, SignatureScheme};

/// Verifies the certificate chain of one connection.
#[derive(Debug)]
pub struct Trust {
    /// The roots to trust. `None` accepts any certificate.
    store: Option<TrustStore>,
    algorithms: WebPkiSupportedAlgorithms,
    /// The chains that earlier children have verified. Each entry is `HASH FROM UNTIL`: the chain's hash, and the Unix
    /// times between which its root certificates are valid.
    trusted: Trusted,
    /// The entry for the chain that this child has verified, for the daemon to remember.
    newly_trusted: OnceLock<String>,
}

impl Trust {
    pub fn open(tls: &Tls, trusted: Trusted, algorithms: WebPkiSupportedAlgorithms) -> Result<Self, String> {
        let store = if tls.any_certificate { None } else { Some(TrustStore::open(tls.ca_file.as_deref())?) };
        Ok(Self { store, algorithms, trusted, newly_trusted: OnceLock::new() })
    }

    /// The entry `HASH FROM UNTIL` for the daemon to remember, if the server's chain was new and has been verified.
    pub fn newly_trusted(&self) -> Option<&str> {
        self.newly_trusted.get().map(String::as_str)
    }

    /// Checks the server's certificate: its dates, its chain up to a root in `store`, and that it is for `name`.
    fn verify(
        &self,
        store: &TrustStore,
        chain: &Chain<'_>,
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Outcome> {
        let certificates = chain.parse();
        let Some(own) = certificates.first() else {
            return Err(refused("it is malformed; issue it again"));
        };
        check_dates(own, now.as_secs()).map_err(|why| refused(&format!("it {why}")))?;
        let parsed = ParsedCertificate::try_from(chain.own).map_err(|error| refused(&flaw(&error)))?;

        let hash = store.hash(chain, now.as_secs());
        let is_remembered = hash.as_ref().is_some_and(|hash| self.remembers(hash, now.as_secs()));
        if !is_remembered {
            let roots = store.roots_for(chain.own, &certificates, now.as_secs()).map_err(untried)?;
            // `is_listed` means that the store has the server's certificate itself, which then needs no chain. rustls
            // would usually refuse a self-signed one, because it claims to be a CA.
            if !roots.is_listed {
                let algorithms = self.algorithms.all;
                verify_server_cert_signed_by_trust_anchor(
                    &parsed,
                    &roots.in_date,
                    chain.intermediates,
                    now,
                    algorithms,
                )
                .map_err(|error| refused(&store.explain(&error, &certificates, &roots)))?;
            }
            if let Some(hash) = hash {
                self.remember(&hash, &roots.period);
            }
        }

        verify_server_name(&parsed, name).map_err(|error| refused(&wrong_name(&error, name)))
    }

    /// Whether an earlier child has verified the chain with this hash, and its roots are still valid.
    fn remembers(&self, hash: &str, now: u64) -> bool {
        self.trusted.0.iter().filter_map(|entry| period_of(entry, hash)).any(|period| period.contains(&now))
    }

    fn remember(&self, hash: &str, period: &RangeInclusive<u64>) {
        self.newly_trusted.get_or_init(|| format!("{hash} {} {}", period.start(), period.end()));
    }
}

/// Reads the period of the entry `HASH FROM UNTIL`, if it is the entry for `hash`.
fn period_of(entry: &str, hash: &str) -> Option<RangeInclusive<u64>> {
    let (from, until) = entry.strip_prefix(hash)?.trim_start().split_once(' ')?;
    Some(from.parse().ok()?..=until.parse().ok()?)
}

fn refused(why: &str) -> Outcome {
    fail(format!("certificate: {why}"))
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(store) = &self.store {
            self.verify(store, &Chain { own, intermediates }, name, now).map_err(refusal_error)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.store {
            Some(_) => verify_tls12_signature(message, own, signature, &self.algorithms),
            // Any certificate is accepted, so its key is not trusted, and a signature with that key would prove
            // nothing. Verifying it would also fail for old forms of certificates that rustls cannot read.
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
        let mut schemes = self.algorithms.supported_schemes();
        // The crypto library `ring` cannot verify these two schemes. They are offered only if any certificate is
        // accepted, because no signature is verified then. If they were always offered, a server with two keys might
        // pick the one that cannot be verified.
        if self.store.is_none() {
            schemes.extend([SignatureScheme::ECDSA_NISTP521_SHA512, SignatureScheme::ED448]);
        }
        schemes
    }
}
