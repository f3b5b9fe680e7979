//! Restores the constants that `SHOW CREATE TABLE` damages. It prints `?` for an emoji or an undefined byte in the values of an
//! `ENUM` or a `SET`, and MariaDB does so in a default too. A binary default is printed as bytes that may not be UTF-8.
//!
//! No query returns these constants. So the column is copied into a temporary table, and each value is stored and read there.

use core::ops::Range;

use super::client::{Client, identifier};
use super::schema::Object;

/// A string constant in a table's definition that may be damaged.
#[derive(Debug, PartialEq)]
struct Constant<'a> {
    /// Its place in the definition, with the quotes.
    place: Range<usize>,
    /// The quoted name of its column.
    column: &'a str,
    /// The expression that stores the constant in that column.
    source: String,
}

/// Replaces those constants of a table's definition with their bytes in hex. Without the right to create a temporary table, the
/// definition stays as it is, and the checksum shows whether rows are affected.
pub fn restore(client: &Client, table: &mut Object) {
    let constants = find(&table.sql);
    if constants.is_empty() {
        return;
    }
    let script = String::from_iter(constants.iter().map(|Constant { column, source, .. }| {
        format!(
            "CREATE TEMPORARY TABLE picored_constant AS SELECT {column} FROM {} LIMIT 0;
             INSERT INTO picored_constant ({column}) VALUES ({source}); SELECT HEX({column}) FROM picored_constant;
             DROP TEMPORARY TABLE picored_constant;\n",
            identifier(&table.name)
        )
    }));
    let Ok(answers) = client.query(&format!("{script}DO 0")) else { return };

    let mut sql = table.sql.clone();
    for (constant, hex) in constants.iter().zip(answers).rev() {
        sql.replace_range(constant.place.clone(), &format!("x'{}'", hex.concat()));
    }
    table.sql = sql;
}

/// Finds the doubtful constants, in their order. Each column has a line, such as ``  `kind` enum('a','?') DEFAULT 'a',``.
fn find(definition: &str) -> Vec<Constant<'_>> {
    let mut constants = Vec::new();
    for (line_start, _) in definition.match_indices("\n  `") {
        let name_end = end_of_quoted(definition, line_start + 3);
        let column = &definition[line_start + 3..name_end];
        let data_type =
            definition[name_end..].trim_start().split([' ', '(', ',', '\n']).next().unwrap_or_default();
        let mut places = Vec::new();

        let mut at = name_end;
        if matches!(data_type, "enum" | "set") {
            at += " ".len() + data_type.len();
            // `at` is the parenthesis or the comma before a value. An `ENUM` numbers its values, and a `SET` gives each a bit.
            while definition[at..].starts_with(['(', ',']) {
                let Some(quote) = definition[at..].find('\'') else { break };
                let end = end_of_quoted(definition, at + quote);
                let number =
                    if data_type == "set" { 1u128 << places.len() } else { places.len() as u128 + 1 };
                places.push((at + 1..end, number.to_string()));
                at = end;
            }
        }
        // The default of a long type is an expression, which is printed correctly.
        let is_long = data_type.ends_with("text") || data_type.ends_with("blob");
        let before_quote = definition[at..].split(['\'', '\n']).next().unwrap_or_default();
        if before_quote.ends_with(" DEFAULT ") && !is_long {
            let quote = at + before_quote.len();
            places.push((quote..end_of_quoted(definition, quote), "DEFAULT".into()));
        }

        places.retain(|(place, _)| definition[place.clone()].contains(['?', char::REPLACEMENT_CHARACTER]));
        constants.extend(places.into_iter().map(|(place, source)| Constant { place, column, source }));
    }
    constants
}

/// The position after the quoted text that begins at `start`. Within it, the quote is doubled.
fn end_of_quoted(text: &str, start: usize) -> usize {
    let bytes = text.as_bytes();
    let (quote, mut at) = (bytes[start], start + 1);
    while at < bytes.len() {
        let is_escape = bytes[at] == b'\\' && quote == b'\'';
        if is_escape || bytes[at..].starts_with(&[quote, quote]) {
            at += 2;
        } else if bytes[at] == quote {
            return at + 1;
        } else {
            at += 1;
        }
    }
    bytes.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_and_defaults_with_a_question_mark_are_doubtful() {
        let definition = "(
  `a``?` enum('it''s\\\\','?',x'ff','b?') DEFAULT '?' COMMENT 'why?',
  `b` set('x','y','?') NOT NULL,
  `c` binary(2) DEFAULT '\u{fffd}\\0',
  `d` text DEFAULT '?',
  `e` varchar(9) GENERATED ALWAYS AS (concat(`b`,'?')) STORED COMMENT ' DEFAULT ''?'' ',
  `f` varchar(9) DEFAULT 'é',
  `g` int
) COMMENT='?'";
        let found = Vec::from_iter(find(definition).iter().map(|constant| {
            format!("{} {} {}", constant.column, &definition[constant.place.clone()], constant.source)
        }));
        assert_eq!(
            found,
            ["`a``?` '?' 2", "`a``?` 'b?' 4", "`a``?` '?' DEFAULT", "`b` '?' 4", "`c` '\u{fffd}\\0' DEFAULT"]
        );
    }
}
