//! Parses the file of secrets that `env_file` names.
//!
//! - Each line is `NAME=value`. Blank lines and lines that start with `#` or `;` are ignored.
//! - A leading `export`, blanks around the name and the value, CRLF and a byte order mark are ignored.
//! - One pair of single or double quotes around the value is removed. Blanks inside the quotes are kept.
//! - The rest of the line is literal, including `$`, `#`, `\` and inner quotes, because secrets can hold any character.
//!
//! This is Docker's `--env-file` format, plus the outer quotes of a shell or systemd's `EnvironmentFile`. A line gets a
//! warning if a shell or systemd would read a different value from it.

use crate::text::without_bom;
use std::collections::BTreeSet;

/// Environment variables, as pairs of name and value.
pub type Variables = Vec<(Box<str>, Box<str>)>;

/// A parsed file. Its messages contain line numbers, but never values.
#[derive(Debug, Default, PartialEq)]
pub struct Contents {
    pub variables: Variables,
    /// Errors that make the file unusable.
    pub wrong: Vec<String>,
    /// Warnings about ambiguous lines.
    pub notes: Vec<String>,
}

/// The error for an invalid name.
const BAD_NAME: &str = "names of variables are letters, digits and _, and do not begin with a digit";

/// Parses the text of the file. It goes on after an error, so that all errors are reported at once.
pub fn read(text: &str) -> Contents {
    let mut contents = Contents::default();
    let mut names = BTreeSet::new();
    for (index, line) in without_bom(text).lines().enumerate() {
        let line = line.trim();
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        let at = |why: &str| format!("line {} of the file: {why}", index + 1);
        let Some((name, value)) = line.split_once('=') else {
            contents.wrong.push(at("is not NAME=value"));
            continue;
        };
        let name = without_export(name.trim_end());
        let value = value.trim_start();
        if let Err(why) = check_name(name) {
            contents.wrong.push(at(&why));
        } else if !names.insert(name) {
            contents.wrong.push(at(&format!("{name} appears twice; remove one")));
        } else if value.contains('\0') {
            contents.wrong.push(at("must not contain a NUL character"));
        } else {
            // The value without its outer quotes, if it has a pair.
            let unquoted = ['"', '\''].iter().find_map(|&quote| value.strip_circumfix(quote, quote));
            if let Some(why) = ambiguity(value, unquoted.is_some()) {
                contents.notes.push(at(&format!("{name} {why}")));
            }
            contents.variables.push((name.into(), unquoted.unwrap_or(value).into()));
        }
    }
    contents
}

/// Collects names for fast lookup, because there may be thousands.
pub fn set<'a>(names: &mut dyn Iterator<Item = &'a str>) -> BTreeSet<&'a str> {
    let mut set = BTreeSet::new();
    for name in names {
        set.insert(name);
    }
    set
}

/// Strips a shell's `export` prefix.
fn without_export(name: &str) -> &str {
    let rest = name.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t']));
    rest.map_or(name, str::trim_start)
}

/// The warning for a value that may not be what its author meant, because a shell or systemd would read it differently,
/// or because it has curly quotes.
fn ambiguity(value: &str, is_quoted: bool) -> Option<&'static str> {
    let is_curly = |c| matches!(c, '\u{2018}'..='\u{201f}' | '«' | '»');
    let why = if value.starts_with(is_curly) || value.ends_with(is_curly) {
        "has curly quotes, as from a word processor, which become part of the value; remove them"
    } else if !is_quoted && (value.contains(" #") || value.contains("\t#")) {
        "has a # in its value, which does not start a comment here; put the comment on its own line, \
         or quote the whole value if the # belongs to it"
    } else if !is_quoted && value.starts_with(['"', '\'']) {
        "starts with a quote but does not end with it, so the quote becomes part of the value; close it on \
         the same line, or put the other kind of quotes around the whole value"
    } else if is_quoted && value.starts_with('\'') {
        // Single-quoted text is literal for a shell and systemd too.
        return None;
    } else if value.contains('\\') {
        "has a backslash, which stays in the value (unlike in a shell), even at the end of a line; \
         remove it, or put single quotes around the whole value"
    } else if value.contains("$(") || value.contains("${") {
        "has a $ expression, which only a shell would expand; write the actual value, or put single quotes \
         around the whole value"
    } else {
        return None;
    };
    Some(why)
}

/// Checks that a handler may have a variable with this name.
pub fn check_name(name: &str) -> Result<(), String> {
    let good = |b: u8| b.is_ascii_alphanumeric() || b == b'_';
    if name.is_empty() || !name.bytes().all(good) || name.starts_with(|c: char| c.is_ascii_digit()) {
        return Err(BAD_NAME.into());
    }
    if name.starts_with("PICORED_") {
        return Err("names that begin with PICORED_ are reserved".into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(text: &str) -> Vec<(String, String)> {
        let contents = read(text);
        assert_eq!(contents.wrong, [""; 0], "{text:?}");
        contents.variables.into_iter().map(|(name, value)| (name.into(), value.into())).collect()
    }

    fn value(line: &str) -> String {
        values(line).pop().expect("one variable").1
    }

    #[test]
    fn files_for_older_versions_keep_their_values() {
        let text = "# secret\n\nA=1\r\n B = \"two words\" \nC=a=b#c\nD=\"\nE=\nF=a\"b\"\nG=\"a\"b\"\nH=\"x\" #y\nI=$A\\n\n";
        let expected = [
            ("A", "1"),
            ("B", "two words"),
            ("C", "a=b#c"),
            ("D", "\""),
            ("E", ""),
            ("F", "a\"b\""),
            ("G", "a\"b"),
            ("H", "\"x\" #y"),
            ("I", "$A\\n"),
        ];
        assert_eq!(values(text), expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }

    #[test]
    fn shell_and_systemd_syntax_yields_the_same_values() {
        for line in [
            "TOKEN=s3cr#t",
            "export TOKEN=s3cr#t",
            "export\tTOKEN='s3cr#t'",
            "\u{feff}TOKEN=\"s3cr#t\"\r\n",
            "; for systemd\n  TOKEN = 's3cr#t'  ",
        ] {
            assert_eq!(value(line), "s3cr#t", "{line:?}");
        }
        assert_eq!(value("A=' $HOME \\ \"x\" '"), " $HOME \\ \"x\" ");
        assert_eq!(
            values("export=1\nexported=2"),
            [("export", "1"), ("exported", "2")].map(|(n, v)| (n.into(), v.into()))
        );
    }

    #[test]
    fn errors_and_warnings_name_the_line_but_never_the_value() {
        let contents = read("A=1\nA\n1A=2\nPICORED_X=hunter2\nA=hunter2\nexport\nB=hunter2\0\n");
        let lines: Vec<_> =
            contents.wrong.iter().map(|why| why.split(' ').nth(1).unwrap_or_default()).collect();
        assert_eq!((contents.variables.len(), lines), (1, vec!["2", "3", "4", "5", "6", "7"]));
        let doubtful = read(
            "A=hunter2 # old\nB=\"hunter2\" # old\nC=\"hunter2\nD=hunter2\\$\nE=\"hunter2\\\"\"\nF=$(cat hunter2)\nG=\"${hunter2}\"\n\
             H=\"hunter2 #x\"\nI=hunter#2\nJ=it's\nK='hunter2\\$(x)'\nL=$hunter2\n",
        );
        let lines: Vec<_> =
            doubtful.notes.iter().map(|why| why.split(' ').nth(1).unwrap_or_default()).collect();
        assert_eq!((doubtful.variables.len(), lines), (12, vec!["1", "2", "3", "4", "5", "6", "7"]));
        let said = [contents.wrong, doubtful.notes].concat().concat();
        assert!(!said.contains("hunter2"), "{said}");
    }

    #[test]
    fn curly_quotes_around_a_value_get_a_note() {
        for (value, notes) in
            [("“hush”", 1), ("‘hush’", 1), ("„hush“", 1), ("\"hush”", 1), ("hu’sh", 0), ("'“hush”'", 0)]
        {
            let found = read(&format!("A=1\nTOKEN={value}")).notes;
            assert_eq!(found.len(), notes, "{value}");
            assert!(
                found.iter().all(|note| note.starts_with("line 2 of the file: TOKEN has curly")),
                "{found:?}"
            );
        }
    }
}
