//! The arguments of `picored init`, which writes a configuration.
//!
//! It has two forms. `init example.com --dns …` names one or more sites, and takes the options that describe a site. `init`
//! without a site takes `--node` and `--join` instead.

use super::raw::{RawArgs, wrong_words};
use crate::tools::setup::{Chat, InitOptions, parse_nodes};

/// The options that need the name of a site.
const SITE_OPTIONS: &[&str] =
    &["dns", "dns-server", "zone", "ttl", "mail", "chat", "primary", "copy", "refuse", "each", "status-page"];
/// The options that cannot be used with the name of a site.
const SITELESS_OPTIONS: &[&str] = &["node", "join"];

/// Builds the options of `init`. `words` are the sites' names.
pub fn options(words: &[String], args: &RawArgs) -> Result<InitOptions, String> {
    let options_of_other_form = if words.is_empty() { SITE_OPTIONS } else { SITELESS_OPTIONS };
    if args.has_any(options_of_other_form) {
        // The error is the usage line of `init`. It quotes no word, so the second argument is empty.
        return Err(wrong_words("init", ""));
    }
    if args.value("node").is_some_and(|name| name.contains('=')) {
        return Err("--node takes one name; did you mean --nodes?".into());
    }
    if args.has("nodes") && args.has("join") {
        return Err("use either --nodes or --join".into());
    }

    let ttl = args.value("ttl").map(|secs| secs.parse()).transpose();
    Ok(InitOptions {
        names: site_names(words),
        output: args.value("output"),
        dns: args.value("dns"),
        dns_server: args.value("dns-server"),
        zone: args.value("zone"),
        ttl: ttl.map_err(|_| "--ttl takes whole seconds, such as 30")?,
        mail: args.list("mail"),
        chat: args.value("chat").map(|url| Chat::new(&url)),
        // The command line has no options for these four.
        lowers_ttl: false,
        publish_max: None,
        body_contains: None,
        check_settings: Vec::new(),
        each: args.has("each"),
        status_page: args.value("status-page"),
        primary: args.value("primary").map(|name| name.trim().into()),
        copy: args.list("copy"),
        role_command: None,
        refuse: args.has("refuse"),
        nodes: parse_nodes(&args.list("nodes"))?,
        node: args.value("node"),
        join: args.list("join"),
    })
}

/// Returns the sites' names. One word may list several, with commas or spaces between them. A word with a slash is a
/// URL and stays whole, because its path may contain a comma. An empty word is passed on as an empty name.
fn site_names(words: &[String]) -> Vec<String> {
    let mut names = Vec::new();
    for word in words {
        if word.is_empty() || word.contains('/') {
            names.push(word.clone());
        } else {
            names.extend(word.split([',', ' ']).filter(|part| !part.is_empty()).map(String::from));
        }
    }
    names
}
