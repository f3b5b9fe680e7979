//! Writes a value of MySQL's type `JSON` so that its numbers arrive unchanged.
//!
//! Such a value can hold a `DECIMAL`, such as 1.50. MySQL's parser would turn its text into a `DOUBLE`, and may even miss the last
//! digit of one. So a value with such a number becomes an expression that builds it.

use super::client::literal;

/// The most digits of a `DOUBLE` that the parser is sure to keep.
const SAFE_DIGITS_MAX: usize = 15;

/// The expression for a value that the server has printed as `text`. `None` if the text itself will do.
pub fn expression(text: &str) -> Option<String> {
    if !tokens(text).any(|token| exact_number(token).is_some()) {
        return None;
    }
    let parts = tokens(text).map(|token| match token {
        "{" => "JSON_OBJECT(".into(),
        "[" => "JSON_ARRAY(".into(),
        "}" | "]" => ")".into(),
        ":" | "," => ",".into(),
        _ if token.starts_with('"') => format!("JSON_UNQUOTE({})", literal(token)),
        _ => format!("CAST({} AS JSON)", exact_number(token).unwrap_or_else(|| literal(token))),
    });
    Some(parts.collect())
}

/// The constant of SQL for a number that the parser might change.
fn exact_number(token: &str) -> Option<String> {
    let double: f64 = token.parse().ok()?;
    if token.parse::<i64>().is_ok() || token.parse::<u64>().is_ok() {
        return None;
    }
    // MySQL prints no `DECIMAL` with an exponent, and no `DOUBLE` with more digits than it needs.
    if token.contains('e') {
        return Some(token.into());
    }
    let shortest = double.to_string();
    if token != shortest && token != format!("{shortest}.0") {
        return Some(token.into());
    }
    (token.bytes().filter(u8::is_ascii_digit).count() > SAFE_DIGITS_MAX).then(|| format!("{token}e0"))
}

/// Splits JSON into punctuation, strings and other values.
fn tokens(mut rest: &str) -> impl Iterator<Item = &str> {
    core::iter::from_fn(move || {
        rest = rest.trim_start();
        let length = match rest.chars().next()? {
            '{' | '}' | '[' | ']' | ':' | ',' => 1,
            '"' => {
                let mut strings =
                    serde_json::Deserializer::from_str(rest).into_iter::<serde::de::IgnoredAny>();
                strings.next()?.ok()?;
                strings.byte_offset()
            }
            _ => rest.find([',', '}', ']']).unwrap_or(rest.len()),
        };
        let token;
        (token, rest) = rest.split_at(length);
        Some(token)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_enough_for_ordinary_numbers() {
        assert_eq!(
            expression(r#"{"a": [1, -2.5, 3.0, 18446744073709551615, null], "b\": 1.50": "1.50"}"#),
            None
        );
    }

    #[test]
    fn a_decimal_and_a_long_double_are_built_from_constants() {
        assert_eq!(
            expression(r#"{"it's": [1.50, 0.30000000000000004, true]}"#).unwrap(),
            r#"JSON_OBJECT(JSON_UNQUOTE('"it''s"'),JSON_ARRAY(CAST(1.50 AS JSON),CAST(0.30000000000000004e0 AS JSON),CAST('true' AS JSON)))"#
        );
    }
}
