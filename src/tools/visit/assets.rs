//! Finds the style sheets and scripts of a page. It follows the HTML standard's tokenizer as far as real pages need.

/// The elements from whose content a browser loads nothing.
const INERT: [&str; 5] = ["script", "style", "textarea", "template", "noscript"];

/// The style sheets and scripts of a page, with the URLs as the page has written them.
#[derive(Debug, Default, PartialEq)]
pub struct Assets {
    /// The URL of the `<base>` element.
    pub base: Option<String>,
    /// The URLs of the style sheets and scripts, in the page's order.
    pub urls: Vec<String>,
}

/// An HTML start tag.
struct Tag<'a> {
    /// The element's name in lower case.
    name: String,
    /// The name and value of each attribute that has a value.
    attributes: Vec<(&'a str, &'a str)>,
}

impl Assets {
    /// Finds the assets in a page's HTML.
    pub fn of(html: &str) -> Self {
        let lower = html.to_ascii_lowercase();
        // Returns the text after the next `end` in `rest`, or "" if there is none. `rest` must be a suffix of `html`,
        // so that the search can run in `lower` and ignore the letter case.
        let after = |rest: &str, end: &str| {
            let from = html.len() - rest.len();
            lower[from..].find(end).map_or("", |at| &html[from + at + end.len()..])
        };

        let mut assets = Self::default();
        let mut rest = after(html, "<");
        while !rest.is_empty() {
            if rest.starts_with("!--") {
                rest = after(rest, "-->");
            } else if rest.starts_with(char::is_alphabetic) {
                let tag = Tag::read(&mut rest);
                assets.add(&tag);
                if INERT.contains(&&*tag.name) {
                    rest = after(rest, &format!("</{}", tag.name));
                }
            }
            rest = after(rest, "<");
        }
        assets
    }

    /// Notes the URL of a `<base>`, of a `<script>`, or of a `<link>` that a browser loads. Only the first `<base>`
    /// counts.
    fn add(&mut self, tag: &Tag<'_>) {
        let relations = tag.get("rel").unwrap_or_default().to_ascii_lowercase();
        let is_loaded =
            relations.split_whitespace().any(|word| ["stylesheet", "modulepreload"].contains(&word));
        match &*tag.name {
            "base" if self.base.is_none() => self.base = tag.get("href"),
            "link" if is_loaded => self.urls.extend(tag.get("href")),
            "script" => self.urls.extend(tag.get("src")),
            _ => {}
        }
    }
}

/// Whether the URL leads to the visitor's own machine, such as `http://localhost:5173/app.js`. A site that was built
/// for a development server has such URLs.
pub fn is_local(url: &str) -> bool {
    let Some(("" | "http:" | "https:", rest)) = url.split_once("//") else { return false };
    let hosts = ["localhost", "127.0.0.1", "[::1]", "0.0.0.0"];
    hosts.iter().filter_map(|host| rest.strip_prefix(host)).any(|after| after.starts_with([':', '/']))
}

impl<'a> Tag<'a> {
    /// Reads a start tag. `rest` begins after the `<`, and is moved up to the `>`.
    fn read(rest: &mut &'a str) -> Self {
        let mut tag = Self { name: word(rest, "/>").to_ascii_lowercase(), attributes: Vec::new() };
        loop {
            *rest = rest.trim_start_matches(|letter: char| letter.is_whitespace() || letter == '/');
            if rest.is_empty() || rest.starts_with('>') {
                return tag;
            }

            let name = word(rest, "/>=");
            if let Some(text) = rest.trim_start().strip_prefix('=') {
                *rest = text.trim_start();
                tag.attributes.push((name, value(rest)));
            }
        }
    }

    /// An attribute's value, with the common character references decoded. `None` if it is missing or empty.
    fn get(&self, name: &str) -> Option<String> {
        let (_, value) = self.attributes.iter().find(|(known, _)| known.eq_ignore_ascii_case(name))?;
        let value = value.trim().replace("&amp;", "&").replace("&#038;", "&").replace("&#x2F;", "/");
        Some(value).filter(|value| !value.is_empty())
    }
}

/// Takes an attribute's value, which may be in quotes.
fn value<'a>(rest: &mut &'a str) -> &'a str {
    let Some(quote @ ('"' | '\'')) = rest.chars().next() else { return word(rest, ">") };
    let (value, after) = rest[1..].split_once(quote).unwrap_or_default();
    *rest = after;
    value
}

/// Takes the text up to a space or one of `ends`.
fn word<'a>(rest: &mut &'a str, ends: &str) -> &'a str {
    let end = rest.find(|letter: char| letter.is_whitespace() || ends.contains(letter));
    let (word, after) = rest.split_at(end.unwrap_or(rest.len()));
    *rest = after;
    word
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = r#"<!doctype html><base href=/en/>1 < 2 é<LINK title="a>b" REL='preload stylesheet' href = 'A.css?a&amp;b'/>
        <link rel=icon href=no.ico><!-- <script src=no.js></script> --><script defer src=/b.js></script>
        <script>write("<script src='no.js'>")</SCRIPT><script data-src="no.js" src=""></script><link rel="modulepreload" href="c.js">"#;

    #[test]
    fn only_what_a_browser_loads_is_found() {
        let assets = Assets::of(PAGE);
        assert_eq!(assets.base.as_deref(), Some("/en/"));
        assert_eq!(assets.urls, ["A.css?a&b", "/b.js", "c.js"]);
    }

    #[test]
    fn a_development_server_is_told_from_a_cdn() {
        let urls = [
            "http://[::1]:5173/a.js",
            "//localhost/a.js",
            "https://localhost.example/a.js",
            "/a?b=//localhost/",
        ];
        assert_eq!(urls.map(is_local), [true, true, false, false]);
    }

    #[test]
    fn a_page_that_is_cut_off_gains_no_asset() {
        for (end, _) in PAGE.char_indices() {
            assert!(Assets::of(&PAGE[..end]).urls.iter().all(|url| !url.contains("no")), "{end}");
        }
    }
}
