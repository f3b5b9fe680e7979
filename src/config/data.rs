//! An entry of an app's `copy`.
//!
//! It names data that a standby copies from the primary: a folder or a database. With `age:`, the operator does the
//! copying, and picored only asks a program how old the copy is. With `except:`, it names what is left out of the others.

use crate::safety::ranking::publish_limit::AGE_PREFIX;

/// The error for an entry that has none of the valid forms.
pub const FORMS: &str = "must be a folder such as \"/srv/uploads\", or like \"sqlite:/srv/site.db\", \"mariadb:NAME\", \
    \"postgresql:NAME\", \"mariadb:NAME@CONTAINER\", \"except:/srv/uploads/cache\", \"except:TABLE\" or \"age:/usr/local/bin/lag\"";
/// The longest name of a database. MariaDB and PostgreSQL allow 63 characters. The rest is left for a prefix that
/// a temporary database gets.
const NAME_MAX: usize = 50;

/// A parsed entry. Each `&str` is an absolute path, unless it is a table's name.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Data<'a> {
    Folder(&'a str),
    Sqlite(&'a str),
    /// MariaDB or MySQL.
    MariaDb(DatabaseName<'a>),
    PostgreSql(DatabaseName<'a>),
    /// A program that tells the age of the operator's own copy.
    Age(&'a str),
    /// A path within a listed folder, or a table whose rows are not copied.
    Except(&'a str),
}

/// `NAME`, or `NAME@CONTAINER`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct DatabaseName<'a> {
    pub name: &'a str,
    /// The container in which the database server runs. `None` if it runs on the host itself.
    pub container: Option<&'a str>,
}

impl<'a> Data<'a> {
    /// Parses an entry. Returns `None` if it has none of the [`FORMS`].
    pub fn parse(text: &'a str) -> Option<Self> {
        let path = |path: &'a str| {
            Some(path).filter(|path| path.starts_with('/') && !path.contains(char::is_control))
        };

        // Split after the first colon. An entry without a known prefix is a folder.
        match text.split_at(text.find(':').map_or(0, |at| at + 1)) {
            ("sqlite:", rest) => path(rest).map(Self::Sqlite),
            ("mariadb:" | "mysql:", rest) => DatabaseName::parse(rest).map(Self::MariaDb),
            ("postgresql:", rest) => DatabaseName::parse(rest).map(Self::PostgreSql),
            ("except:", rest) => {
                (!rest.is_empty() && !rest.contains(char::is_control)).then_some(Self::Except(rest))
            }
            (AGE_PREFIX, rest) => path(rest).map(Self::Age),
            _ => path(text).map(Self::Folder),
        }
    }
}

impl<'a> DatabaseName<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (name, container) = match text.split_once('@') {
            Some((name, container)) => (name, Some(container)),
            None => (text, None),
        };
        let is_valid = is_word(name, b"_-")
            && name.len() <= NAME_MAX
            && container.is_none_or(|name| is_word(name, b"_-."));
        is_valid.then_some(Self { name, container })
    }
}

/// Whether `text` has only letters, digits and the bytes in `signs`. It must not begin with `-`, which a program would
/// take for an option.
fn is_word(text: &str, signs: &[u8]) -> bool {
    !text.is_empty()
        && !text.starts_with('-')
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || signs.contains(&byte))
}
