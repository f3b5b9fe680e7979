//! Parses a configuration on a machine that lacks the files of secrets that it names, such as the operator's workstation.
//!
//! The parser asks for the content of each such file, and gets a made-up one. `check-config`, `install` and deploy use this.

use std::path::Path;

use crate::config::Config;
use crate::driver::disk::files::{self, LoadError, LoadErrorKind};
use crate::encoding::json;
use crate::tools::setup::init;

/// The internal command `__list FILE`, with which `scripts/deploy` calls [`list`].
pub const LIST: &str = "__list";

/// Reads the file of secrets at the path `secret`, or makes up its content if this machine does not have it. `path` is
/// the configuration.
pub fn read_or_make_up(path: &Path, secret: &str) -> Result<String, String> {
    if Path::new(secret).exists() { files::read_secret(secret) } else { stand_in(path, secret) }
}

/// Makes up valid content for the file `secret`, which the configuration at `path` names. That is a random key for the
/// `keys_file`, and nothing for a handler's `env_file`.
pub fn stand_in(path: &Path, secret: &str) -> Result<String, String> {
    let file = json::read::<serde_json::Value>(&files::read_config(path)?.0).unwrap_or_default();
    let has_keys = file["keys_file"].as_str() == Some(secret);
    Ok(if has_keys { format!("[\"{}\"]", init::keygen(None)?) } else { String::new() })
}

/// Returns a line `server NAME ADDRESS` for each entry of `nodes`, and `secret PATH` for each file of secrets. Those files
/// are on the servers, so they are not read.
pub fn list(path: &Path) -> Result<String, String> {
    let (text, _) = files::read_config(path).map_err(|why| format!("{}: {why}", path.display()))?;
    let mut secrets = String::new();
    let mut note_secret = |secret: &str| {
        secrets += &format!("secret {secret}\n");
        stand_in(path, secret)
    };
    // "host" is a stand-in for the node's default name, and `Ok(())` says that the file's permissions allow it to hold
    // keys.
    let config = Config::parse(&text, "host", Ok(()), &mut note_secret).map_err(|problems| {
        LoadError { path: path.into(), kind: LoadErrorKind::Problems(problems) }.text("")
    })?;

    let mut lines = String::new();
    for server in &config.servers {
        let addr = server.host.as_deref().map(String::from).or(server.addrs.first().map(ToString::to_string));
        let addr = addr.unwrap_or("-".into());
        lines += &format!("server {} {addr}\n", server.name);
    }
    Ok(lines + &secrets)
}
