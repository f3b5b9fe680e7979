//! Groups statements that are the same for many apps, handlers or servers, so that a message has them only once.

/// Up to this many names are listed one by one. Longer lists are summed up.
pub const LISTED_MAX: usize = 6;

/// Statements that say the same thing about different names.
pub struct Group {
    /// What the statements have in common, usually their [`pattern`].
    pub key: String,
    /// The first statement.
    pub text: String,
    /// The app, handler or server that each statement is about.
    pub names: Vec<String>,
}

/// Adds the statement `text` about `name` to the group with this key, or begins a new group.
pub fn add(groups: &mut Vec<Group>, key: &str, name: &str, text: &str) {
    match groups.iter_mut().find(|group| group.key == key) {
        Some(group) => group.names.push(name.into()),
        None => groups.push(Group { key: key.into(), text: text.into(), names: vec![name.into()] }),
    }
}

/// A group as one line, such as `shop is down (likewise blog, wiki and 61 more)`.
pub fn line(Group { text, names, .. }: &Group) -> String {
    if names.len() == 1 { text.clone() } else { [text, " (likewise ", &few(&names[1..]), ")"].concat() }
}

/// Lists the names. Of more than [`LISTED_MAX`], it lists two and counts the others.
pub fn few(names: &[String]) -> String {
    match names {
        [a, b, rest @ ..] if names.len() > LISTED_MAX => format!("{a}, {b} and {} more", rest.len()),
        _ => names.join(", "),
    }
}

/// The words of a text, without the punctuation around them.
pub fn words(text: &str) -> Vec<&str> {
    text.split(' ').map(|word| word.trim_matches(['(', ')', ',', ':', ';', '.', '"'])).collect()
}

/// A key that is equal for statements that say the same about different things.
///
/// It consists of the words of `text`, without `names` and without the words that have a digit or a dot, such as
/// domains, times and IDs. An HTTP status is kept. Only the first 20 words count, because two long texts may have been
/// shortened at different places.
pub fn pattern(text: &str, names: &[&str]) -> String {
    let (words, mut key) = (words(text), String::new());
    for (at, word) in words.iter().enumerate().take(20) {
        let is_status = matches!(word.as_bytes(), [b'1'..=b'5', _, b'0'..=b'9']);
        let varies = names.contains(word) || word.bytes().any(|b| b.is_ascii_digit() || b == b'.');
        // A number such as 250 looks like a status, but is a time if `ms` follows.
        let is_time = words.get(at + 1) == Some(&"ms");
        if !varies || (is_status && !is_time) {
            key += word;
        }
    }
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_ignores_the_site_but_not_the_cause() {
        let of = |text| pattern(text, &["shop", "blog"]);
        let shop = of("shop: a.example: HTTP 502 after 130 ms (id 7f3a)");
        assert_eq!(shop, of("blog: www.b.example: HTTP 502 after 9 ms (id 90c1)"));
        assert_ne!(shop, of("shop: a.example: HTTP 403 after 130 ms (id 7f3a)"));
        assert_ne!(of("shop: refused"), of("shop: timeout"));
    }
}
