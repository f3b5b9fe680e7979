//! Splits the text of an nginx configuration or a Caddyfile into words and punctuation, for `reader.rs`.
//!
//! nginx's punctuation is `;`, `{` and `}`, even right after a word. Caddy's is only the end of a line: its braces stand between
//! spaces, and so come out as words.

use core::iter::Peekable;
use core::str::Chars;

use super::Syntax;

/// Takes the next word or punctuation, and skips comments. A quoted word keeps its quotes.
pub fn next(text: &mut Peekable<Chars<'_>>, syntax: Syntax) -> Option<String> {
    let (punctuation, quotes) = match syntax {
        Syntax::Nginx => (";{}", "\"'"),
        Syntax::Caddy => ("\n", "\"`"),
    };
    // Skip spaces and comments, up to punctuation or the first character of a word.
    let first = loop {
        match text.next()? {
            '#' => while text.next_if(|next| *next != '\n').is_some() {},
            sign if punctuation.contains(sign) => return Some(sign.into()),
            space if space.is_whitespace() => {}
            first => break first,
        }
    };

    // Take the rest of the word. A quoted one ends at its closing quote, and a backslash escapes the next character.
    let is_quoted = quotes.contains(first);
    let mut token = String::from(first);
    while let Some(&next) = text.peek() {
        // The braces of nginx's `${name}` belong to the word. For that reason a `}` never ends a word that has begun.
        let is_variable = next == '}' || (next == '{' && token.ends_with('$'));
        let ends_word = next.is_whitespace() || (punctuation.contains(next) && !is_variable);
        if ends_word && !is_quoted {
            break;
        }
        token.extend(text.next());
        if next == '\\' {
            token.extend(text.next());
        } else if is_quoted && next == first {
            break;
        }
    }
    Some(token)
}
