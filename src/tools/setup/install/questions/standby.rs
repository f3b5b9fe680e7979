//! The questions for a site with data: which server is the primary, and what the standbys copy from it.

use core::net::SocketAddr;

use super::{Answer, Interview, QuestionResult, items};
use crate::config::Config;
use crate::tools::host::terminal::{ask, say};
use crate::tools::setup::facts::CONFIG;
use crate::tools::setup::install::login;
use crate::tools::setup::install::remedies::NONE;
use crate::tools::standby::{CopyFinding, copy_findings, find_site_data, restart_command};

impl Interview<'_> {
    /// Asks which server is the primary, if any.
    pub fn ask_primary(&mut self) -> QuestionResult {
        let own = &self.options.nodes[0].name;
        say(&format!(
            "\nIf one server has the database or the uploads, name it, such as {own}. The others then only stand by, and refuse writes."
        ));
        let answer = ask(r#"Primary server, or "none""#, NONE)?;
        self.options.primary = if answer.eq_ignore_ascii_case(NONE) { None } else { Some(answer) };
        Ok(Answer::from_test(self.config().map(drop)))
    }

    /// Asks which folders and databases the standbys copy. The question is left out if there is no primary.
    pub fn ask_data(&mut self) -> QuestionResult {
        if self.options.primary.is_none() {
            return Ok(Answer::Accepted);
        }
        say(
            "\nThe standbys copy the primary's data every minute. List its folders and databases, with spaces between them:",
        );
        say("  /var/www/site/wp-content  sqlite:/srv/site.db  mariadb:NAME  postgresql:NAME");
        let answer = ask(r#"Data to copy, or "none""#, &propose_data())?;
        let is_none = answer.is_empty() || answer.eq_ignore_ascii_case(NONE);
        self.options.copy = if is_none { Vec::new() } else { items(&answer).map(String::from).collect() };
        if is_none {
            say("  note  picored will not copy anything, so keep the standbys current yourself");
        }

        // The copy logs in over SSH. If this server has an unusual SSH port, the others are assumed to have it too.
        let port = login::ssh_port().filter(|port| !is_none && *port != login::SSH_PORT);
        let user = std::env::var("SUDO_USER").unwrap_or("root".into());
        for node in &mut self.options.nodes {
            node.ssh = port.map(|port| match &node.host {
                Some(host) => format!("ssh://{user}@{host}:{port}"),
                None => format!("ssh://{user}@{}", SocketAddr::new(node.addrs[0], port)),
            });
        }
        Ok(Answer::from_test(self.config().and_then(|config| test_data(&config))))
    }

    /// Asks how to restart the application, if a program has a file of the data open for writing.
    pub fn ask_role_command(&mut self) -> QuestionResult {
        let Some(proposal) = restart_command(&self.options.copy) else { return Ok(Answer::Accepted) };
        say(
            "\nYour application keeps its data open. A standby can restart it before it takes over, so that it reads the copy.",
        );
        let answer = ask(
            r#"Command that restarts it, or "none""#,
            if proposal.is_empty() { NONE } else { &proposal },
        )?;
        self.options.role_command = if answer.eq_ignore_ascii_case(NONE) { None } else { Some(answer) };
        Ok(Answer::from_test(self.config().map(drop)))
    }
}

/// The proposed answer for the data to copy. It is empty if there are several folders or databases, because nothing
/// tells which are this site's, and a wrong copy would overwrite another site's data on the standby.
fn propose_data() -> String {
    // This searches the containers that run on this server.
    let found = find_site_data();
    let entries = [&found.folders[..], &found.databases].concat().join(" ");
    if found.folders.len() <= 1 && found.databases.len() <= 1 {
        return entries;
    }
    say(&format!("The containers here have this data: {entries}"));
    String::new()
}

/// Fails with the first reason why the data could not be copied.
fn test_data(config: &Config) -> Result<(), String> {
    // These are the tests that `doctor` makes for the copy.
    for (_, finding) in copy_findings(config, CONFIG.as_ref(), true) {
        if let CopyFinding::Fail(why) = finding {
            return Err(why);
        }
    }
    Ok(())
}
