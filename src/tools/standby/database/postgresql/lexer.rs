//! Follows the quotes in the SQL that pg_dump writes, so that the text of a function or a comment is never taken for its structure.

/// The kind of quotes, if any, that the text read so far ends in.
#[derive(Clone, Default, PartialEq)]
pub enum Quoting {
    #[default]
    Outside,
    /// In a string or a quoted name, which this quote character ends. A doubled quote inside needs no special case: it
    /// reads as the end of one string and the start of the next.
    Until(u8),
    /// In a string that this tag ends, such as `$_$`.
    Dollar(Vec<u8>),
}

impl Quoting {
    /// Goes through more text, and calls `outside` with the position of each byte that is outside quotes.
    pub fn advance(&mut self, text: &[u8], outside: &mut dyn FnMut(usize)) {
        let mut at = 0;
        while at < text.len() {
            let rest = &text[at..];
            let mut length = 1;

            match self {
                Self::Until(end) if rest[0] == *end => *self = Self::Outside,
                Self::Dollar(tag) if rest.starts_with(tag) => {
                    length = tag.len();
                    *self = Self::Outside;
                }
                Self::Until(_) | Self::Dollar(_) => {}
                Self::Outside if matches!(rest[0], b'\'' | b'"') => *self = Self::Until(rest[0]),
                Self::Outside => match dollar_tag(rest) {
                    Some(tag) => {
                        length = tag.len();
                        *self = Self::Dollar(tag.into());
                    }
                    None => outside(at),
                },
            }
            at += length;
        }
    }
}

/// The tag of a dollar-quoted string, such as `$$` or `$_$`, if the text begins with one. Digits are not accepted,
/// because `$1` is a parameter. A dollar sign in a name cannot mislead, because pg_dump quotes such names.
fn dollar_tag(text: &[u8]) -> Option<&[u8]> {
    let name = text.strip_prefix(b"$")?;
    let length = name.iter().take_while(|byte| byte.is_ascii_alphabetic() || **byte == b'_').count();
    (name.get(length) == Some(&b'$')).then(|| &text[..length + 2])
}

/// Splits the text at each `separator` that is outside quotes.
pub fn split<'a>(text: &'a str, separator: &str) -> Vec<&'a str> {
    let (mut parts, mut start) = (Vec::new(), 0);
    Quoting::Outside.advance(text.as_bytes(), &mut |at| {
        if at >= start && text.as_bytes()[at..].starts_with(separator.as_bytes()) {
            parts.push(&text[start..at]);
            start = at + separator.len();
        }
    });
    parts.push(&text[start..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_separator_in_quotes_does_not_count() {
        let text = "a 'b; ''c;'; \"d;\" $_$ e; $$ ; $_$ $1; f";
        assert_eq!(split(text, ";"), ["a 'b; ''c;'", " \"d;\" $_$ e; $$ ; $_$ $1", " f"]);
    }
}
