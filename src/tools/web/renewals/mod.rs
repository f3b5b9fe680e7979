//! Finds out whether this server can renew its certificates, whichever server of the site the CA contacts.
//!
//! The CA requests a *token*, a file that the ACME client has written, to see who controls a name. The *relay*
//! (etc/docs/certificates.md) lets every server fetch that file from the one that renews. This file finds the renewals, and
//! has the entry points for deploy, `install` and the daemon. `survey` collects what the relay is made from, and `relay_test`
//! tests it.

mod relay_test;
mod shared_names;
mod survey;

use std::path::Path;

use crate::config::Config;
use crate::encoding::json;
use crate::tools::host::program;
use crate::tools::roster;
use crate::tools::web::facts::learned::{Renewal, Renewals};
use crate::tools::web::report::warning;
use crate::tools::web::servers::WebServers;
pub use shared_names::relay_addresses;
pub use survey::survey;

/// The internal command that runs [`list`].
pub const RENEWALS: &str = "__renewals";

/// Finds the names whose certificates this server renews over HTTP. Only root can read the files of some ACME clients.
pub fn find() -> Vec<Renewal> {
    program::script_output(include_str!("../acme-clients.sh"))
        .lines()
        .filter_map(parse_renewal)
        .chain(WebServers::find(None).renewals())
        .collect()
}

/// Reads a line `CLIENT NAME SOURCE` that `acme-clients.sh` has printed. SOURCE says where the client puts its tokens.
fn parse_renewal(line: &str) -> Option<Renewal> {
    let (client, rest) = line.split_once(' ')?;
    let (name, source) = rest.split_once(' ')?;
    Some(Renewal::new(client, name, source))
}

/// The names of the servers that are known to make one of this server's renewals fail, for the daemon. A server that
/// does not answer is left out. `path` is the configuration file.
pub fn failing_servers(path: &Path) -> Vec<String> {
    let renewals = find();
    if renewals.is_empty() {
        return Vec::new();
    }
    let Ok((config, _)) = roster::load(path) else { return Vec::new() };
    let Some(survey) = survey(&config, &renewals) else { return Vec::new() };

    // `survey.names` has the host names that this server shares with others. Only their renewals depend on other
    // servers.
    if !renewals.iter().any(|renewal| survey.names.contains(&renewal.name)) {
        return Vec::new();
    }
    survey.faults.into_iter().filter(|fault| fault.is_certain).map(|fault| fault.server).collect()
}

/// The output of `picored __renewals FILE`: this server's renewals and the result of the relay's test, as JSON. It is
/// `null` if this server shares no host name with another.
pub fn list(path: &Path) -> Result<String, String> {
    let (config, _) = roster::load_staged(path).map_err(|error| error.text(""))?;
    Ok(json::text(&survey(&config, &find())) + "\n")
}

impl Renewals {
    /// Surveys this server with the configuration at `path`, as `__renewals` does for deploy.
    pub fn of(path: &Path) -> Result<Self, String> {
        Ok(json::read(&list(path)?).unwrap_or_default())
    }

    /// Surveys this server without testing the relay.
    pub fn untested(config: &Config) -> Self {
        json::read(&json::text(&survey::survey_without_test(config, &find()))).unwrap_or_default()
    }

    /// Tests the relay, and returns the result for the operator. The error is a warning. It is `None` if this server shares no
    /// name.
    pub fn test_relay(config: &Config) -> Option<Result<String, String>> {
        let faults = survey(config, &find())?.faults;
        let faults = Vec::from_iter(faults.iter().map(|fault| format!("{}: {}", fault.server, fault.text)));

        let heading =
            "certificates may fail to renew. See certificates.md for what each server needs at port 80.";
        let success = "Certificates can renew: every server passes the CA's request on to this one.";
        Some(warning(heading, &faults).map_or_else(|| Ok(success.into()), Err))
    }
}
