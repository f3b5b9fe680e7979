//! Decides whether a visitor would accept the server's certificate, and says why not.
//!
//! rustls verifies the chain. This file only picks the roots: it reads the trust store once the chain has arrived, and
//! keeps those that the chain names as an issuer and that are in date. rustls ignores a root's dates.
//!
//! Verifying a chain is half of a check's cost. So the daemon keeps a hash of each chain that has passed, and gives
//! those hashes to the next child. A chain that is *remembered* in this way is not verified again, but its dates and the
//! server's name still are.

use core::fmt;
use core::ops::RangeInclusive;
use core::time::Duration;
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, OnceLock};

use crate::check::attempt::{Outcome, Tls};
use crate::check::https::{BUNDLES, Trusted};
use crate::text::{rfc3339, shortened};
use crate::wire::base64;
use ring::digest;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme};

use crate::https::certificate::Certificate;
use crate::https::file::CertificateFile;

/// The length in bytes at which a name in a message is cut, so that the advice still fits.
const NAME_MAX: usize = 50;

/// Verifies the certificate chain of one connection.
#[derive(Debug)]
pub struct Trust {
    /// The roots to trust. `None` accepts any certificate.
    store: Option<TrustStore>,
    algorithms: WebPkiSupportedAlgorithms,
    /// The chains that earlier children have verified. Each entry is `HASH FROM UNTIL`, with the Unix times between which
    /// its roots are valid.
    trusted: Trusted,
    /// The entry for the chain that this child has verified, for the daemon to remember.
    newly_trusted: OnceLock<String>,
}

#[derive(Debug)]
struct TrustStore {
    file: CertificateFile,
    is_system: bool,
}

/// The roots in the trust store that one chain can use.
struct Roots {
    in_date: RootCertStore,
    /// The Unix times at which all of `in_date` are valid.
    period: RangeInclusive<u64>,
    /// Whether the store has the server's certificate itself.
    is_listed: bool,
    /// Why a root that the chain may need was left out.
    left_out: Option<String>,
}

impl Trust {
    pub fn open(tls: &Tls, trusted: Trusted, algorithms: WebPkiSupportedAlgorithms) -> Result<Self, String> {
        let store = if tls.any_certificate { None } else { Some(TrustStore::open(tls.ca_file.as_deref())?) };
        Ok(Self { store, algorithms, trusted, newly_trusted: OnceLock::new() })
    }

    /// The hash of the server's chain and the period of its roots, if it is valid and was not known to be.
    pub fn newly_trusted(&self) -> Option<&str> {
        self.newly_trusted.get().map(String::as_str)
    }

    /// Whether an earlier child has verified the chain with this hash, and its roots are still valid.
    fn remembers(&self, hash: &str, now: u64) -> bool {
        let period = |entry: &str| {
            let (from, until) = entry.strip_prefix(hash)?.trim_start().split_once(' ')?;
            Some(from.parse::<u64>().ok()?..=until.parse().ok()?)
        };
        self.trusted.0.iter().any(|entry| period(entry).is_some_and(|period| period.contains(&now)))
    }

    fn verify(
        &self,
        store: &TrustStore,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Outcome> {
        let refuse = |why: String| Outcome::Fail(format!("certificate: {why}").into());
        let chain: Vec<_> =
            [own].into_iter().chain(others).map_while(|der| Certificate::parse(der)).collect();
        let first = chain.first().ok_or_else(|| refuse("it is malformed; issue it again".into()))?;
        check_dates(first, now.as_secs()).map_err(|why| refuse(format!("it {why}")))?;
        let parsed = ParsedCertificate::try_from(own).map_err(|error| refuse(flaw(&error)))?;
        let hash = store.hash(own, others, now.as_secs());
        if !hash.as_ref().is_some_and(|hash| self.remembers(hash, now.as_secs())) {
            let roots = store.roots_for(own, &chain, now.as_secs()).map_err(crate::https::untried)?;
            // A certificate that is itself in the store needs no chain. If it is self-signed, it usually claims to be
            // a CA, and rustls would refuse it for that.
            if !roots.is_listed {
                let all = self.algorithms.all;
                verify_server_cert_signed_by_trust_anchor(&parsed, &roots.in_date, others, now, all)
                    .map_err(|error| refuse(store.explain(&error, &chain, &roots)))?;
            }
            if let Some(hash) = hash {
                self.newly_trusted
                    .get_or_init(|| format!("{hash} {} {}", roots.period.start(), roots.period.end()));
            }
        }
        verify_server_name(&parsed, name).map_err(|error| refuse(wrong_name(&error, name)))
    }
}

impl TrustStore {
    /// Opens `ca_file`, or else the system's trust store.
    fn open(ca_file: Option<&str>) -> Result<Self, String> {
        if let Some(path) = ca_file {
            return Ok(Self { file: CertificateFile::open("\"ca_file\"", path)?, is_system: false });
        }
        let file = BUNDLES
            .into_iter()
            .find_map(|path| CertificateFile::open("the trust store", path).ok())
            .ok_or("this machine has no trust store; install ca-certificates, or set \"ca_file\"")?;
        Ok(Self { file, is_system: true })
    }

    /// Hashes everything that the verification of a chain depends on, except the roots' dates.
    fn hash(&self, own: &CertificateDer<'_>, others: &[CertificateDer<'_>], now: u64) -> Option<String> {
        let (file, mut hash) = (&self.file.metadata, digest::Context::new(&digest::SHA256));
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

    fn roots_for(&self, own: &[u8], chain: &[Certificate<'_>], now: u64) -> Result<Roots, String> {
        let contents = self.file.read()?;
        let flaw = if self.is_system { None } else { contents.certificate_flaw };
        let mut left_out = flaw.map(|flaw| format!("its issuer is not in \"ca_file\", which {flaw}"));
        let mut in_date = RootCertStore::empty();
        let mut from = 0;
        let mut until = u64::MAX;
        for der in &contents.certificates {
            let root =
                Certificate::parse(der).filter(|root| chain.iter().any(|link| link.issuer == root.subject));
            let Some(root) = root else { continue };
            if let Err(why) = check_dates(&root, now) {
                let place = if self.is_system { "the system's trust store" } else { "\"ca_file\"" };
                left_out = Some(format!("its CA in {place} {why}"));
            } else if in_date.add(der.clone()).is_ok() {
                from = from.max(root.not_before);
                until = until.min(root.not_after);
            }
        }
        let is_listed = contents.certificates.iter().any(|der| **der == *own);
        Ok(Roots { in_date, period: from..=until, is_listed, left_out })
    }

    fn explain(&self, error: &Error, chain: &[Certificate<'_>], roots: &Roots) -> String {
        match (chain, &roots.left_out) {
            ([only], _) if only.is_self_signed() => {
                "it is self-signed; name it in \"ca_file\", or set \"any_certificate\"".into()
            }
            (_, Some(why)) if roots.in_date.is_empty() => why.clone(),
            ([.., last], _) if roots.in_date.is_empty() => self.unknown_issuer(last),
            _ => flaw(error),
        }
    }

    fn unknown_issuer(&self, last: &Certificate<'_>) -> String {
        let name = last.issuer_name();
        let issuer = shortened(&name, NAME_MAX);
        if !self.is_system {
            format!("its issuer \"{issuer}\" is not in \"ca_file\"; or must the server send the whole chain?")
        } else if name.to_ascii_lowercase().starts_with("cloudflare origin") {
            "only Cloudflare trusts an origin certificate; name it, or Cloudflare's origin CA, in \"ca_file\""
                .into()
        } else {
            format!(
                "its issuer \"{issuer}\" is unknown; the server must send the whole chain (fullchain.pem), and a CA of \
                 your own needs \"ca_file\""
            )
        }
    }
}

/// Says why rustls refuses a certificate or its chain.
fn flaw(error: &Error) -> String {
    use CertificateError::*;
    const OTHER: &str =
        "its chain is not valid; `openssl verify` tells why. If that accepts it, use checks/https";
    let Error::InvalidCertificate(error) = error else { return OTHER.into() };
    let text = match error {
        ExpiredContext { not_after, .. } => {
            &format!("an intermediate expired on {}; renew the chain", date(not_after.as_secs()))
        }
        NotValidYetContext { .. } => "an intermediate is not valid yet; check this machine's clock",
        BadSignature => {
            "its chain is not valid: it is signed by another CA of the same name, or with RSA below 2048 bits; \
             check the server's chain and \"ca_file\""
        }
        UnsupportedSignatureAlgorithmContext { .. }
        | UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "its chain has an unsupported signature, such as P-521, SHA-1 or ECDSA with SHA-512; name the \
             certificate itself in \"ca_file\", or use checks/https"
        }
        InvalidPurposeContext { .. } => "it is not for servers; issue it with extendedKeyUsage=serverAuth",
        // rustls does not export the type of these errors.
        Other(OtherError(inner)) => match &*inner.to_string() {
            "UnsupportedCertVersion" => {
                "it or an intermediate is X.509 version 1; issue it with subjectAltName, or use checks/https"
            }
            "CaUsedAsEndEntity" => {
                "it is a CA's certificate; issue one with CA:FALSE, or name it in \"ca_file\""
            }
            _ => OTHER,
        },
        _ => OTHER,
    };
    text.into()
}

fn check_dates(certificate: &Certificate<'_>, now: u64) -> Result<(), String> {
    let &Certificate { not_before, not_after, .. } = certificate;
    if now > not_after {
        return Err(format!("expired on {}; renew it", date(not_after)));
    }
    if now < not_before {
        return Err(format!("is not valid before {}; check this machine's clock", date(not_before)));
    }
    Ok(())
}

fn wrong_name(error: &Error, name: &ServerName<'_>) -> String {
    let name = name.to_str();
    let Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }) = error else {
        return format!("it is not for {name}");
    };
    // rustls writes `DnsName("example.com")` and `IpAddress(192.0.2.1)`. Other kinds do not name a server.
    let names = presented.iter().filter_map(|it| it.strip_prefix("DnsName").or(it.strip_prefix("IpAddress")));
    let names: Vec<_> = names.map(|it| it.trim_matches(['(', '"', ')'])).collect();
    match names.is_empty() {
        true => format!("it has no name as subjectAltName; issue it with one for {name}"),
        false => format!("it is for {}, not for {name}", shortened(&names.join(", "), NAME_MAX)),
    }
}

fn date(unix: u64) -> String {
    let text = rfc3339(Duration::from_secs(unix));
    format!("{} at {} UTC", &text[..10], &text[11..16])
}

/// Carries the outcome of a refused certificate through rustls.
#[derive(Debug)]
struct RefusedCertificate(Outcome);

impl fmt::Display for RefusedCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.text())
    }
}

impl core::error::Error for RefusedCertificate {}

/// The outcome, if this error means that the certificate was refused.
pub fn refusal(error: &Error) -> Option<Outcome> {
    let Error::InvalidCertificate(CertificateError::Other(OtherError(inner))) = error else { return None };
    inner.downcast_ref::<RefusedCertificate>().map(|refusal| refusal.0.clone())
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
            Err(outcome) => {
                Err(CertificateError::Other(OtherError(Arc::new(RefusedCertificate(outcome)))).into())
            }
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
        let mut schemes = self.algorithms.supported_schemes();
        // ring cannot verify these two schemes, so they are offered only while any certificate is accepted. Otherwise a
        // server with two keys might pick the one that cannot be verified.
        if self.store.is_none() {
            schemes.extend([SignatureScheme::ECDSA_NISTP521_SHA512, SignatureScheme::ED448]);
        }
        schemes
    }
}
