//! Finds out how the operator's own `server` blocks answer a CA's challenges, so that the relay can go on doing the same.
//!
//! For example, `location /.well-known/acme-challenge/ { root /var/www/acme; }` means that the ACME client puts its tokens into
//! `/var/www/acme/.well-known/acme-challenge`. A location may also answer with a rule of its own, such as `proxy_pass`.

use crate::tools::web::facts::challenges::{CHALLENGE_WORD, CHALLENGES, Challenges, trimmed};
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::servers::directives::Directive;

/// Adds the ways in which one `server` block answers challenges to `challenges`: the folders from which it serves
/// tokens, and whether it has a rule of its own.
pub fn add(server: &Directive, challenges: &mut Challenges) {
    if let Some(root) = site_root(server) {
        for name in server.children("server_name").iter().flat_map(|list| &list.words[1..]) {
            challenges.webroots.insert(name.to_ascii_lowercase(), root.into());
        }
    }
    for location in server.find("location") {
        let path = trimmed(location.word(location.words.len() - 1));
        if !path.contains(CHALLENGE_WORD) && !path.ends_with(".well-known") {
            continue;
        }

        match token_folder(server, location, path) {
            Some(folder) => challenges.folders.push(folder),
            None => challenges.has_rules |= has_own_answer(location),
        }
    }
}

/// Guesses which certificates are renewed through this block, for an ACME client that picored cannot see. The result
/// has a renewal for each combination of a host name of the block and a folder from which it serves tokens.
pub fn renewals(server: &Directive) -> Vec<Renewal> {
    let mut challenges = Challenges::default();
    add(server, &mut challenges);

    let mut renewals = Vec::new();
    for name in server.children("server_name").iter().flat_map(|list| &list.words[1..]) {
        for folder in &challenges.folders {
            renewals.push(Renewal::new("the ACME client", name, folder));
        }
    }
    renewals
}

/// The `root` of the block's `location /`, or else of the block itself.
fn site_root(server: &Directive) -> Option<&str> {
    let mut blocks = server.children("location");
    blocks.retain(|location| location.word(1) == "/");
    blocks.push(server);
    let root = blocks.into_iter().find_map(|block| block.children("root").first().copied())?;
    Some(trimmed(root.word(1)))
}

/// The folder from which the location for this URL `path` serves tokens, if it does.
fn token_folder(server: &Directive, location: &Directive, path: &str) -> Option<String> {
    // The `root` of the `server` block counts too, but only for a location that is made for the challenges and serves
    // plain files.
    let mut roots = location.children("root");
    if path.contains(CHALLENGE_WORD) && !has_own_answer(location) {
        roots.extend(server.children("root"));
    }

    // nginx appends the whole URL path to a `root`, but only the part after the location's path to an `alias`.
    if let Some(root) = roots.first() {
        return Some([trimmed(root.word(1)), CHALLENGES].concat());
    }
    let alias = *location.children("alias").first()?;
    Some([trimmed(alias.word(1)), CHALLENGES.strip_prefix(path)?].concat())
}

/// Whether the location answers in another way than with the files below its `root`.
fn has_own_answer(location: &Directive) -> bool {
    let mut names = location.block.iter().map(|directive| directive.word(0));
    names.any(|name| name == "return" || name == "alias" || name.ends_with("_pass"))
}
