//! Opens and reads a file of certificates and keys, and words the errors about it. `file_contents.rs` parses the bytes.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;

use super::file_contents::CertificatesAndKeys;
use crate::driver::net::error_text;
use crate::limits::REASON_MAX;
use crate::text::shortened;

/// The size of the largest file that is read into memory. Debian's whole trust store has about 220 kB.
const FILE_MAX: u64 = 4 << 20;

/// The error for a file without any certificate.
const NO_CERTIFICATE: &str =
    "has no certificate in PEM or DER format; name a file with the line BEGIN CERTIFICATE";

/// An open file of certificates and keys.
#[derive(Debug)]
pub struct CertificateFile {
    file: File,
    pub metadata: Metadata,
    /// What a message calls the file, before its path, such as `"ca_file"` or `the trust store`.
    role: &'static str,
    path: Box<str>,
}

impl CertificateFile {
    pub fn open(role: &'static str, path: &str) -> Result<Self, String> {
        let failed = |error: io::Error| complaint(role, path, &error_text(&error));
        // A named pipe would block here for ever.
        let flags = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
        let file = File::options().read(true).custom_flags(flags).open(path).map_err(failed)?;
        Ok(Self { metadata: file.metadata().map_err(failed)?, file, role, path: path.into() })
    }

    /// Reads and parses the file. Fails unless it has at least one certificate.
    pub fn read(&self) -> Result<CertificatesAndKeys, String> {
        let size = self.metadata.len();
        if !self.metadata.is_file() {
            return Err(self.complaint("is not a regular file; name one file with the certificates"));
        }
        if size > FILE_MAX {
            let why = format!("is larger than {} MiB; keep only the certificates you need", FILE_MAX >> 20);
            return Err(self.complaint(&why));
        }
        let mut bytes = Vec::with_capacity(size as usize);
        let read = (&self.file).take(size).read_to_end(&mut bytes);
        read.map_err(|error| self.complaint(&error_text(&error)))?;
        let contents = CertificatesAndKeys::parse(bytes);
        match contents.certificates.is_empty() {
            true => Err(self.complaint(contents.certificate_flaw.unwrap_or(NO_CERTIFICATE))),
            false => Ok(contents),
        }
    }

    /// Formats an error about this file, as `ROLE PATH: WHY`.
    pub fn complaint(&self, why: &str) -> String {
        complaint(self.role, &self.path, why)
    }
}

/// Formats an error about the file. A long path is shortened, so that the advice fits into [`REASON_MAX`] bytes.
fn complaint(role: &str, path: &str, why: &str) -> String {
    // The 3 is for the two spaces and the colon.
    format!("{role} {}: {why}", shortened(path, REASON_MAX.saturating_sub(role.len() + why.len() + 3)))
}
