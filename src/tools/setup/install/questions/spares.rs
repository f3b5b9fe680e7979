//! The question for a large group: how many of its servers are in DNS at a time.

use super::{Answer, Interview, QuestionResult};
use crate::tools::host::terminal::{ask, say};
use crate::tools::setup::advice;

impl Interview<'_> {
    /// Asks for `publish_max`. The question is left out for a small cluster, and for a site with a primary.
    pub fn ask_publish_max(&mut self) -> QuestionResult {
        let Some(proposed) = self.options.proposed_publish_max() else { return Ok(Answer::Accepted) };
        let servers = self.options.nodes.len();
        say(&format!(
            "\nNot all {servers} servers need to be in DNS. picored can publish the steadiest, and keep the others as spares."
        ));

        let answer = ask("Number of servers in DNS, enough to carry the load", &proposed.to_string())?;
        let Some(count) = answer.parse().ok().filter(|count| (1..=servers).contains(count)) else {
            return Ok(Answer::Rejected(format!("enter a number from 1 to {servers}")));
        };
        self.options.publish_max = Some(count);
        for note in advice::size_notes(&self.config()?) {
            say(&format!("  note  {}", note.to_string().trim()));
        }
        Ok(Answer::Accepted)
    }
}
