//! The certificates with which a web server verifies its peers.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::check::https::BUNDLES;
use crate::tools::web::place::Place;

pub const HASHED_FOLDER: &str = "/etc/ssl/certs";
const PEM_BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const PEM_END: &str = "-----END CERTIFICATE-----";

#[derive(Serialize, Deserialize)]
pub struct Trust {
    /// The path of the system's trust store.
    pub bundle: String,
    /// All certificates to trust, unless the bundle is just that.
    private: Option<String>,
    /// If the system has a hashed folder: those that it lacks, and at least one.
    unhashed: Option<String>,
    /// The bundle's certificates, for a container. Its next image may lack the file, and then it would not start.
    copy: Option<String>,
}

impl Trust {
    /// Takes each site's `ca_file`.
    pub fn new(ca_files: &[Option<&str>], is_for_container: bool) -> Self {
        let bundle = BUNDLES.into_iter().find(|path| Path::new(path).exists()).unwrap_or(BUNDLES[0]);
        let paths = BTreeSet::from_iter(ca_files.iter().map(|path| path.unwrap_or(bundle)));
        let wanted = Vec::from_iter(paths.iter().flat_map(|path| certificates(path.as_ref())));
        let private = ca_files.iter().any(Option::is_some).then(|| wanted.concat());

        let hashed = Place::Host.matching(&Path::new(HASHED_FOLDER).join("*.0")).unwrap_or_default();
        let hashed = Vec::from_iter(hashed.iter().flat_map(|path| certificates(path)));
        let uses_folder = paths.contains(bundle) && !hashed.is_empty() && !is_for_container;
        let lacking = wanted.iter().skip(1).filter(|one| !hashed.contains(one));
        let unhashed = uses_folder.then(|| wanted.iter().take(1).chain(lacking).cloned().collect());

        let copy = (is_for_container && private.is_none()).then(|| wanted.concat());
        Self { bundle: bundle.into(), private, unhashed, copy }
    }

    /// A web server refuses a file without certificates.
    pub fn private(&self) -> Option<&str> {
        self.private.as_deref().filter(|pem| !pem.is_empty())
    }

    pub fn copy(&self) -> Option<&str> {
        self.copy.as_deref().filter(|pem| !pem.is_empty())
    }

    pub fn unhashed(&self) -> Option<&str> {
        self.unhashed.as_deref().filter(|pem| !pem.is_empty())
    }
}

/// The copies are readable by all, and the file may also hold a key.
fn certificates(path: &Path) -> Vec<String> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let bodies = text.split(PEM_BEGIN).skip(1).filter_map(|rest| rest.split_once(PEM_END));
    bodies.map(|(body, _)| format!("{PEM_BEGIN}{body}{PEM_END}\n")).collect()
}
