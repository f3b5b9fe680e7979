//! Quotes names and values for MariaDB's SQL, and reads the rows that its command-line client prints in batch mode.

/// The values of one row of a result. A null is the text `NULL`.
pub type Row = Vec<String>;

/// Quotes the name of a database, table or column.
pub fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Quotes a text as a string constant.
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// Splits a line that the client has printed. The client separates values with tabs, and writes `\0`, `\t`, `\n` and `\\` for
/// those bytes.
pub fn parse_row(line: &[u8]) -> Row {
    line.split(|byte| *byte == b'\t').map(unescape).collect()
}

pub fn unescape(field: &[u8]) -> String {
    let (mut value, mut bytes) = (Vec::new(), field.iter().copied());
    while let Some(byte) = bytes.next() {
        if byte != b'\\' {
            value.push(byte);
            continue;
        }
        value.push(match bytes.next() {
            Some(b'0') => 0,
            Some(b't') => b'\t',
            Some(b'n') => b'\n',
            _ => b'\\',
        });
    }
    String::from_utf8_lossy(&value).into()
}
