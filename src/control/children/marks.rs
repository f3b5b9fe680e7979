//! The daemon tells a child which marks to set for the web server.
//!
//! Each app has up to three lines, with tabs between the fields. The first is always there, and [`SiteMarks`] explains
//! its fields. The other two are only there if they apply:
//!
//! ```text
//! APP  MARK  PLACES  TAKER...
//! APP  read-only
//! APP  primary
//! ```

use crate::safety::hand_over::Mark;
use crate::text::printable;

/// The end of the line which says that an app's writes must be refused.
const READ_ONLY: &str = "\tread-only";
/// The end of the line which says that this server is an app's primary.
const PRIMARY: &str = "\tprimary";

/// What this server's web server should do with the visitors of one app.
#[derive(Debug, PartialEq)]
pub struct SiteMarks<'a> {
    pub app: &'a str,
    /// Whether the web server serves its visitors itself or hands them over, and whether it accepts those of other servers.
    pub mark: Mark,
    /// How many other servers may get the visitors. The child goes through `takers` in order, skips those that the web
    /// server is not set up to reach, and stops when it has this many.
    pub places: usize,
    /// The servers that could take the visitors, the best first. Their names are escaped when they are written.
    pub takers: Vec<&'a str>,
    /// Set if the web server must refuse writes.
    pub is_read_only: bool,
    /// Set if this server is the app's confirmed primary.
    pub is_primary: bool,
}

impl SiteMarks<'_> {
    /// Appends this app's lines to the message.
    pub fn write(&self, message: &mut String) {
        message.extend([self.app, "\t", self.mark.as_str(), "\t", &self.places.to_string()]);
        for node in &self.takers {
            message.extend(["\t", &printable(node)]);
        }
        message.push('\n');

        if self.is_read_only {
            message.extend([self.app, READ_ONLY, "\n"]);
        }
        if self.is_primary {
            message.extend([self.app, PRIMARY, "\n"]);
        }
    }
}

/// A reader for the whole message. It skips the lines that it does not understand.
#[derive(Clone, Copy)]
pub struct MarksMessage<'a>(pub &'a str);

impl<'a> MarksMessage<'a> {
    /// The marks of each app whose first line is intact.
    pub fn sites(self) -> impl Iterator<Item = SiteMarks<'a>> {
        self.0.lines().filter_map(move |line| self.read_site(line))
    }

    /// Whether the app's writes must be refused. This holds even if the app's first line is damaged.
    pub fn is_read_only(self, app: &str) -> bool {
        self.0.lines().any(|line| line.strip_suffix(READ_ONLY) == Some(app))
    }

    /// The apps whose primary this server is, including those whose first line is damaged.
    pub fn primary_apps(self) -> impl Iterator<Item = &'a str> {
        self.0.lines().filter_map(|line| line.strip_suffix(PRIMARY))
    }

    /// Parses an app's first line, and adds what its other lines say. Returns `None` for any other line.
    fn read_site(self, line: &'a str) -> Option<SiteMarks<'a>> {
        let mut fields = line.split('\t');
        let app = fields.next()?;
        let mark = Mark::parse(fields.next()?)?;
        let places = fields.next()?.parse().ok()?;
        Some(SiteMarks {
            app,
            mark,
            places,
            takers: fields.collect(),
            is_read_only: self.is_read_only(app),
            is_primary: self.primary_apps().any(|primary| primary == app),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site<'a>(app: &'a str, mark: Mark, places: usize, takers: &[&'a str]) -> SiteMarks<'a> {
        SiteMarks { app, mark, places, takers: takers.into(), is_read_only: false, is_primary: false }
    }

    fn examples() -> [SiteMarks<'static>; 4] {
        [
            site("web", Mark::Out, 2, &["fra1", "par1"]),
            SiteMarks { is_read_only: true, ..site("web2", Mark::Standby, 1, &["par1", "fra1"]) },
            SiteMarks { is_primary: true, ..site("shop", Mark::In, 0, &[]) },
            SiteMarks { is_read_only: true, is_primary: true, ..site("blog", Mark::Doubt, 1, &["fra1"]) },
        ]
    }

    fn written(sites: &[SiteMarks<'_>]) -> String {
        let mut message = String::new();
        for site in sites {
            site.write(&mut message);
        }
        message
    }

    #[test]
    fn the_marks_are_read_as_they_were_written() {
        let message = written(&examples());
        assert_eq!(Vec::from_iter(MarksMessage(&message).sites()), examples());
    }

    #[test]
    fn the_bytes_are_those_of_released_versions() {
        let expected = "web\tout\t2\tfra1\tpar1\n\
                        web2\tstandby\t1\tpar1\tfra1\nweb2\tread-only\n\
                        shop\tin\t0\nshop\tprimary\n\
                        blog\tdoubt\t1\tfra1\nblog\tread-only\nblog\tprimary\n";
        assert_eq!(written(&examples()), expected);
    }

    #[test]
    fn a_servers_name_cannot_add_a_field_or_a_line() {
        let message = written(&[site("web", Mark::In, 1, &["a\tb\nweb\tread-only"])]);
        assert_eq!(message.lines().count(), 1);
        assert_eq!(message.split('\t').count(), 4);
    }

    #[test]
    fn a_damaged_line_does_not_affect_the_others() {
        let message =
            MarksMessage("\na\tnew\t1\na\tread-only\nb\tin\tmany\nb\tprimary\nc\tin\nweb\tout\t1\tfra1");
        assert_eq!(Vec::from_iter(message.sites()), [site("web", Mark::Out, 1, &["fra1"])]);
        assert!(message.is_read_only("a"));
        assert_eq!(Vec::from_iter(message.primary_apps()), ["b"]);
    }
}
