//! The message in which a child tells the daemon which servers are in DNS. The child looks that up for each app that
//! has read-only standbys.
//!
//! Each app has one line: its name, and then the servers' names, with a tab before each.

/// The servers whose addresses DNS has for one app.
#[derive(Debug, PartialEq, Eq)]
pub struct Published<'a> {
    pub app: &'a str,
    /// The servers' names. The list is empty if the look-up has failed, or has found no address of a known server.
    pub servers: Vec<&'a str>,
}

impl<'a> Published<'a> {
    /// Writes the app's line, with its newline.
    pub fn to_line(&self) -> String {
        let mut line = String::from(self.app);
        for server in &self.servers {
            line.push('\t');
            line.push_str(server);
        }
        line.push('\n');
        line
    }

    /// Reads an app's servers from the child's output, and ignores all other lines. An app without a line has no servers.
    pub fn read(output: &'a str, app: &'a str) -> Self {
        let names = output.lines().find_map(|line| line.strip_prefix(app)?.strip_prefix('\t'));
        let servers = match names {
            Some(names) => names.split('\t').collect(),
            None => Vec::new(),
        };
        Self { app, servers }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_keep_their_bytes_and_read_back() {
        let apps = [
            Published { app: "web2", servers: vec!["par1", "fra1"] },
            Published { app: "shop", servers: vec![] },
            Published { app: "web", servers: vec!["fra1"] },
        ];
        let output: String = apps.iter().map(Published::to_line).collect();
        assert_eq!(output, "web2\tpar1\tfra1\nshop\nweb\tfra1\n");
        for published in apps {
            assert_eq!(Published::read(&output, published.app), published);
        }
    }

    #[test]
    fn other_lines_and_a_missing_newline_do_no_harm() {
        assert_eq!(Published::read("a warning\n\nweb\tpar1", "web").servers, ["par1"]);
        for output in ["", "web", "web par1\n", "website\tpar1\n"] {
            assert!(Published::read(output, "web").servers.is_empty(), "{output}");
        }
    }
}
