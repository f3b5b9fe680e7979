//! Writes the opposite of a pg_dump entry that creates no object, such as a comment or a right.
//!
//! Such an entry cannot be dropped, so `migration.rs` takes it back with statements like these:
//!
//! | Entry | Opposite |
//! | --- | --- |
//! | `GRANT SELECT ON TABLE posts TO web` | `REVOKE SELECT ON TABLE posts FROM web CASCADE` |
//! | `COMMENT ON TABLE posts IS 'text'` | `COMMENT ON TABLE posts IS NULL` |

use super::client::literal;
use super::lexer;
use super::schema::Entry;

/// The block that gives the schema `public` its default owner. pg_dump writes no statement for a default, so the
/// primary's dump would not restore it.
const RESET_PUBLIC: &str = "BEGIN
    EXECUTE format('ALTER SCHEMA public OWNER TO %s',
        CASE WHEN current_setting('server_version_num')::int >= 150000 THEN 'pg_database_owner' ELSE 'CURRENT_USER' END);
END";
/// Gives the schema `public` its default comment.
const PUBLIC_COMMENT: &str = "COMMENT ON SCHEMA public IS 'standard public schema';\n";

/// The statements that take back an entry which creates no object.
pub fn statements(entry: &Entry) -> String {
    match (&*entry.kind, &*entry.name) {
        ("SCHEMA", "public") => format!("DO {};\n", literal(RESET_PUBLIC)),
        ("COMMENT", "SCHEMA public") => PUBLIC_COMMENT.into(),
        ("COMMENT" | "SECURITY LABEL", _) => {
            let statements = lexer::split(&entry.sql, ";\n");
            let subjects =
                statements.iter().filter(|text| !text.is_empty()).map(|text| lexer::split(text, " IS ")[0]);
            subjects.map(|subject| format!("{subject} IS NULL;\n")).collect()
        }
        // These entries have `GRANT` and `REVOKE` statements. They are undone in reverse order.
        ("ACL" | "DEFAULT ACL", _) => {
            lexer::split(&entry.sql, ";\n").into_iter().rev().filter_map(opposite).collect()
        }
        _ => String::new(),
    }
}

/// The `REVOKE` for a `GRANT`, or the `GRANT` for a `REVOKE`. A prefix such as `ALTER DEFAULT PRIVILEGES` is kept.
fn opposite(statement: &str) -> Option<String> {
    let statement = statement.trim_end_matches(" WITH GRANT OPTION");
    if let [start, rest] = lexer::split(statement, "GRANT ")[..]
        && let [right, role] = lexer::split(rest, " TO ")[..]
    {
        return Some(format!("{start}REVOKE {right} FROM {role} CASCADE;\n"));
    }
    if let [start, rest] = lexer::split(statement, "REVOKE ")[..]
        && let [right, role] = lexer::split(rest, " FROM ")[..]
    {
        return Some(format!("{start}GRANT {right} TO {role};\n"));
    }
    None
}
