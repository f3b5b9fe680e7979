//! The questions that `install` asks if there is no configuration file yet.
//!
//! The answers are the options of `init`, which makes the file from them. Each answer is tested at once, and if the test
//! fails, the question is asked again. [`run`] has the order of the questions, and each topic has its own file.

mod alerts;
mod dns;
mod servers;
mod site;
mod spares;
mod standby;

use core::net::Ipv4Addr;

use super::preflight::Findings;
use super::proposals::{self, SiteDns};
use super::server::LocalServer;
use super::{setup_folder, wanted};
use crate::config::Config;
use crate::tools::host::file::Files;
use crate::tools::host::terminal::say;
use crate::tools::setup::facts::CONFIG;
use crate::tools::setup::init::{self, CHAT_SECRETS, DNS_SECRETS, nodes};

/// The advice for a server that does not serve the site yet, perhaps because it has no TLS certificate.
pub const CERTIFICATE_ADVICE: &str = "If a new server has no certificate yet: install first on the one that is \
    in DNS, and make the change to its web server that it prints. Get the certificate on the new server, and then install there.";

/// The result of one question. An error ends the interview, for example because the terminal is gone.
type QuestionResult = Result<Answer, String>;

/// What the test of an answer has found.
enum Answer {
    Accepted,
    /// The question is asked again, after this reason is shown.
    Rejected(String),
}

impl Answer {
    fn from_test(result: Result<(), String>) -> Self {
        match result {
            Ok(()) => Self::Accepted,
            Err(why) => Self::Rejected(why),
        }
    }
}

/// The state of the questions. Each question is one of its `ask_*` methods.
struct Interview<'a> {
    server: &'a mut LocalServer,
    /// The answers so far, with placeholders for the later ones. The first of its `nodes` is this server.
    options: init::InitOptions,
    /// The content of `dns.env`. It is empty until the operator has named the provider.
    dns_secrets: String,
    /// What DNS says about the site now. The proposed answers come from that.
    zone: SiteDns,
}

/// Asks all questions, and writes the setup folder. Returns this server's name in the new file.
pub fn run(server: &mut LocalServer) -> Result<String, String> {
    say("Press Enter to accept the answer in brackets. Nothing is installed until the last question.");
    // Each test needs a complete configuration, so the server and the DNS provider start as placeholders.
    let addrs = vec![proposals::own_address().unwrap_or(Ipv4Addr::LOCALHOST.into())];
    let nodes = vec![nodes::Node { name: "server1".into(), addrs, host: None, ssh: None }];
    let options = init::InitOptions { nodes, dns: Some("cloudflare".into()), ..init::InitOptions::default() };
    let mut interview = Interview { server, options, dns_secrets: String::new(), zone: SiteDns::default() };

    for question in [
        Interview::ask_site,
        Interview::ask_required_text,
        Interview::ask_servers,
        Interview::ask_refuse,
        Interview::ask_primary,
        Interview::ask_data,
        Interview::ask_role_command,
        Interview::ask_publish_max,
        Interview::ask_dns,
        Interview::ask_ttl,
        Interview::ask_alerts,
    ] {
        while let Answer::Rejected(why) = question(&mut interview)? {
            say(&format!("  FAIL  {why}"));
        }
    }

    setup_folder::write(&interview.files()?)?;
    say(&format!(
        "\nYour answers are in the folder {}. It has secrets. Delete it once all servers are running. If you delete it now, install asks again.",
        setup_folder::FOLDER
    ));
    Ok(interview.options.nodes.swap_remove(0).name)
}

impl Interview<'_> {
    /// The configuration and its secrets, as the answers so far would make them.
    fn files(&self) -> Result<Files, String> {
        let mut files = Files::new();
        files.insert(CONFIG.into(), init::text(&self.options)?);
        files.insert(DNS_SECRETS.into(), self.dns_secrets.clone());
        if let Some(chat) = &self.options.chat {
            files.insert(CHAT_SECRETS.into(), chat.secrets());
        }
        Ok(files)
    }

    /// Parses the configuration that [`Self::files`] makes. The result has one app, with one check.
    fn config(&self) -> Result<Config, String> {
        let files = self.files()?;
        wanted::parse(CONFIG.as_ref(), &files[CONFIG], &self.options.nodes[0].name, &mut |path| {
            Ok(files[path].clone())
        })
    }

    /// Makes a dry run of this handler, or sends a test alert through it.
    fn test_handler(&mut self, name: &str) -> Result<(), String> {
        self.config()?;
        self.server.stage_for_tests(self.files()?)?;
        match Findings::of_handler(self.server, name)?.failures().next() {
            Some(failure) => Err(failure.text.clone()),
            None => Ok(()),
        }
    }
}

/// The items of an answer that is a list.
fn items(answer: &str) -> impl Iterator<Item = &str> {
    answer.split([',', ' ', '\t']).filter(|item| !item.is_empty())
}
