//! The root certificates that a check trusts: those in the setting `ca_file`, or else the system's.
//!
//! The file is read only after the server has sent its chain of certificates. Of its roots, we keep those that a
//! certificate of the chain names as its issuer. We also drop the roots that are expired or not valid yet, because
//! rustls does not check a root's dates.

use core::ops::RangeInclusive;
use std::os::unix::fs::MetadataExt;

use super::certificate::Certificate;
use super::certificate_text::{check_dates, flaw, unknown_issuer};
use super::file::CertificateFile;
use crate::check::https::BUNDLES;
use crate::wire::base64;
use ring::digest;
use rustls::pki_types::CertificateDer;
use rustls::{Error, RootCertStore};

/// The open file with the trusted root certificates.
#[derive(Debug)]
pub struct TrustStore {
    file: CertificateFile,
    /// Whether the file is the system's, and not `ca_file`.
    is_system: bool,
}

/// The certificates that a server has sent.
pub struct Chain<'a> {
    /// The server's own certificate.
    pub own: &'a CertificateDer<'a>,
    pub intermediates: &'a [CertificateDer<'a>],
}

impl<'a> Chain<'a> {
    fn iter(&self) -> impl Iterator<Item = &'a CertificateDer<'a>> {
        [self.own].into_iter().chain(self.intermediates)
    }

    /// Parses the certificates up to the first malformed one.
    pub fn parse(&self) -> Vec<Certificate<'a>> {
        self.iter().map_while(|der| Certificate::parse(der)).collect()
    }
}

/// The roots in the trust store that one chain can use.
pub struct Roots {
    /// Those of the roots that are valid now.
    pub in_date: RootCertStore,
    /// The Unix times at which all of `in_date` are valid.
    pub period: RangeInclusive<u64>,
    /// Whether the store has the server's certificate itself.
    pub is_listed: bool,
    /// Why a root that the chain may need was left out.
    left_out: Option<String>,
}

impl TrustStore {
    /// Opens `ca_file`, or else the system's trust store.
    pub fn open(ca_file: Option<&str>) -> Result<Self, String> {
        if let Some(path) = ca_file {
            return Ok(Self { file: CertificateFile::open("\"ca_file\"", path)?, is_system: false });
        }
        let file = BUNDLES
            .into_iter()
            .find_map(|path| CertificateFile::open("the trust store", path).ok())
            .ok_or("this machine has no trust store; install ca-certificates, or set \"ca_file\"")?;
        Ok(Self { file, is_system: true })
    }

    /// Picks the roots for `chain`, which begins with the server's certificate `own`.
    pub fn roots_for(&self, own: &[u8], chain: &[Certificate<'_>], now: u64) -> Result<Roots, String> {
        let contents = self.file.read()?;
        // `certificate_flaw` says why a part of the file could not be read. That part of `ca_file` may have been the
        // root that is needed. It is reported only if no root is found.
        let file_flaw = if self.is_system { None } else { contents.certificate_flaw };
        let mut left_out = file_flaw.map(|flaw| format!("its issuer is not in \"ca_file\", which {flaw}"));
        let mut in_date = RootCertStore::empty();
        let mut from = 0;
        let mut until = u64::MAX;

        for der in &contents.certificates {
            let Some(root) = Certificate::parse(der) else { continue };
            if !chain.iter().any(|certificate| certificate.issuer == root.subject) {
                continue;
            }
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

    /// Hashes everything that the verification of a chain depends on, except the roots' dates. For the trust store it
    /// hashes the file's metadata instead of its content, so that the file need not be read. Returns `None` if a
    /// certificate is malformed.
    pub fn hash(&self, chain: &Chain<'_>, now: u64) -> Option<String> {
        let mut hash = digest::Context::new(&digest::SHA256);
        let file = &self.file.metadata;
        let version =
            format!("{} {} {} {} {}", file.dev(), file.ino(), file.len(), file.ctime(), file.ctime_nsec());
        hash.update(version.as_bytes());

        for der in chain.iter() {
            let is_in_date = check_dates(&Certificate::parse(der)?, now).is_ok();
            hash.update(format!(" {is_in_date} {}:", der.len()).as_bytes());
            hash.update(der);
        }
        Some(base64::encode(hash.finish().as_ref()))
    }

    /// Says why rustls has refused `chain` with these `roots`.
    pub fn explain(&self, error: &Error, chain: &[Certificate<'_>], roots: &Roots) -> String {
        match (chain, &roots.left_out) {
            ([only], _) if only.is_self_signed() => {
                "it is self-signed; name it in \"ca_file\", or set \"any_certificate\"".into()
            }
            // No usable root was found, and we know why one was left out.
            (_, Some(why)) if roots.in_date.is_empty() => why.clone(),
            ([.., last], _) if roots.in_date.is_empty() => unknown_issuer(last, self.is_system),
            _ => flaw(error),
        }
    }
}
