//! The questions about the site: its names, and a text that its health check looks for.
//!
//! The health check is tried on this server at once. If it fails for a common reason, `Remedies` offers a setting that fixes
//! that, and the check is tried again.

use super::{Answer, Interview, QuestionResult};
use crate::config::Config;
use crate::driver::blocking;
use crate::tools::host::page::Page;
use crate::tools::host::terminal::{ask, say};
use crate::tools::lookup;
use crate::tools::setup::doctor::pages::{self, RequiredText};
use crate::tools::setup::install::proposals::{self, SiteDns};
use crate::tools::setup::install::remedies::{NONE, Remedies};
use crate::tools::visit::{TIMEOUT, health_pages};

impl Interview<'_> {
    /// Asks for the site's names, and tries its health check. It then looks the site up in DNS for the later questions.
    pub fn ask_site(&mut self) -> QuestionResult {
        say("\nName your site, or give the URL of its health page. Add its other names after a space.");
        let answer = ask("Site", &proposals::site())?;
        self.options.names =
            answer.split_whitespace().map(|name| name.trim_end_matches(',').into()).collect();
        if self.options.names.is_empty() {
            return Ok(Answer::Rejected("write a name, such as www.example.com".into()));
        }

        // Repeat the check until it passes, or until no further setting can help.
        let mut remedies = Remedies::default();
        let config = loop {
            self.options.check_settings = remedies.settings();
            let config = match self.config() {
                Ok(config) => config,
                Err(why) => return Ok(Answer::Rejected(why)),
            };

            let check = &config.agent.apps[0].check.checks[0];
            let outcome = blocking::attempt(&check.target, check.timeout);
            let text = format!("{}: {}", check.target, outcome.text());
            if outcome.passed() {
                say(&format!("  ok    {text}"));
                break config;
            }
            let request =
                health_pages(&config.agent.apps[0].check).next().expect("init writes a check of a page");
            if !remedies.add(request, &outcome)? {
                return Ok(Answer::Rejected(format!(
                    "{text}\n        It must answer 2xx on this server. For a site without TLS, write http://NAME."
                )));
            }
        };

        describe_load(&config);
        // `managed` lists the DNS names that the configuration's handlers update.
        self.zone = SiteDns::of(&lookup::managed(&config)[0].name);
        Ok(Answer::Accepted)
    }

    /// Asks for a text that the health check must find in the page. The question is left out if there is no page to
    /// look at.
    pub fn ask_required_text(&mut self) -> QuestionResult {
        self.options.body_contains = None;
        let proposal = match pages::text_to_require(&self.config()?.agent.apps[0].check) {
            // A tag such as `</html>` shows that the page is complete.
            Some(RequiredText::ClosingTag(tag)) => tag,
            // picored has no text to propose, so the operator must name one.
            Some(RequiredText::OperatorsChoice) => NONE,
            None => return Ok(Answer::Accepted),
        };

        say(
            "\nA broken page can still have status 200, so the health check can also look for a text from the end of the page.",
        );
        let answer = ask(r#"Text that a working page always contains, or "none""#, proposal)?;
        if answer.eq_ignore_ascii_case(NONE) {
            return Ok(Answer::Accepted);
        }
        self.options.body_contains = Some(answer);
        Ok(Answer::from_test(self.config().and_then(|config| check_site(&config))))
    }
}

/// Tries the health check once.
fn check_site(config: &Config) -> Result<(), String> {
    let check = &config.agent.apps[0].check.checks[0];
    let outcome = blocking::attempt(&check.target, check.timeout);
    let text = format!("{}: {}", check.target, outcome.text());
    if !outcome.passed() {
        return Err(text);
    }
    say(&format!("  ok    {text}"));
    Ok(())
}

/// Tells the operator what load the health check puts on the site.
fn describe_load(config: &Config) {
    let app = &config.agent.apps[0].check;
    let secs = app.checks[0].interval.as_secs().max(1);
    say(&format!("Each server will fetch this page every {secs} s, or {} times a day.", 86_400 / secs));

    let page = health_pages(app).next().and_then(|request| Page::fetch(request, TIMEOUT).ok());
    if page.is_some_and(|page| page.header("set-cookie").is_some()) {
        say(
            "  note  the page sets a cookie, so each fetch may open a session. A health page avoids that; see checks.md",
        );
    }
}
