//! An entry of an app's `copy`.

use crate::safety::ranking::backup::AGE_PREFIX;

pub const FORMS: &str = "must be a folder such as \"/srv/uploads\", or like \"sqlite:/srv/site.db\", \"mariadb:NAME\", \
    \"postgresql:NAME\" or \"age:/usr/local/bin/lag\"";
/// Both databases allow 63 characters, and a copy adds a prefix.
const NAME_MAX: usize = 50;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Data<'a> {
    Folder(&'a str),
    Sqlite(&'a str),
    MariaDb(&'a str),
    PostgreSql(&'a str),
    /// A program that tells the age of the operator's own copy.
    Age(&'a str),
}

impl<'a> Data<'a> {
    pub fn parse(text: &'a str) -> Option<Self> {
        let path = |path: &'a str| {
            Some(path).filter(|path| path.starts_with('/') && !path.contains(char::is_control))
        };
        let name = |name: &'a str| {
            let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
            (is_plain && (1..=NAME_MAX).contains(&name.len()) && !name.starts_with('-')).then_some(name)
        };

        match text.split_at(text.find(':').map_or(0, |at| at + 1)) {
            ("sqlite:", rest) => path(rest).map(Self::Sqlite),
            ("mariadb:", rest) => name(rest).map(Self::MariaDb),
            ("postgresql:", rest) => name(rest).map(Self::PostgreSql),
            (AGE_PREFIX, rest) => path(rest).map(Self::Age),
            _ => path(text).map(Self::Folder),
        }
    }
}
