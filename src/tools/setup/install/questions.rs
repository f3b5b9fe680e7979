//! Asks the operator for what `init` takes as options, and tests each answer at once. If the test fails, the question
//! is asked again.

use core::net::{Ipv4Addr, SocketAddr};
use std::net::TcpStream;

use super::preflight::Findings;
use super::proposals::{self, SiteDns};
use super::remedies::{NONE, Remedies};
use super::server::LocalServer;
use super::terminal::{ask, ask_secret, confirm, say};
use super::{identity, next_servers, setup_folder, wanted};
use crate::check::attempt::{HttpTarget, Target};
use crate::config::Config;
use crate::driver::blocking;
use crate::limits::PING_TIME_MAX;
use crate::tools::host::file::Files;
use crate::tools::host::page::Page;
use crate::tools::lookup;
use crate::tools::setup::doctor::pages::{self, RequiredText};
use crate::tools::setup::facts::CONFIG;
use crate::tools::setup::init::{self, CHAT_SECRETS, Chat, DNS_SECRETS, Provider, nodes};
use crate::tools::setup::records::TTL_GOOD;
use crate::tools::standby::{CopyFinding, copy_findings, find_site_data};
use crate::tools::visit::{TIMEOUT, health_pages};
use crate::tools::web::WebServers;

pub const CERTIFICATE_ADVICE: &str = "If a new server has no certificate yet: install first on the one that is \
    in DNS, and make the change to its web server that it prints. Get the certificate on the new server, and then install there.";

/// The TTL in seconds for records on the operator's own name server.
const OWN_SERVER_TTL: u32 = 30;

/// The result of one question. An outer error ends the interview. An inner error says what is wrong with the answer,
/// and the question is asked again.
type QuestionResult = Result<Result<(), String>, String>;

struct Interview<'a> {
    server: &'a mut LocalServer,
    /// The answers so far, with stand-ins for the later ones.
    options: init::InitOptions,
    dns_secrets: String,
    zone: SiteDns,
}

/// Asks all questions, and writes the setup folder. Returns this server's name in the new file.
pub fn run(server: &mut LocalServer) -> Result<String, String> {
    say("Press Enter to accept the answer in brackets. Nothing is installed until the last question.");
    let addrs = vec![proposals::own_address().unwrap_or(Ipv4Addr::LOCALHOST.into())];
    let nodes = vec![nodes::Node { name: "server1".into(), addrs, ssh: None }];
    let options = init::InitOptions { nodes, dns: Some("cloudflare".into()), ..init::InitOptions::default() };
    let mut interview = Interview { server, options, dns_secrets: String::new(), zone: SiteDns::default() };

    for question in [
        Interview::site,
        Interview::text,
        Interview::servers,
        Interview::refuse,
        Interview::primary,
        Interview::data,
        Interview::dns,
        Interview::ttl,
        Interview::alerts,
    ] {
        while let Err(why) = question(&mut interview)? {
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
    fn site(&mut self) -> QuestionResult {
        say("\nName your site, or give the URL of its health page. Add its other names after a space.");
        let answer = ask("Site", &proposals::site())?;
        self.options.names =
            answer.split_whitespace().map(|name| name.trim_end_matches(',').into()).collect();
        if self.options.names.is_empty() {
            return Ok(Err("write a name, such as www.example.com".into()));
        }

        let mut remedies = Remedies::default();
        let config = loop {
            self.options.check_settings = remedies.settings();
            let config = match self.config() {
                Ok(config) => config,
                Err(why) => return Ok(Err(why)),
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
                return Ok(Err(format!(
                    "{text}\n        It must answer 2xx on this server. For a site without TLS, write http://NAME."
                )));
            }
        };

        describe_load(&config);
        self.zone = SiteDns::of(&lookup::managed(&config)[0].name);
        Ok(Ok(()))
    }

    fn text(&mut self) -> QuestionResult {
        self.options.body_contains = None;
        let proposal = match pages::text_to_require(&self.config()?.agent.apps[0].check) {
            Some(RequiredText::ClosingTag(tag)) => tag,
            Some(RequiredText::OperatorsChoice) => NONE,
            None => return Ok(Ok(())),
        };

        say(
            "\nA broken page can still have status 200, so the health check can also look for a text from the end of the page.",
        );
        let answer = ask(r#"Text that a working page always contains, or "none""#, proposal)?;
        if answer.eq_ignore_ascii_case(NONE) {
            return Ok(Ok(()));
        }
        self.options.body_contains = Some(answer);
        Ok(self.config().and_then(|config| check_site(&config)))
    }

    fn servers(&mut self) -> QuestionResult {
        say(
            "\nGive each server's public address. Write par1=198.51.100.7 to name it, and add +2001:db8::7 for IPv6.",
        );
        let own = ask("This server", &self.zone.own_server(&self.server.facts.host_name))?;
        let addrs = match parse_servers(&own).as_deref() {
            Ok([only]) => only.addrs.clone(),
            Ok(_) => return Ok(Err("give one server here".into())),
            Err(why) => return Ok(Err(why.clone())),
        };

        self.options.nodes = loop {
            let others = ask("The other servers", &self.zone.other_servers(&addrs))?;
            match parse_servers(&format!("{own},{others}")) {
                Ok(all) if all.len() > 1 => break all,
                Ok(_) => say("  FAIL  a failover needs a second server"),
                Err(why) => say(&format!("  FAIL  {why}")),
            }
        };
        Ok(self.test_servers())
    }

    fn test_servers(&mut self) -> Result<(), String> {
        let config = self.config()?;
        identity::find(&config, self.server, Some(&self.options.nodes[0].name), None)
            .map_err(|_| "this server has an address that you gave for another")?;
        for other in &config.servers[1..] {
            test_port(other)?;
            test_site_at(&config, other);
        }
        Ok(())
    }

    fn refuse(&mut self) -> QuestionResult {
        if WebServers::find(self.options.nodes[0].addrs.first().copied()).lacks_hand_over() {
            say(
                "\nThis web server cannot hand the visitors of a failed application over. picored can close its port instead,",
            );
            say(
                "so that browsers try the next server at once. That needs nftables, and affects all sites on this server.",
            );
            self.options.refuse = confirm("Refuse visitors while the application is down?").is_ok();
        }
        Ok(Ok(()))
    }

    fn primary(&mut self) -> QuestionResult {
        let own = &self.options.nodes[0].name;
        say(&format!(
            "\nIf one server has the database or the uploads, name it, such as {own}. The others then only stand by, and refuse writes."
        ));
        let answer = ask(r#"Primary server, or "none""#, NONE)?;
        self.options.primary = if answer.eq_ignore_ascii_case(NONE) { None } else { Some(answer) };
        Ok(self.config().map(drop))
    }

    fn data(&mut self) -> QuestionResult {
        if self.options.primary.is_none() {
            return Ok(Ok(()));
        }
        say(
            "\nThe standbys copy the primary's data every minute. List its folders and databases, with spaces between them:",
        );
        say("  /var/www/site/wp-content  sqlite:/srv/site.db  mariadb:NAME  postgresql:NAME");
        let answer = ask(r#"Data to copy, or "none""#, &propose_data())?;
        let is_none = answer.is_empty() || answer.eq_ignore_ascii_case(NONE);
        self.options.copy = if is_none { Vec::new() } else { list(&answer).map(String::from).collect() };
        if is_none {
            say("  note  picored will not copy anything, so keep the standbys current yourself");
        }

        // The other servers are taken to be like this one.
        let port = next_servers::ssh_port().filter(|port| !is_none && *port != next_servers::SSH_PORT);
        let user = std::env::var("SUDO_USER").unwrap_or("root".into());
        for node in &mut self.options.nodes {
            node.ssh = port.map(|port| format!("ssh://{user}@{}", SocketAddr::new(node.addrs[0], port)));
        }
        Ok(self.config().and_then(|config| test_data(&config)))
    }

    fn dns(&mut self) -> QuestionResult {
        say(
            "\nWhere is the site's DNS hosted? Choose cloudflare, desec, digitalocean, gandi, hetzner, powerdns, bind, knot or lexicon:NAME.",
        );
        // Until this question has been answered once, `options.dns` is only a stand-in.
        let earlier = if self.dns_secrets.is_empty() { None } else { self.options.dns.as_deref() };
        let name = ask("DNS provider", earlier.unwrap_or(self.zone.provider))?.to_ascii_lowercase();
        let Some(provider) = Provider::named(&name).ok().filter(Provider::has_known_secrets) else {
            return Ok(Err(
                "name one of those. A rare provider needs a file from `picored init`; see lexicon.md".into(),
            ));
        };

        let earlier = if earlier == Some(&name) { self.options.dns_server.as_deref() } else { None };
        self.options.dns_server = match provider.handler {
            "nsupdate" => Some(ask("Its primary name server", earlier.unwrap_or(&self.zone.name_server))?),
            "powerdns" => Some(ask("The URL of its API", earlier.unwrap_or_default())?),
            _ => None,
        };
        self.options.ttl = if self.options.dns_server.is_some() { Some(OWN_SERVER_TTL) } else { None };

        say(&format!("picored needs {}.", provider.source));
        if provider.handler == "nsupdate" {
            say("For another key, write ALGORITHM:NAME:SECRET.");
        }
        self.dns_secrets.clear();
        for (variable, form) in provider.secrets.lines().filter_map(|line| line.trim().split_once('=')) {
            self.dns_secrets += &secret_line(variable, form, &ask_secret(variable)?);
        }

        self.options.dns = Some(name);
        Ok(self.test_handler("dns").map(|()| say("  ok    the provider accepts it")))
    }

    /// Offers to lower a long TTL at Cloudflare. The other providers' handlers set the TTL anyway. The question is left
    /// out if DNS shows none of the servers, as behind the proxy, where the TTL does not matter.
    fn ttl(&mut self) -> QuestionResult {
        let mut addrs = self.options.nodes.iter().flat_map(|node| &node.addrs);
        let is_direct = addrs.any(|addr| self.zone.addresses.contains(addr));

        if self.options.dns.as_deref() == Some("cloudflare") && is_direct && self.zone.ttl > TTL_GOOD {
            say(&format!(
                "\nThe site's records have a TTL of {} s, so visitors can keep a dead address for that long.",
                self.zone.ttl
            ));
            self.options.lowers_ttl = confirm(&format!("Let picored lower it to {TTL_GOOD} s?")).is_ok();
        }
        Ok(Ok(()))
    }

    fn alerts(&mut self) -> QuestionResult {
        say(
            "\nAlerts go to a mail address, which needs sendmail, or to the URL of a chat such as ntfy, Slack or Discord.",
        );
        let answer = ask(r#"Mail address or chat URL for alerts, or "none""#, "")?;
        self.options.mail.clear();
        self.options.chat = None;

        let handler = if answer.eq_ignore_ascii_case(NONE) {
            return Ok(Ok(()));
        } else if answer.contains("://") {
            let chat = self.options.chat.insert(Chat::new(&answer));
            if let Some(warning) = chat.warning() {
                say(warning);
            }
            "chat"
        } else if answer.contains('@') {
            self.options.mail = list(&answer).map(String::from).collect();
            "mail"
        } else {
            return Ok(Err("write a mail address, a URL such as https://ntfy.sh/TOPIC, or none".into()));
        };
        Ok(self.test_handler(handler).map(|()| say("  ok    sent a test alert; check that it arrives")))
    }

    fn test_handler(&mut self, name: &str) -> Result<(), String> {
        self.config()?;
        self.server.stage_for_tests(self.files()?)?;
        match Findings::of_handler(self.server, name)?.failures().next() {
            Some(failure) => Err(failure.text.clone()),
            None => Ok(()),
        }
    }

    fn files(&self) -> Result<Files, String> {
        let mut files = Files::new();
        files.insert(CONFIG.into(), init::text(&self.options)?);
        files.insert(DNS_SECRETS.into(), self.dns_secrets.clone());
        if let Some(chat) = &self.options.chat {
            files.insert(CHAT_SECRETS.into(), chat.secrets());
        }
        Ok(files)
    }

    fn config(&self) -> Result<Config, String> {
        let files = self.files()?;
        wanted::parse(CONFIG.as_ref(), &files[CONFIG], &self.options.nodes[0].name, &mut |path| {
            Ok(files[path].clone())
        })
    }
}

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

/// The proposed answer for the data to copy. It is empty if there are several folders or databases, because nothing
/// tells which are this site's, and a wrong copy would overwrite another site's data on the standby.
fn propose_data() -> String {
    let found = find_site_data();
    let entries = [&found.folders[..], &found.databases].concat().join(" ");
    if found.folders.len() <= 1 && found.databases.len() <= 1 {
        return entries;
    }
    say(&format!("The containers here have this data: {entries}"));
    String::new()
}

fn test_data(config: &Config) -> Result<(), String> {
    for (_, finding) in copy_findings(config, CONFIG.as_ref(), true) {
        if let CopyFinding::Fail(why) = finding {
            return Err(why);
        }
    }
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

/// Fails if picored already runs on the `other` server. Answering the questions here too would found a second cluster,
/// with another key.
fn test_port(other: &crate::config::Server) -> Result<(), String> {
    let Some(addr) = other.gossip else { return Ok(()) };
    match TcpStream::connect_timeout(&addr, PING_TIME_MAX) {
        Ok(_) => {
            return Err(format!(
                "{addr} answers, so picored runs there already. All servers need the same file: press Control-C, copy \
                 that server's folder {} here, and install again",
                setup_folder::FOLDER
            ));
        }
        Err(error) if error.kind() == std::io::ErrorKind::ConnectionRefused => {}
        Err(_) => say(&format!(
            "  note  {addr} does not answer. Check the address, and open that port for TCP and UDP between the servers."
        )),
    }
    Ok(())
}

/// Says whether the `other` server serves the site. A failure is only a note, because that server is published only
/// once its own check passes.
fn test_site_at(config: &Config, other: &crate::config::Server) {
    for (request, &addr) in health_pages(&config.agent.apps[0].check).zip(&other.addrs) {
        let mut request = HttpTarget { is_localhost: false, is_published: false, ..request.clone() };
        request.addr.set_ip(addr);

        let outcome = blocking::attempt(&Target::Http(request.into()), TIMEOUT);
        if outcome.passed() {
            say(&format!("  ok    {} serves the site", other.name));
        } else {
            say(&format!("  note  {} does not serve the site yet: {}", other.name, outcome.text()));
            say(&format!("        {CERTIFICATE_ADVICE}"));
        }
    }
}

fn list(answer: &str) -> impl Iterator<Item = &str> {
    answer.split([',', ' ', '\t']).filter(|item| !item.is_empty())
}

/// Parses a list of servers. One without a name is called `serverN`, where N is its position or the next free number.
fn parse_servers(answer: &str) -> Result<Vec<nodes::Node>, String> {
    let mut entries = Vec::from_iter(list(answer).map(String::from));
    for position in 0..entries.len() {
        let is_free = |name: &String| entries.iter().all(|entry| !entry.starts_with(name));
        let free = (position + 1..).map(|number| format!("server{number}=")).find(is_free);
        if !entries[position].contains('=') {
            entries[position].insert_str(0, &free.unwrap_or_default());
        }
    }
    nodes::read(&entries)
}

/// Makes a line for `dns.env` from the operator's answer, which may be the secret alone, the whole value or the whole
/// line. `form` is the value with a placeholder at its end, such as `hmac-sha256:picored:SECRET`.
fn secret_line(variable: &str, form: &str, answer: &str) -> String {
    let value = answer.strip_prefix(&format!("{variable}=")).unwrap_or(answer).trim_matches('"');
    match form.rsplit_once(':') {
        Some((key, _)) if !value.contains(':') => format!("{variable}={key}:{value}\n"),
        _ => format!("{variable}={value}\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_without_a_name_gets_a_free_one() {
        let nodes = parse_servers("server2=192.0.2.1, 192.0.2.2+2001:db8::2 192.0.2.3,").unwrap();
        assert_eq!(Vec::from_iter(nodes.iter().map(|node| &*node.name)), ["server2", "server3", "server4"]);
    }

    #[test]
    fn a_secret_may_be_pasted_in_any_form() {
        for answer in ["YQ==", "\"YQ==\"", "hmac:key:YQ==", "TSIG=hmac:key:YQ=="] {
            assert_eq!(secret_line("TSIG", "hmac:key:SECRET", answer), "TSIG=hmac:key:YQ==\n");
        }
    }
}
