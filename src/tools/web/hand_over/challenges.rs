//! Finds how the operator's own configuration answers ACME challenges, so that the relay does not hide that.

use serde::{Deserialize, Serialize};

use super::directives::Directive;

pub const CHALLENGES: &str = "/.well-known/acme-challenge";
const NAME: &str = "acme-challenge";

#[derive(Default, Serialize, Deserialize)]
pub struct Challenges {
    /// Those that it serves tokens from.
    pub folders: Vec<String>,
    /// It also answers in another way, such as by a proxy or a fixed text.
    pub has_rules: bool,
}

impl Challenges {
    pub fn find(nginx: &Directive, caddy: &Directive, apache: &str) -> Self {
        let mut found =
            Self { folders: Vec::new(), has_rules: caddy.all().iter().any(|one| one.mentions(NAME)) };

        // A folder of another customer's site must not answer for ours.
        let mut servers = nginx.children("server");
        servers.retain(|server| server.block.iter().any(|one| one.mentions("/etc/picored-")));
        for location in servers.iter().flat_map(|server| server.find("location")) {
            found.read_nginx(location);
        }
        for line in apache.lines().filter(|line| line.contains(NAME)) {
            found.read_apache(line);
        }
        found
    }

    fn read_nginx(&mut self, location: &Directive) {
        let path = trimmed(location.word(location.words.len() - 1));
        if !path.contains(NAME) && !path.ends_with(".well-known") {
            return;
        }

        if let Some(root) = location.children("root").first() {
            self.folders.push([trimmed(root.word(1)), CHALLENGES].concat());
        } else if let Some((alias, rest)) =
            location.children("alias").first().zip(CHALLENGES.strip_prefix(path))
        {
            self.folders.push([trimmed(alias.word(1)), rest].concat());
        } else {
            let answers = |name: &str| ["return", "alias"].contains(&name) || name.ends_with("_pass");
            self.has_rules |= location.block.iter().any(|one| answers(one.word(0)));
        }
    }

    fn read_apache(&mut self, line: &str) {
        match line.split_whitespace().map(trimmed).collect::<Vec<_>>()[..] {
            ["Alias", CHALLENGES, folder] => self.folders.push(folder.into()),
            // These only exempt the challenges from other rules.
            ["RewriteCond" | "<Directory", ..] | [_, _, "!" | "-", ..] => {}
            _ => self.has_rules = true,
        }
    }
}

fn trimmed(path: &str) -> &str {
    path.trim_matches('"').trim_start_matches("^~").trim_end_matches('/')
}
