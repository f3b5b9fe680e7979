//! `init`: prints a configuration with a new gossip key.
//!
//! If the options name a site, `complete` makes a file that is ready to install. Otherwise `commented` makes one for the
//! operator to edit. With `--output`, the new file keeps the key of the file that it replaces, and `earlier` makes sure that
//! no edit is lost. `install` calls [`text`] with the answers to its questions.

mod chat;
mod chat_url;
mod commented;
mod complete;
mod dns_handler;
mod earlier;
mod families;
pub mod nodes;
mod output;
mod provider;
mod separate_sites;
mod settings;
mod site;

use std::io::{self, Write};

use super::advice;
use crate::config::Config;
use crate::delivery::inputs::line::FIRST_FEW;
use crate::driver::disk::files;
use crate::driver::os::console::{fail, print};
use crate::driver::os::exit;
use crate::text::typed;
use crate::tools::lookup::limits;
use crate::wire::base64;
pub use chat::{Chat, SECRETS as CHAT_SECRETS};
use earlier::Earlier;
use nodes::Node;
pub use output::write_private;
pub use provider::Provider;

/// The file on the servers that holds the DNS provider's secrets.
pub const DNS_SECRETS: &str = "/etc/picored/dns.env";

/// The options of `init`. `install` fills them in from the answers to its questions.
#[derive(Debug, Default, PartialEq)]
pub struct InitOptions {
    /// The site's names. The first may be the URL of the page to check.
    pub names: Vec<String>,
    /// The file to write instead of standard output. If it exists, its gossip key is kept.
    pub output: Option<String>,
    /// The name of the DNS provider.
    pub dns: Option<String>,
    /// The primary name server for `nsupdate`, or the API's URL for `powerdns`.
    pub dns_server: Option<String>,
    /// The DNS zone of the names. Without it, the handler asks the provider.
    pub zone: Option<String>,
    /// The records' TTL in seconds. The handler's dry run tests whether the provider allows it.
    pub ttl: Option<u32>,
    /// Whether the handler may lower the TTL at Cloudflare. Only `install` sets it, after asking the operator.
    pub lowers_ttl: bool,
    /// The addresses that get alerts by mail.
    pub mail: Vec<String>,
    /// The chat that gets alerts.
    pub chat: Option<Chat>,
    /// The text that the check looks for. Only `install` sets it, because it can fetch the page.
    pub body_contains: Option<String>,
    /// Further keys of the check, with their values as JSON. `install` finds out which the site needs.
    pub check_settings: Vec<(&'static str, String)>,
    /// The name of the primary server. The other servers are its read-only standbys.
    pub primary: Option<String>,
    /// How many servers are in DNS at a time. Only `install` sets it. Otherwise a large group gets the proposed value.
    pub publish_max: Option<usize>,
    /// The data that the standbys copy from the primary.
    pub copy: Vec<String>,
    /// The command that restarts the application.
    pub role_command: Option<String>,
    /// Whether to add the handler that closes the port while the app is down.
    pub refuse: bool,
    /// Whether each domain among the names is a site of its own.
    pub each: bool,
    /// The folder for the status page.
    pub status_page: Option<String>,
    /// The servers, with their addresses.
    pub nodes: Vec<Node>,
    /// This server's name, by default the host name. Like `join`, it is used only if no site is given.
    pub node: Option<String>,
    /// The addresses of the servers, for the setting `join`.
    pub join: Vec<String>,
}

impl InitOptions {
    /// The `publish_max` for a large group. `None` for a small cluster, and for a site with a primary.
    pub fn proposed_publish_max(&self) -> Option<usize> {
        let is_large = self.nodes.len().max(self.join.len()) > FIRST_FEW;
        if is_large && self.primary.is_none() { Some(advice::PROPOSED_PUBLISH_MAX) } else { None }
    }

    /// The `publish_max` that the file gets, unless it has a primary.
    fn chosen_publish_max(&self) -> Option<usize> {
        self.publish_max.or(self.proposed_publish_max())
    }
}

/// A configuration file that has not been written yet.
struct NewFile {
    text: String,
    /// The warnings for the operator, and what is left to do.
    advice: String,
}

/// Runs the command, and returns the exit code.
pub fn init(options: &InitOptions) -> u8 {
    let NewFile { text, mut advice } = match new_file(options) {
        Ok(file) => file,
        Err(error) => return fail(exit::USAGE, &error),
    };
    if let Some(chat) = &options.chat {
        if let Some(warning) = chat.warning() {
            advice += &format!("Warning: {warning}\n");
        }
        match output::keep_chat_url(chat, options.output.as_deref()) {
            Ok(said) => advice.insert_str(0, &said),
            Err(error) => return fail(exit::SYSTEM, &format!("chat.env: {}", files::reason(&error))),
        }
    }
    let mut code = exit::DONE;
    if let Some(path) = &options.output {
        match output::replace(path, &text) {
            // `true` means that there was an earlier file.
            Ok(true) => advice += &format!("The gossip key was kept. Your earlier file is now {path}.old.\n"),
            Ok(false) => {}
            Err(error) => return fail(exit::SYSTEM, &format!("{}: {}", typed(path), files::reason(&error))),
        }
    } else {
        // A file for a given site is installed as it is, and has the key in it. So if the output is redirected to a
        // file, only its owner may read that.
        if !options.names.is_empty() {
            output::protect_stdout();
        }
        code = print(&text);
    }
    let _ = io::stderr().write_all(advice.as_bytes());
    code
}

/// The text of a valid configuration with a new key.
pub fn text(options: &InitOptions) -> Result<String, String> {
    new_file(options).map(|file| file.text)
}

/// Makes and validates the new file, but writes nothing. With `--output`, it takes over the key of the existing file,
/// and fails if edits to that file would be lost.
fn new_file(options: &InitOptions) -> Result<NewFile, String> {
    let keys = format!("[\"{}\"]", keygen(None)?);
    let earlier_path = options.output.as_deref().filter(|path| output::has_content(path));
    // The earlier file's site for each DNS name, so that the sites keep their names.
    let site_names = earlier_path.and_then(|path| Earlier::read(path).ok()).map(|file| file.site_names());
    let mut file = if options.names.is_empty() {
        NewFile { text: commented::text(options, &keys), advice: String::new() }
    } else {
        complete::file(options, &keys, &site_names.unwrap_or_default())?
    };
    let config = validate(&file.text, &keys)?;
    for warning in limits::slow_failovers(&config) {
        file.advice.insert_str(0, &format!("Warning: {warning}\n"));
    }
    for note in advice::size_notes(&config) {
        file.advice.insert_str(0, &format!("Warning: {}\n", note.to_string().trim()));
    }

    if let Some(path) = &options.output {
        if output::has_content(path) {
            file.text = as_replacement_of(path, &file.text, &keys)?;
        }
        // Add the hashes by which a later `init` can tell whether the file was edited.
        file.text = earlier::stamped(&file.text);
    }
    Ok(file)
}

/// Returns `text` with the gossip key of the file at `path`, in place of the new `keys`. Fails if the operator's edits to
/// that file would be lost.
fn as_replacement_of(path: &str, text: &str, keys: &str) -> Result<String, String> {
    let refusal = |why: String| format!("--output {}: {why}; it was not replaced", typed(path));
    let earlier = Earlier::read(path).map_err(refusal)?;
    let text = text.replace(&format!("\"keys\": {keys}"), &earlier.key_setting().map_err(refusal)?);
    validate(&text, keys)?;
    earlier.check_replacement(path, &text)?;
    Ok(text)
}

/// Parses the generated `text`. `keys` stands in for the content of a `keys_file`, which exists only on the servers.
fn validate(text: &str, keys: &str) -> Result<Config, String> {
    let mut read_secret =
        |path: &str| Ok(if [DNS_SECRETS, CHAT_SECRETS].contains(&path) { "" } else { keys }.into());
    // "fra1" is a stand-in for the node's default name, and `Ok(())` says that the file's permissions allow it to hold
    // keys.
    Config::parse(text, "fra1", Ok(()), &mut read_secret).map_err(|problems| {
        let lines: String = problems.iter().map(|it| format!("\n  {}: {}", it.path, it.text)).collect();
        format!("these options would make an invalid file:{lines}")
    })
}

/// Returns a gossip key in base64. It has 32 random bytes, unless `from_raw` is given. That is a key as plain text of
/// 16, 24 or 32 characters, the form in which picored's predecessor PicoRed had it.
pub fn keygen(from_raw: Option<&str>) -> Result<String, String> {
    if let Some(raw) = from_raw {
        return match raw.len() {
            16 | 24 | 32 => Ok(base64::encode(raw.as_bytes())),
            n => Err(format!("the raw key is {n} bytes long; keys have 16, 24 or 32")),
        };
    }
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| format!("the kernel gave no random bytes: {error}"))?;
    Ok(base64::encode(&bytes))
}

/// The text as a JSON string.
fn quote(text: &str) -> String {
    serde_json::to_string(&serde_json::Value::from(text)).unwrap_or_default()
}

#[cfg(test)]
mod tests;
