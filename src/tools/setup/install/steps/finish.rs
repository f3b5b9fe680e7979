//! The last step of `install`, once the daemon runs with the new files.
//!
//! It does what needs a running daemon, and waits for the cluster and for DNS. The operator installs on one server after
//! another, so it ends with the commands for the servers that still need the file. A *former* server is one that the new file
//! no longer lists.

use super::Install;
use super::prepare::plan_request;
use crate::text::alike;
use crate::tools::host::terminal::say;
use crate::tools::setup::apply::{self, StepReport};
use crate::tools::setup::hand_over;
use crate::tools::setup::install::next_servers::{NextServers, Origin};
use crate::tools::setup::install::preflight::Findings;
use crate::tools::setup::install::{outcome, peers, setup_folder};
use crate::tools::setup::plan::{self, PlanOptions};
use crate::tools::setup::verify::Expected;

impl Install<'_> {
    /// Completes the install. `findings` has the results of the earlier tests. Most parts run even after another has
    /// failed, and the first failure is returned.
    pub fn finish(&mut self, findings: &Findings) -> Result<(), String> {
        // Drop the former servers from the member list, let the peers copy this server's data, and join the cluster.
        outcome::forget(&mut self.server, &self.plan.former);
        let authorized = apply::authorize_copy(&self.work).and_then(print_report);
        let joined = outcome::wait_to_join(&findings.running_peers());
        self.forget_former_servers_again()?;
        let joins_pool = self.joins_pool(findings);
        if joins_pool {
            // The daemon now knows the unlisted members.
            self.wanted.adopt(&self.work.files)?;
        }

        // A new server takes the number of the sites' last release, so that it does not count as an old copy.
        apply::number_release(&self.work);
        let copied = authorized.and_then(|()| copy_data());
        let has_data = copied.is_ok();
        // Run the old handlers once more for the DNS names that have left the file.
        let names_finished = apply::finish_names(&self.work).and_then(print_report);
        let alerts_tested = apply::test_alerts(&self.work).and_then(print_report);

        // DNS can be waited for only once all servers have joined.
        let next = self.next_servers();
        let have_all_joined = next.absent.is_empty();
        let published =
            if have_all_joined { self.wait_until_published(&next, has_data, joins_pool) } else { Ok(()) };
        // Test the hand-over and the relay. The argument says that a peer is missing, so that failures are expected.
        self.web.report(!have_all_joined);
        if !next.is_empty() {
            self.show_next_servers(&next);
            self.show_commands(&next);
        }
        joined.and(copied).and(names_finished).and(alerts_tested).and(published)
    }

    /// Removes the former servers from the member list once more. A peer that still has the old file may have gossiped
    /// them back into it.
    fn forget_former_servers_again(&mut self) -> Result<(), String> {
        let request = plan_request(&mut self.server, &self.wanted, PlanOptions::default())?;
        outcome::forget(&mut self.server, &plan::members::former(&request)?);
        Ok(())
    }

    /// Finds the servers that still need this file.
    fn next_servers(&self) -> NextServers {
        let config = &self.wanted.config;
        let absent = peers::absent(config);
        let behind = peers::with_other_file(config);

        // `behind` has the peers whose tags show another file. But tags do not show every change, so we are unsure
        // about the remaining peers. The exception is a peer whose tags differed before this install and match now: it
        // got the change before this server did.
        let mut unsure =
            if self.changes_running_server { peers::running_servers(config) } else { Vec::new() };
        unsure.retain(|name| !behind.contains(name) && !self.differed_before.contains(name));
        NextServers { absent, behind, unsure, goes_back: self.options.goes_back }
    }

    /// Waits until a peer has reached this server, if it is new. If all servers have the same file, and this one has its
    /// data, it also waits for DNS.
    fn wait_until_published(
        &mut self,
        next: &NextServers,
        has_data: bool,
        joins_pool: bool,
    ) -> Result<(), String> {
        // Tell the operator about members that the file does not list.
        peers::note_unlisted(&self.wanted.config);
        let mut result = outcome::wait_for_admission();
        if result.is_ok() && next.behind.is_empty() && has_data {
            let expected = self.expected();
            result = outcome::wait_for_dns(&mut self.server, &expected);
        }
        if result.is_ok() && joins_pool {
            self.web.wait_for_pool();
        } else if hand_over::daemon_has_found_fault() {
            self.web.test_again();
        }
        outcome::show_status();
        result
    }

    /// The state that this install should lead to.
    fn expected(&self) -> Expected {
        // The addresses that must leave DNS. A server that has only been renamed or replaced keeps its address.
        let retired =
            self.plan.former.iter().filter(|former| !former.is_replaced).map(|former| former.address.clone());
        Expected {
            node: self.work.name.clone(),
            members: Vec::new(),
            broken: self.server.broken_apps(),
            retired: retired.collect(),
        }
    }

    fn show_next_servers(&self, next: &NextServers) {
        let config = &self.wanted.config;
        if !next.absent.is_empty() {
            let (own, absent) = (&config.agent.membership.node, alike::few(&next.absent));
            say(&format!("\n{own} is running, and waits for {absent}."));
            say(
                "If picored runs there already, check the address, and the ports that `picored doctor` names.",
            );
            say(&format!(
                "To correct a mistake, edit {0}, and run `picored install {0}`.",
                self.wanted.source.display()
            ));
        }
        if !next.behind.is_empty() {
            say(&format!("\nNext, install the same file on {}.", alike::few(&next.behind)));
        }

        if !next.unsure.is_empty() {
            say(&format!(
                "\nUnless you have done so, install the same change on {}.",
                alike::few(&next.unsure)
            ));
        }
    }

    /// Prints the commands that take the files to the `next` servers.
    fn show_commands(&mut self, next: &NextServers) {
        let folder = if self.wanted.source == setup_folder::file() {
            Ok(setup_folder::FOLDER)
        } else {
            setup_folder::export(&mut self.server.shell, &self.wanted)
        };
        match folder {
            Ok(folder) => {
                // The commands depend on this machine, for example on whether its SSH server is Dropbear.
                let has_dropbear = self.server.shell.call(&["pidof", "dropbear"]).is_ok();
                let origin = Origin::find(folder, &self.server.facts.program, has_dropbear);
                say(&next.commands(&self.wanted, &origin));
            }
            Err(why) => {
                say(&format!("{why}\nCopy the program, the file and its secrets to those servers yourself."))
            }
        }
    }
}

/// Makes a standby's first copy of the data, and prints its progress.
fn copy_data() -> Result<(), String> {
    let faults = apply::copy_data(&|line| say(&format!("  {line}")))?;
    print_report(StepReport { lines: Vec::new(), faults })
}

/// Prints what a step has done, and returns its faults as the error.
fn print_report(StepReport { lines, faults }: StepReport) -> Result<(), String> {
    for line in lines {
        say(&format!("  {line}"));
    }
    if faults.is_empty() { Ok(()) } else { Err(faults.join("\n")) }
}
