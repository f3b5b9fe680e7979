//! The messages between the daemon and the child that compares home pages (`tools/upkeep/pages.rs`). Each has a line for each app.

use core::fmt;
use core::net::IpAddr;

use crate::encoding::names::names;

/// The child's input about one app.
#[derive(Debug, PartialEq)]
pub struct PageQuestion<'a> {
    pub app: &'a str,
    /// Set if this server may have missed a change. Otherwise the child only remembers the others' page.
    pub was_away: bool,
    /// The addresses of some servers that visitors get now.
    pub live: Vec<IpAddr>,
}

impl<'a> PageQuestion<'a> {
    pub fn read(line: &'a str) -> Option<Self> {
        let mut fields = line.split('\t');
        let (app, was_away) = (fields.next()?, fields.next()?.parse().ok()?);
        Some(Self { app, was_away, live: fields.filter_map(|addr| addr.parse().ok()).collect() })
    }
}

impl fmt::Display for PageQuestion<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\t{}", self.app, self.was_away)?;
        self.live.iter().try_for_each(|addr| write!(f, "\t{addr}"))?;
        writeln!(f)
    }
}

names! {
    /// What the child has found. It prints no line for an app whose pages it could not compare.
    pub enum PageFinding {
        Current = "current",
        /// The others' home page has changed, and this server still shows the former one.
        Former = "former",
    }
}

impl PageFinding {
    pub fn line(self, app: &str) -> String {
        format!("{app}\t{self}\n")
    }

    /// The finding about `app` in the child's output.
    pub fn of(output: &str, app: &str) -> Option<Self> {
        let mut lines = output.lines().filter_map(|line| line.split_once('\t'));
        Self::parse(lines.find(|(name, _)| *name == app)?.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_messages_read_back() {
        let live = vec!["192.0.2.1".parse().unwrap(), "2001:db8::e".parse().unwrap()];
        let question = PageQuestion { app: "web", was_away: true, live };
        assert_eq!(PageQuestion::read(question.to_string().trim_end()), Some(question));

        let output = PageFinding::Current.line("web2") + &PageFinding::Former.line("web");
        assert_eq!(PageFinding::of(&output, "web"), Some(PageFinding::Former));
        assert_eq!(PageFinding::of(&output, "shop"), None);
    }
}
