//! What a person would notice of a page at a glance: its title and its words.
//!
//! Two servers of one site differ in tokens, dates and host names. So numbers and markup do not count, and two
//! pages are alike if they share half of their words.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::text::shortened;

/// The width to which a title is shortened in a message.
const TITLE_WIDTH_MAX: usize = 60;

/// The title and the words of one page.
#[derive(Default, Serialize, Deserialize)]
pub struct Outline {
    title: String,
    /// The words that a browser shows.
    words: BTreeSet<String>,
}

impl Outline {
    /// Takes the outline from a page's HTML.
    pub fn of(html: &str) -> Self {
        let mut outline = Self::default();
        let mut parts = html.split('<');
        outline.words.extend(words(parts.next().unwrap_or_default()));

        // The name of the open `script` or `style` element, whose content is skipped.
        let mut code: Option<String> = None;
        // Each part is a tag, and the text up to the next tag.
        for (tag, text) in parts.map(|part| part.split_once('>').unwrap_or((part, ""))) {
            let name = tag.split_whitespace().next().unwrap_or_default().to_ascii_lowercase();
            if code.is_some() && name.strip_prefix('/') != code.as_deref() {
                continue;
            }
            code = None;

            match &*name {
                "script" | "style" => code = Some(name),
                "title" if outline.title.is_empty() => outline.title = text.trim().into(),
                _ => outline.words.extend(words(text)),
            }
        }
        outline
    }

    /// Whether the two pages plainly belong to different sites: neither their titles nor their words are alike.
    ///
    /// Pages with the same title never count as different. That includes two pages without a title, which may be an
    /// API's answers and say too little.
    pub fn is_unlike(&self, other: &Self) -> bool {
        let titles = [self, other].map(|page| BTreeSet::from_iter(words(&page.title)));
        self.title != other.title
            && !are_alike(&titles[0], &titles[1])
            && !are_alike(&self.words, &other.words)
    }

    /// Names the page for a message, as in `the page "Welcome to nginx!"`.
    pub fn describe(&self) -> String {
        if self.title.is_empty() {
            "a page without a title".into()
        } else {
            format!("the page \"{}\"", shortened(&self.title, TITLE_WIDTH_MAX))
        }
    }
}

/// The words of a text in lower case, without those that contain a digit.
fn words(text: &str) -> impl Iterator<Item = String> {
    let all = text.split(|letter: char| !letter.is_alphanumeric());
    all.filter(|word| !word.is_empty() && word.chars().all(char::is_alphabetic)).map(str::to_lowercase)
}

/// Whether the sets share at least half of their words, by the Dice coefficient.
fn are_alike(one: &BTreeSet<String>, other: &BTreeSet<String>) -> bool {
    let shared = one.intersection(other).count();
    // The coefficient is 2 * shared / (the sum of both sizes), and it must be at least 1/2.
    shared > 0 && 4 * shared >= one.len() + other.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHOP: &str =
        "<title>The bakery</title><script>if (a<b) token('fig')</script><p>Fresh bread, 3 May 2027";

    #[test]
    fn tokens_dates_news_and_host_names_make_no_other_site() {
        for (one, other) in [
            (SHOP, "<TITLE lang=en>The bakery (par1)</TITLE><p>Cakes are back"),
            (SHOP, "<title>Offer of the day</title><style>a b c d e f g</style>Fresh bread, 4 June 2027"),
            ("<title>2027</title>a", "<title>2027</title>b"),
            ("one", "two"),
        ] {
            assert!(!Outline::of(one).is_unlike(&Outline::of(other)), "{other}");
        }
    }

    #[test]
    fn a_default_page_or_an_installer_is_another_site() {
        for other in [
            "<title>Welcome to nginx!</title><h1>Welcome to nginx!</h1>",
            "<title>Apache2 Debian Default Page: It works</title>This is the default welcome page",
            "<title>WordPress &rsaquo; Installation</title><script>if (a<b) token('fig')</script>",
            "<html><body><h1>It works!</h1></body></html>",
            "",
        ] {
            assert!(Outline::of(SHOP).is_unlike(&Outline::of(other)), "{other}");
        }
    }
}
