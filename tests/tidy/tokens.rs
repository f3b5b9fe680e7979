//! Just enough of a Rust parser to find the paths in a file.

/// The words, `::` and single other characters of the code; comments, strings and characters left out.
pub fn tokens(text: &str) -> Vec<String> {
    let mut tokens = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let word = rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len());
        let hashes = rest[word..].bytes().take_while(|&b| b == b'#').count();
        let raw = matches!(&rest[..word], "r" | "br" | "cr") && rest[word + hashes..].starts_with('"');
        let len = if raw {
            let end = format!("\"{}", "#".repeat(hashes));
            let from = word + hashes + 1;
            rest[from..].find(&end).map_or(rest.len(), |at| from + at + end.len())
        } else if word > 0 {
            tokens.push(rest[..word].into());
            word
        } else if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if rest.starts_with("/*") {
            block_comment(rest)
        } else if first == '"' {
            quoted(rest, '"')
        } else if rest.starts_with("'\\") || (first == '\'' && rest.chars().nth(2) == Some('\'')) {
            quoted(rest, '\'')
        } else {
            let len = if rest.starts_with("::") { 2 } else { first.len_utf8() };
            if !first.is_whitespace() {
                tokens.push(rest[..len].into());
            }
            len
        };
        rest = &rest[len..];
    }
    tokens
}

/// The length of a string or character that `text` starts with.
fn quoted(text: &str, quote: char) -> usize {
    let mut escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            _ if c == quote => return at + 1,
            _ => {}
        }
    }
    text.len()
}

/// The length of a comment that `text` starts with; they nest.
fn block_comment(text: &str) -> usize {
    let (mut depth, mut at) = (0, 0);
    while at < text.len() {
        match &text.as_bytes()[at..] {
            [b'/', b'*', ..] => (depth, at) = (depth + 1, at + 2),
            [b'*', b'/', ..] => (depth, at) = (depth - 1, at + 2),
            _ => at += 1,
        }
        if depth == 0 {
            break;
        }
    }
    at
}

/// `code` without the items behind `#[cfg(test)]`.
pub fn without_tests(code: &[String]) -> Vec<String> {
    let marker = ["#", "[", "cfg", "(", "test", ")", "]"];
    let mut kept = Vec::new();
    let mut at = 0;
    while at < code.len() {
        if !code[at..].iter().take(marker.len()).eq(&marker) {
            kept.push(code[at].clone());
            at += 1;
            continue;
        }
        let mut depth = 0;
        while at < code.len() {
            at += 1;
            match code[at - 1].as_str() {
                "{" => depth += 1,
                "}" => depth -= 1,
                ";" => {}
                _ => continue,
            }
            if depth == 0 {
                break;
            }
        }
    }
    kept
}

/// Every path in the code, single words included, the groups of `use` multiplied out.
pub fn paths(code: &[String]) -> Vec<Vec<String>> {
    let is_word = |token: &String| token.starts_with(|c: char| c.is_alphabetic() || c == '_');
    let mut paths = Vec::new();
    // The prefix of each open group. An ordinary block has an empty one.
    let mut groups: Vec<Vec<String>> = Vec::new();
    let mut path: Vec<String> = Vec::new();
    let mut joined = false;
    for token in code {
        if is_word(token) && (joined || path.is_empty()) {
            path.push(token.clone());
        } else if token == "{" {
            groups.push(if joined { core::mem::take(&mut path) } else { Vec::new() });
            paths.extend((!path.is_empty()).then(|| core::mem::take(&mut path)));
            path = groups.last().cloned().unwrap_or_default();
        } else if token != "::" {
            paths.extend((!path.is_empty()).then(|| core::mem::take(&mut path)));
            if token == "}" {
                groups.pop();
            }
            path = if token == "," { groups.last().cloned().unwrap_or_default() } else { Vec::new() };
            path.extend(is_word(token).then(|| token.clone()));
        }
        joined = token == "::" || (matches!(token.as_str(), "{" | ",") && !path.is_empty());
    }
    paths.push(path);
    paths.retain(|path| !path.is_empty());
    paths
}
