//! The question about where alerts go. A real test alert is sent, because only that shows that alerts arrive.

use super::{Answer, Interview, QuestionResult, items};
use crate::tools::host::terminal::{ask, say};
use crate::tools::setup::init::Chat;
use crate::tools::setup::install::remedies::NONE;

impl Interview<'_> {
    /// Asks for a mail address or a chat URL, and sends a test alert there.
    pub fn ask_alerts(&mut self) -> QuestionResult {
        say(
            "\nAlerts go to a mail address, which needs sendmail, or to the URL of a chat such as ntfy, Slack or Discord.",
        );
        let answer = ask(r#"Mail address or chat URL for alerts, or "none""#, "")?;
        // Forget an earlier answer that was rejected.
        self.options.mail.clear();
        self.options.chat = None;

        let handler = if answer.eq_ignore_ascii_case(NONE) {
            return Ok(Answer::Accepted);
        } else if answer.contains("://") {
            let chat = self.options.chat.insert(Chat::new(&answer));
            if let Some(warning) = chat.warning() {
                say(warning);
            }
            "chat"
        } else if answer.contains('@') {
            self.options.mail = items(&answer).map(String::from).collect();
            "mail"
        } else {
            return Ok(Answer::Rejected(
                "write a mail address, a URL such as https://ntfy.sh/TOPIC, or none".into(),
            ));
        };
        Ok(Answer::from_test(
            self.test_handler(handler).map(|()| say("  ok    sent a test alert; check that it arrives")),
        ))
    }
}
