//! The questions about the servers: their addresses, and whether a failing one closes its web port.
//!
//! Each other server is contacted at once, so that a wrong address or a closed port shows before anything is installed.

use std::net::TcpStream;

use super::{Answer, CERTIFICATE_ADVICE, Interview, QuestionResult, items};
use crate::check::attempt::{HttpTarget, Target};
use crate::config::{Config, Server};
use crate::driver::blocking;
use crate::limits::PING_TIME_MAX;
use crate::tools::host::terminal::{ask, confirm, say};
use crate::tools::setup::init::nodes;
use crate::tools::setup::install::{identity, setup_folder};
use crate::tools::visit::{TIMEOUT, health_pages};
use crate::tools::web::WebServers;

impl Interview<'_> {
    /// Asks for the addresses of this server and of the others, and tests them.
    pub fn ask_servers(&mut self) -> QuestionResult {
        say(
            "\nGive each server's public address. Write par1=198.51.100.7 to name it, and add +2001:db8::7 for IPv6.",
        );
        say("If a server's address changes, give its host name instead, as in par1=home.example.net.");
        let own = ask("This server", &self.zone.own_server(&self.server.facts.host_name))?;
        let addrs = match parse_servers(&own).as_deref() {
            Ok([only]) => only.addrs.clone(),
            Ok(_) => return Ok(Answer::Rejected("give one server here".into())),
            Err(why) => return Ok(Answer::Rejected(why.clone())),
        };

        self.options.nodes = loop {
            let others = ask("The other servers", &self.zone.other_servers(&addrs))?;
            match parse_servers(&format!("{own},{others}")) {
                Ok(all) if all.len() > 1 => break all,
                Ok(_) => say("  FAIL  a failover needs a second server"),
                Err(why) => say(&format!("  FAIL  {why}")),
            }
        };
        Ok(Answer::from_test(self.test_servers()))
    }

    /// Tests that the first server of the list is this machine, and then contacts each of the others.
    fn test_servers(&mut self) -> Result<(), String> {
        let config = self.config()?;
        // This fails if this machine's addresses contradict the name that the operator gave it.
        identity::find(&config, self.server, Some(&self.options.nodes[0].name), None)
            .map_err(|_| "this server has an address that you gave for another")?;
        for other in &config.servers[1..] {
            test_gossip_port(other)?;
            test_site_at(&config, other);
        }
        Ok(())
    }

    /// Offers the handler `refuse`, if this server's web server cannot hand visitors over.
    pub fn ask_refuse(&mut self) -> QuestionResult {
        if WebServers::find(self.options.nodes[0].addrs.first().copied()).lacks_hand_over() {
            say(
                "\nThis web server cannot hand the visitors of a failed application over. picored can close its port instead,",
            );
            say(
                "so that browsers try the next server at once. That needs nftables, and affects all sites on this server.",
            );
            self.options.refuse = confirm("Refuse visitors while the application is down?").is_ok();
        }
        Ok(Answer::Accepted)
    }
}

/// Parses a list of servers. One without a name is called `serverN`, where N is its position or the next free number.
fn parse_servers(answer: &str) -> Result<Vec<nodes::Node>, String> {
    let mut entries = Vec::from_iter(items(answer).map(String::from));
    for position in 0..entries.len() {
        let is_free = |name: &String| entries.iter().all(|entry| !entry.starts_with(name));
        let free = (position + 1..).map(|number| format!("server{number}=")).find(is_free);
        if !entries[position].contains('=') {
            entries[position].insert_str(0, &free.unwrap_or_default());
        }
    }
    nodes::read(&entries)
}

/// Fails if picored already runs on the `other` server. Answering the questions here too would found a second cluster,
/// with another key.
fn test_gossip_port(other: &Server) -> Result<(), String> {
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
fn test_site_at(config: &Config, other: &Server) {
    for (request, &addr) in health_pages(&config.agent.apps[0].check).zip(&other.addrs) {
        // Send the health check's request to the other server. The two flags would let it go to localhost instead.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_without_a_name_gets_a_free_one() {
        let nodes = parse_servers("server2=192.0.2.1, 192.0.2.2+2001:db8::2 192.0.2.3,").unwrap();
        assert_eq!(Vec::from_iter(nodes.iter().map(|node| &*node.name)), ["server2", "server3", "server4"]);
    }
}
