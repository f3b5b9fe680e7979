//! The message in which a child tells the daemon the result of its test of the hand-over. That result is the *proof*.
//!
//! The fields of a line are separated by tabs. Each app has a line of the first kind below, and perhaps one of the
//! second ([`SiteProof`]). After all apps comes a line of the third kind for each [`FailingServer`]. Its first field is
//! empty. The last line is there if a set-up has written files for a web server.
//!
//! ```text
//! APP  PROTECTION  [worked]
//! APP  read-only
//!      renewal     SERVER
//!      updates
//! ```

use crate::safety::hand_over::Protection;

/// The end of the line which says that an app's test write was refused.
const REFUSES_WRITES: &str = "\tread-only";
/// The start of a line that names a [`FailingServer`].
const RENEWAL_FAULT: &str = "\trenewal\t";

/// The line that asks the daemon to keep the web server's files, and its marks about the other servers, current.
pub const WANTS_UPDATES: &str = "\tupdates\n";

/// The result of testing one app's hand-over on this server.
#[derive(Debug, PartialEq)]
pub struct SiteProof<'a> {
    pub app: &'a str,
    /// How well the hand-over works: `off`, `broken`, `partly` or `on`.
    pub protection: Protection,
    /// Set if this test or an earlier one has passed.
    pub has_ever_worked: bool,
    /// Set if the web server has refused the test write, as it must on a read-only standby.
    pub refuses_writes: bool,
}

impl SiteProof<'_> {
    /// Appends this app's lines to the message.
    pub fn write(&self, message: &mut String) {
        message.extend([self.app, "\t", self.protection.as_str()]);
        if self.has_ever_worked {
            message.push_str("\tworked");
        }
        message.push('\n');

        if self.refuses_writes {
            message.extend([self.app, REFUSES_WRITES, "\n"]);
        }
    }
}

/// Another server that makes this server's certificate renewals fail. The CA may send its challenge for this server's
/// certificate to that server, which does not relay it here.
#[derive(Debug, PartialEq)]
pub struct FailingServer<'a> {
    pub name: &'a str,
}

impl FailingServer<'_> {
    /// Appends this server's line to the message.
    pub fn write(&self, message: &mut String) {
        message.extend([RENEWAL_FAULT, self.name, "\n"]);
    }
}

/// A reader for the whole message. It borrows the text, and skips the lines that it does not understand.
#[derive(Clone, Copy)]
pub struct ProofMessage<'a>(pub &'a str);

impl<'a> ProofMessage<'a> {
    /// Whether any site is set up for the hand-over. Each has a line, and those come first.
    pub fn has_sites(self) -> bool {
        !self.0.is_empty() && self.0 != WANTS_UPDATES
    }

    pub fn wants_updates(self) -> bool {
        self.0.ends_with(WANTS_UPDATES)
    }

    /// The result for one app. Its protection is `Off` if its line is missing, or has an unknown word.
    pub fn site<'b>(self, app: &'b str) -> SiteProof<'b> {
        let line = self.0.lines().find_map(|line| line.strip_prefix(app)?.strip_prefix('\t'));
        let mut fields = line.unwrap_or_default().split('\t');
        let protection = fields.next().and_then(Protection::parse).unwrap_or_default();
        let has_ever_worked = fields.next().is_some();

        let refuses_writes = self.0.lines().any(|line| line.strip_suffix(REFUSES_WRITES) == Some(app));
        SiteProof { app, protection, has_ever_worked, refuses_writes }
    }

    /// Whether the message reports a failing renewal, even in a damaged line.
    pub fn has_renewal_fault(self) -> bool {
        self.0.contains(RENEWAL_FAULT)
    }

    pub fn failing_servers(self) -> impl Iterator<Item = FailingServer<'a>> {
        self.0.lines().filter_map(|line| Some(FailingServer { name: line.strip_prefix(RENEWAL_FAULT)? }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SITES: [SiteProof<'_>; 4] = [
        SiteProof { app: "web2", protection: Protection::On, has_ever_worked: true, refuses_writes: true },
        SiteProof {
            app: "web",
            protection: Protection::Partly,
            has_ever_worked: true,
            refuses_writes: false,
        },
        SiteProof {
            app: "shop",
            protection: Protection::Broken,
            has_ever_worked: false,
            refuses_writes: true,
        },
        SiteProof { app: "blog", protection: Protection::Off, has_ever_worked: false, refuses_writes: false },
    ];
    const SERVERS: [FailingServer<'_>; 2] = [FailingServer { name: "fra1" }, FailingServer { name: "par1" }];

    fn written() -> String {
        let mut message = String::new();
        for site in SITES {
            site.write(&mut message);
        }
        for server in SERVERS {
            server.write(&mut message);
        }
        message
    }

    #[test]
    fn the_results_are_read_as_they_were_written() {
        let text = written();
        let message = ProofMessage(&text);
        assert_eq!(SITES.map(|site| message.site(site.app)), SITES);
        assert_eq!(Vec::from_iter(message.failing_servers()), SERVERS);
        assert!(message.has_sites() && message.has_renewal_fault());
    }

    #[test]
    fn the_bytes_are_those_of_released_versions() {
        let expected = "web2\ton\tworked\nweb2\tread-only\n\
                        web\tpartly\tworked\n\
                        shop\tbroken\nshop\tread-only\n\
                        blog\toff\n\
                        \trenewal\tfra1\n\trenewal\tpar1\n";
        assert_eq!(written(), expected);
    }

    #[test]
    fn a_missing_or_damaged_line_counts_as_off() {
        let off = SiteProof {
            app: "web",
            protection: Protection::Off,
            has_ever_worked: false,
            refuses_writes: false,
        };
        for text in ["", "web\n", "web\tnew\n", "web2\ton\tworked\nweb2\tread-only\n"] {
            assert_eq!(ProofMessage(text).site("web"), off, "{text:?}");
            assert!(!ProofMessage(text).has_renewal_fault());
        }
        assert!(!ProofMessage("").has_sites());
    }

    #[test]
    fn any_third_field_means_that_it_has_worked_and_further_fields_are_ignored() {
        let site = ProofMessage("noise\nweb\ton\tyes\tmore").site("web");
        assert_eq!((site.protection, site.has_ever_worked), (Protection::On, true));
    }
}
