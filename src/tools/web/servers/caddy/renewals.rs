//! Finds the certificates that Caddy renews by itself, from the files that it has stored.
//!
//! Each certificate has a folder `certificates/ISSUER/NAME` in Caddy's data. Caddy does not record which challenge it has used, so
//! that is inferred from its configuration.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::tools::host::users;
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::servers::adapter::WebInstance;
use crate::tools::web::servers::directives::Directive;

/// The renewals that could need the relay. `tree` is the Caddyfile.
pub fn find(caddy: &WebInstance, tree: &Directive) -> Vec<Renewal> {
    // A Caddy that is not running renews nothing, and one with a DNS challenge needs no relay.
    if caddy.process.is_none() || uses_dns_challenge(caddy) {
        return Vec::new();
    }
    // Without the HTTP challenge, Caddy uses TLS-ALPN, which cannot be relayed (`OTHER`). Otherwise it answers at port
    // 80 itself.
    let source = if tree.has("disable_http_challenge") { Renewal::OTHER } else { Renewal::AT_PORT_80 };
    certificate_names(caddy).iter().map(|name| Renewal::new("Caddy", name, source)).collect()
}

/// Whether the configuration that Caddy has saved as JSON has a DNS challenge.
fn uses_dns_challenge(caddy: &WebInstance) -> bool {
    let folders = own_folders(caddy, "XDG_CONFIG_HOME", ".config");
    let saved = folders.iter().find_map(|folder| caddy.place.text(&folder.join("autosave.json")).ok());
    saved.is_some_and(|saved| saved.contains(r#""dns":{"#))
}

/// The host names for which Caddy has stored a certificate from a public CA.
fn certificate_names(caddy: &WebInstance) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for folder in own_folders(caddy, "XDG_DATA_HOME", ".local/share") {
        let paths = caddy.place.matching(&folder.join("certificates/*/*")).unwrap_or_default();
        names.extend(paths.iter().filter_map(|path| public_name(path)).map(String::from));
    }
    names
}

/// The name of the certificate in this folder, unless its issuer is `local`, which is Caddy's own CA.
fn public_name(folder: &Path) -> Option<&str> {
    let issuer = folder.parent()?.file_name()?;
    if issuer == "local" { None } else { folder.file_name()?.to_str() }
}

/// The folders in which Caddy may keep its own files, by the XDG specification. The first is `$VARIABLE/caddy`, if
/// Caddy has that variable. The others are `HOME/BELOW_HOME/caddy`, for each home folder that Caddy may have.
fn own_folders(caddy: &WebInstance, variable: &str, below_home: &str) -> Vec<PathBuf> {
    let mut homes = Vec::from_iter(path_in_variable(caddy, "HOME"));
    homes.push("/var/lib/caddy".into());
    homes.extend(users::find("root").map(|root| PathBuf::from(root.home)));

    let mut parents = Vec::from_iter(path_in_variable(caddy, variable));
    parents.extend(homes.iter().map(|home| home.join(below_home)));
    parents.iter().map(|parent| parent.join("caddy")).collect()
}

/// The value of one of Caddy's environment variables, if that is an absolute path.
fn path_in_variable(caddy: &WebInstance, name: &str) -> Option<PathBuf> {
    let path = PathBuf::from(caddy.process.as_ref()?.variable(name)?);
    if path.is_absolute() { Some(path) } else { None }
}
