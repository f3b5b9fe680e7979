//! Reads the *trust store*, the certificates of the authorities that TLS trusts. As in curl, the variables
//! `CURL_CA_BUNDLE`, `SSL_CERT_FILE` and `SSL_CERT_DIR` can name other certificates than the system's.

use std::fs;
use std::path::{Path, PathBuf};

use crate::check::https::BUNDLES;
use crate::driver::disk::files::{head_of, reason};
use rustls::pki_types::CertificateDer;

use crate::dns::environment::Environment;
use crate::https::file_contents::CertificatesAndKeys;

/// The largest file of certificates that is read. Debian's bundle has about 220 kB.
const FILE_MAX: usize = 4 << 20;
/// How many files are read from `SSL_CERT_DIR`. Debian has about 300 entries.
const FILES_MAX: usize = 2_000;

/// The trusted certificates. The error is a message for the operator.
pub fn roots(environment: &Environment) -> Result<Vec<CertificateDer<'static>>, String> {
    let mut roots = Vec::new();

    // Read one bundle: the file that a variable names, or else the first of the usual system files that can be read.
    let named =
        ["CURL_CA_BUNDLE", "SSL_CERT_FILE"].into_iter().find_map(|name| Some((name, environment.get(name)?)));
    if let Some((variable, path)) = named {
        roots = read(Path::new(path)).map_err(|error| format!("{variable}: {path}: {}", reason(&error)))?;
    } else if let Some(system) = BUNDLES.iter().find_map(|path| read(Path::new(path)).ok()) {
        roots = system;
    }

    // `SSL_CERT_DIR` adds to the bundle, unless `CURL_CA_BUNDLE` is set.
    if environment.get("CURL_CA_BUNDLE").is_none() {
        for file in files_in(environment.get("SSL_CERT_DIR").unwrap_or_default()) {
            roots.extend(read(&file).unwrap_or_default());
        }
    }

    if roots.is_empty() {
        return Err(match named {
            Some((variable, path)) => format!("{variable}: {path} has no certificate"),
            None => "this machine's trust store has no certificate. Are ca-certificates installed?".into(),
        });
    }
    Ok(roots)
}

/// The files in `folders`, which are separated by colons.
fn files_in(folders: &str) -> Vec<PathBuf> {
    let entries = folders.split(':').filter_map(|folder| fs::read_dir(folder).ok()).flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| path.is_file()).take(FILES_MAX).collect()
}

fn read(path: &Path) -> std::io::Result<Vec<CertificateDer<'static>>> {
    Ok(CertificatesAndKeys::parse(head_of(path, FILE_MAX)?).certificates)
}
