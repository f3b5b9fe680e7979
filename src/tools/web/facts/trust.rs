//! The certificates with which a web server verifies its peers.
//!
//! A *peer* is a server that visitors are handed over to, by HTTPS. The system offers its trusted CAs in two forms. The
//! *bundle* is one file with all of them. The *hashed folder* has a file for each, named by a hash, so that OpenSSL loads
//! only those that it needs. A site can also name CAs of its own in `ca_file`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::check::https::BUNDLES;
use crate::tools::host::place::Place;

/// The system's hashed folder.
pub const HASHED_FOLDER: &str = "/etc/ssl/certs";
const PEM_BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const PEM_END: &str = "-----END CERTIFICATE-----";

/// The certificates of the trusted CAs, in each form that a web server may need. All but `bundle` are PEM texts.
#[derive(Serialize, Deserialize)]
pub struct Trust {
    /// The path of the system's bundle.
    pub bundle: String,
    /// All certificates to trust, if any site has a `ca_file`.
    private: Option<String>,
    /// The certificates to trust that the hashed folder lacks. The text has at least one certificate, because a web
    /// server refuses an empty file. `None` if the hashed folder is not used.
    unhashed: Option<String>,
    /// A copy of the bundle, for a web server in a container. It cannot rely on the bundle of its image: a later image
    /// may lack that, and then the web server would not start.
    copy: Option<String>,
}

impl Trust {
    /// Collects the certificates. `ca_files` has the `ca_file` of each site, or `None` for a site that uses the system's.
    pub fn new(ca_files: &[Option<&str>], is_for_container: bool) -> Self {
        let bundle = BUNDLES.into_iter().find(|path| Path::new(path).exists()).unwrap_or(BUNDLES[0]);
        let paths = BTreeSet::from_iter(ca_files.iter().map(|path| path.unwrap_or(bundle)));
        let wanted = Vec::from_iter(paths.iter().flat_map(|path| certificates(path.as_ref())));
        let private = if ca_files.iter().any(Option::is_some) { Some(wanted.concat()) } else { None };

        // The files in the hashed folder have names such as `4042bcee.0`.
        let hashed = Place::Host.matching(&Path::new(HASHED_FOLDER).join("*.0")).unwrap_or_default();
        let hashed = Vec::from_iter(hashed.iter().flat_map(|path| certificates(path)));
        // The folder is of use only if some site trusts the system's CAs. A container does not see it.
        let uses_folder = paths.contains(bundle) && !hashed.is_empty() && !is_for_container;
        let unhashed = if uses_folder { Some(first_and_missing(&wanted, &hashed)) } else { None };

        let copy = if is_for_container && private.is_none() { Some(wanted.concat()) } else { None };
        Self { bundle: bundle.into(), private, unhashed, copy }
    }

    /// All certificates to trust, if a site has a `ca_file`. Never empty, because a web server refuses a file without
    /// certificates.
    pub fn private(&self) -> Option<&str> {
        self.private.as_deref().filter(|pem| !pem.is_empty())
    }

    /// The copy of the bundle for a container, unless there is none or it is empty.
    pub fn copy(&self) -> Option<&str> {
        self.copy.as_deref().filter(|pem| !pem.is_empty())
    }

    /// The certificates that a web server needs besides the hashed folder. `None` if it should not use that folder.
    pub fn unhashed(&self) -> Option<&str> {
        self.unhashed.as_deref().filter(|pem| !pem.is_empty())
    }
}

/// The certificates in a PEM file. The rest is dropped, because the file may contain a key, and everyone can read our copies.
fn certificates(path: &Path) -> Vec<String> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let bodies = text.split(PEM_BEGIN).skip(1).filter_map(|rest| rest.split_once(PEM_END));
    bodies.map(|(body, _)| format!("{PEM_BEGIN}{body}{PEM_END}\n")).collect()
}

/// Joins the `wanted` certificates that `hashed` lacks. The first is always included, because a web server refuses an
/// empty file.
fn first_and_missing(wanted: &[String], hashed: &[String]) -> String {
    let missing = wanted.iter().skip(1).filter(|certificate| !hashed.contains(certificate));
    wanted.iter().take(1).chain(missing).cloned().collect()
}
