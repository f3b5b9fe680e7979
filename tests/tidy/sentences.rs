//! No code looks for words in a message. The tests named `reworded` show that between programs. Inside the daemon
//! that would take a second build, so this test reads the source.

use std::fs;
use std::path::Path;

/// What stands before a string that is searched for.
const SEARCHES: &[&str] = &[
    "contains(",
    "_with(",
    "_prefix(",
    "_suffix(",
    "split(",
    "split_once(",
    "find(",
    "matches(",
    "replace(",
    "replacen(",
    "==",
    "!=",
];
/// The strings with a word and a space that may be searched for.
const FORMATS: &[&str] = &[
    // Ours: the mark of error messages, a key of picored-https, and the field `by`.
    "picored: ",
    "trusted ",
    " (uid ",
    "uid 0",
    // Linux, Rust and a certificate's issuer.
    " kB",
    " (deleted)",
    " (os error",
    "failed to lookup address information: ",
    "cloudflare origin",
    // The title of a process of nginx.
    "worker process",
    // PEM.
    "BEGIN ",
    "END ",
    "ENCRYPTED PRIVATE KEY",
    // The output of pg_dump.
    "TOC entry ",
    "Data for ",
    "Name: ",
    "; Type: ",
    "; Schema: ",
    "; Owner:",
    "LARGE OBJECT",
    "SET default_",
    "SET client_encoding = ",
    "CREATE SCHEMA ",
    "REFRESH MATERIALIZED VIEW ",
    " WITH GRANT OPTION",
    // MariaDB's catalog and `SHOW CREATE TABLE`.
    "SYSTEM VERSIONED",
    "  CONSTRAINT `",
    "CONSTRAINT ",
    "` FOREIGN KEY (",
    " FOREIGN KEY (",
    " CHECK (",
    " DEFAULT ",
    " GENERATED ALWAYS AS (",
    ") STORED",
    "\\n  FULLTEXT KEY ",
    // MariaDB's `SHOW CREATE EVENT` and `SHOW CREATE USER`.
    " PRESERVE ",
    "CREATE USER ",
    " IDENTIFIED ",
    " DEFAULT ROLE ",
    " REQUIRE ",
    // The output of `ssh -G`, and an error of sqlite3, which prints its code only in some versions.
    "kexalgorithms ",
    "not a database",
    // serde_json, whose errors have no codes.
    "key must",
    "key must be a string",
    "invalid escape",
    "EOF while parsing a string",
    "control character",
    "expected `,` or",
    "expected `:`",
    "trailing characters",
    "expected value",
    "expected ident",
    " at line ",
];

fn phrases_searched_for(code: &str) -> Vec<&str> {
    let is_search = |before: &str| {
        let before = before.trim_end_matches('b').trim_end_matches("Some(").trim_end();
        SEARCHES.iter().any(|search| before.ends_with(search))
    };
    let searched = code.match_indices('"').filter(|(at, _)| is_search(&code[..*at]));
    let strings = searched.filter_map(|(at, _)| code[at + 1..].split('"').next());
    strings
        .filter(|text| text.contains(' ') && text.contains(char::is_alphabetic) && !FORMATS.contains(text))
        .collect()
}

#[test]
fn no_code_searches_a_sentence() {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let (mut files, mut problems) = (Vec::new(), Vec::new());
    super::collect(&src, &mut files);
    files.retain(|file| !super::module_of(file.strip_prefix(&src).unwrap()).contains(&"tests".into()));
    for file in files {
        let text = fs::read_to_string(&file).unwrap();
        let found = phrases_searched_for(text.split("mod tests {").next().unwrap());
        problems.extend(found.iter().map(|phrase| format!("{}: {phrase:?}", file.display())));
    }
    assert!(problems.is_empty(), "pass a type instead:\n{}", problems.join("\n"));
}

#[test]
fn searches_for_phrases_are_found() {
    let code =
        r#"a.strip_prefix("maintenance: "); b == Some("no quorum"); c.split(", "); print("it failed")"#;
    assert_eq!(phrases_searched_for(code), ["maintenance: ", "no quorum"]);
}
