//! Says once what is the same for many apps, handlers or servers.

/// Up to this many apps are listed one by one.
pub const LISTED_MAX: usize = 6;

/// The statements that have one key: the text of the first, and what each is about.
pub struct Group {
    pub key: String,
    pub text: String,
    pub names: Vec<String>,
}

pub fn add(groups: &mut Vec<Group>, key: &str, name: &str, text: &str) {
    match groups.iter_mut().find(|group| group.key == key) {
        Some(group) => group.names.push(name.into()),
        None => groups.push(Group { key: key.into(), text: text.into(), names: vec![name.into()] }),
    }
}

/// Such as `shop is down (likewise blog, wiki and 61 more)`.
pub fn line(Group { text, names, .. }: &Group) -> String {
    if names.len() == 1 { text.clone() } else { [text, " (likewise ", &few(&names[1..]), ")"].concat() }
}

pub fn few(names: &[String]) -> String {
    match names {
        [a, b, rest @ ..] if names.len() > LISTED_MAX => format!("{a}, {b} and {} more", rest.len()),
        _ => names.join(", "),
    }
}

pub fn words(text: &str) -> Vec<&str> {
    text.split(' ').map(|word| word.trim_matches(['(', ')', ',', ':', ';', '.', '"'])).collect()
}

/// A key for `text`, without `names`, domains, times, IDs and its end, which may be cut. A status such as 502 counts.
pub fn pattern(text: &str, names: &[&str]) -> String {
    let (words, mut key) = (words(text), String::new());
    for (at, word) in words.iter().enumerate().take(20) {
        let is_status = matches!(word.as_bytes(), [b'1'..=b'5', _, b'0'..=b'9']);
        let varies = names.contains(word) || word.bytes().any(|b| b.is_ascii_digit() || b == b'.');
        key += if !varies || (is_status && words.get(at + 1) != Some(&"ms")) { word } else { "" };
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
