//! Fixes the usual reasons why the check of a working site fails. Each remedy adds one setting to the check.

use std::path::Path;

use crate::check::attempt::{HttpTarget, Outcome, Target};
use crate::driver::blocking;
use crate::encoding::json;
use crate::tools::host::page::Page;
use crate::tools::host::terminal::{self, ask, ask_secret, say};
use crate::tools::visit::TIMEOUT;
use crate::wire::base64;

/// The answer with which the operator declines a question.
pub const NONE: &str = "none";
/// The header with which a proxy tells an application that the visitor came by HTTPS.
const FORWARDED: &str = "X-Forwarded-Proto";

/// The settings and headers that have been added to the check so far.
#[derive(Default)]
pub struct Remedies {
    settings: Vec<(&'static str, String)>,
    headers: serde_json::Map<String, serde_json::Value>,
}

impl Remedies {
    /// The keys for the check, with their values as JSON.
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        let mut settings = self.settings.clone();
        if !self.headers.is_empty() {
            settings.push(("headers", json::text(&self.headers)));
        }
        settings
    }

    /// Looks for a remedy for the failed `request`, and returns whether it has added one. Each remedy is added only
    /// once.
    pub fn add(&mut self, request: &HttpTarget, outcome: &Outcome) -> Result<bool, String> {
        // The message of a TLS failure quotes the setting that would fix it, such as "ca_file".
        let suggests = |key: &str| outcome.text().contains(&json::text(&key));
        let tls = request.tls.as_deref();
        let status = Page::fetch(request, TIMEOUT).ok().map(|page| page.status);

        let trusts_only_system_cas = tls.is_some_and(|tls| tls.ca_file.is_none() && !tls.any_certificate);
        let lacks_client_cert = tls.is_some_and(|tls| tls.client_cert.is_none());
        let redirects_plain_http = tls.is_none() && matches!(status, Some(300..400));

        if trusts_only_system_cas && suggests("ca_file") {
            self.trust(outcome)
        } else if lacks_client_cert && suggests("client_cert") {
            say(&format!("  note  {}", outcome.text()));
            self.add_file("client_cert", "Path to a client certificate and its key, or \"none\"")
        } else if status == Some(401) && !self.headers.contains_key("Authorization") {
            self.log_in()
        } else if redirects_plain_http && !self.headers.contains_key(FORWARDED) {
            Ok(self.pose_as_proxy(request))
        } else {
            Ok(false)
        }
    }

    /// Asks for the certificate of the CA, or else offers to accept any certificate.
    fn trust(&mut self, outcome: &Outcome) -> Result<bool, String> {
        say(&format!("  note  {}", outcome.text()));
        if self.add_file("ca_file", "Path to the certificate of the CA, or \"none\"")? {
            return Ok(true);
        }

        say(
            "Failover and alerts work without a valid certificate, but picored cannot warn you before it expires, or hand visitors over.",
        );
        let accepts = terminal::confirm("Accept any certificate?").is_ok();
        if accepts {
            self.settings.push(("any_certificate", "true".into()));
        }
        Ok(accepts)
    }

    /// Asks for a file, and sets `key` to its path. Returns false if the operator declines.
    fn add_file(&mut self, key: &'static str, question: &str) -> Result<bool, String> {
        loop {
            let answer = ask(question, NONE)?;
            if answer.eq_ignore_ascii_case(NONE) {
                return Ok(false);
            }

            let path = std::path::absolute(Path::new(&answer)).unwrap_or_default();
            if path.is_file() {
                say(&format!("Each server needs that file at {}.", path.display()));
                self.settings.push((key, json::text(&path.to_string_lossy())));
                return Ok(true);
            }
            say(&format!("  FAIL  {} is not a file", path.display()));
        }
    }

    /// Asks for a login, and adds it as a header for HTTP basic authentication. Returns false if the operator gives
    /// none.
    fn log_in(&mut self) -> Result<bool, String> {
        say("  note  the page asks for a login");
        let login = ask_secret("Login as USER:PASSWORD, or Enter for none")?;
        if !login.is_empty() {
            self.headers
                .insert("Authorization".into(), format!("Basic {}", base64::encode(login.as_bytes())).into());
        }
        Ok(!login.is_empty())
    }

    /// Adds the header `X-Forwarded-Proto` if that helps. Behind a proxy that speaks plain HTTP, an application
    /// redirects unless it is told that the visitor came by HTTPS.
    fn pose_as_proxy(&mut self, request: &HttpTarget) -> bool {
        let mut request = request.clone();
        request.extras.headers = format!("{}{FORWARDED}: https\r\n", request.extras.headers).into();

        let outcome = blocking::attempt(&Target::Http(request.clone().into()), TIMEOUT);
        // Status 401 is progress too: the redirect is gone, and the next remedy asks for the login.
        let helps = outcome.passed() || Page::fetch(&request, TIMEOUT).is_ok_and(|page| page.status == 401);
        if helps {
            say(&format!(
                "  note  the site expects a proxy's header {FORWARDED}, so the check sends that too"
            ));
            self.headers.insert(FORWARDED.into(), "https".into());
        }
        helps
    }
}
