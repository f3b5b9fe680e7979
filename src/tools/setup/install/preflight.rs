//! Runs the tests of `doctor` before `install` changes anything, and collects their results, the *findings*.
//!
//! The tests use the staged program, handlers and configuration, not the installed ones.

use core::net::SocketAddr;

use super::server::{INSTALLED, LocalServer};
use crate::encoding::json;
use crate::tools::host::terminal::say;
use crate::tools::setup::daemon;
use crate::tools::setup::doctor::{DoctorFinding, DoctorVerdict, Test};
use crate::tools::setup::facts::{UNPACKED, is_running};
use crate::tools::setup::plan::excuses::{self, Examination, Examined};

/// What `doctor --json` has said.
pub struct Findings(pub Vec<DoctorFinding>);

impl Findings {
    /// Runs all tests on this server, whose name is `node`. Expected failures, such as the closed ports of a dead peer,
    /// are left out.
    pub fn of_doctor(server: &mut LocalServer, node: &str) -> Result<Self, String> {
        // Opens the gossip port and closes it again, to find out whether a daemon could use it.
        server.shell.run("listen; stop_listening")?;

        let broken_apps = server.broken_apps();
        // `doctor_alone` runs `doctor` without expecting the other servers to listen. Its arguments are the apps that may
        // fail.
        let call = Vec::from_iter(["doctor_alone"].into_iter().chain(broken_apps.iter().map(String::as_str)));
        let Self(findings) = Self::read(server.shell.call(&call))?;

        // `excuse` drops the expected findings. It takes and returns a list of servers, which here has only this one.
        let own = Examined { name: node.into(), findings, broken_apps, listen_error: None };
        let dead = daemon::peers().into_iter().filter(|peer| !is_running(peer));
        let examination = Examination { servers: vec![own], absent: dead.map(|peer| peer.name).collect() };
        Ok(Self(excuses::excuse(examination).remove(0).findings))
    }

    /// Tests the handler `name`. A handler for DNS makes a dry run, and one for alerts sends a test message.
    pub fn of_handler(server: &mut LocalServer, name: &str) -> Result<Self, String> {
        Self::read(server.shell.call(&["try_handler", name]))
    }

    /// Parses the output of the tests, which has one finding on each line. Fails if the tests have exited with an error
    /// but reported no failure, because they have then not finished.
    fn read(result: Result<String, String>) -> Result<Self, String> {
        let (Ok(said) | Err(said)) = &result;
        // The operator should see the paths that the handlers will have once they are installed, not the staged ones.
        let said = said.replace(UNPACKED, INSTALLED);
        let findings = Self(said.lines().filter_map(|line| json::read(line).ok()).collect());

        if result.is_err() && findings.failures().next().is_none() {
            return Err(format!(
                "the tests did not finish: {}",
                said.lines().next_back().unwrap_or_default()
            ));
        }
        Ok(findings)
    }

    pub fn failures(&self) -> impl Iterator<Item = &DoctorFinding> {
        self.0.iter().filter(|finding| finding.verdict == DoctorVerdict::Fail)
    }

    /// `doctor` gives only a note for an address of this server that is on none of its interfaces and does not answer. This
    /// turns the note into a failure, because the file may be meant for another machine.
    pub fn distrust_address(&mut self) {
        for finding in self.0.iter_mut().filter(|finding| finding.test == Test::Address) {
            finding.verdict = DoctorVerdict::Fail;
            finding.advice = "If it does lead here, confirm this server's name with --node.".into();
        }
    }

    /// Adds the failure that the server `name` is already running at `addr`, on another machine.
    pub fn refuse_name(&mut self, name: &str, addr: SocketAddr) {
        let text = format!("{name} is already running at {addr}, on another machine");
        let advice = "Give this server another name with --node, or first stop picored there.";
        self.0.push(DoctorFinding::new(DoctorVerdict::Fail, Test::Address, "", &text, advice));
    }

    /// An unlisted member of a pool finds the others through any listed server. So the notes about those that are off become
    /// one short note. If all are off, a server that `is_new` could not join, which is a failure.
    pub fn require_one_listed_server(&mut self, is_new: bool) {
        if self.running_peers().is_empty() {
            if is_new {
                let text = "no listed server answers, so this one cannot join the pool";
                let advice = "Install or start picored on a server in \"nodes\" first.";
                self.0.push(DoctorFinding::new(DoctorVerdict::Fail, Test::Port, "", text, advice));
            }
            return;
        }

        let silent = self.0.iter().filter(|one| one.test == Test::Port && one.verdict == DoctorVerdict::Note);
        let silent =
            Vec::from_iter(silent.map(|finding| finding.name.clone()).filter(|name| !name.is_empty()));
        let is_probe = |finding: &DoctorFinding| finding.test == Test::Port || finding.test == Test::Verify;
        self.0.retain(|finding| !is_probe(finding) || !silent.contains(&finding.name));
        for name in silent {
            let text = format!("{name} does not answer, but one listed server is enough");
            self.0.push(DoctorFinding::new(DoctorVerdict::Note, Test::Port, "", &text, ""));
        }
    }

    /// The names of the other servers whose gossip port has answered, which shows that picored runs there.
    pub fn running_peers(&self) -> Vec<String> {
        let answered = self
            .0
            .iter()
            .filter(|finding| finding.test == Test::Port && finding.verdict == DoctorVerdict::Ok);
        answered.map(|finding| finding.name.clone()).filter(|name| !name.is_empty()).collect()
    }

    /// Prints the notes and failures. It leaves out the results of the handlers' dry runs, which are the findings whose
    /// `app` is set. Those are printed later, in the list of what would change.
    pub fn show(&self) {
        for DoctorFinding { verdict, test, name, text, advice, .. } in
            self.0.iter().filter(|one| one.app.is_empty())
        {
            let word = match verdict {
                DoctorVerdict::Ok => continue,
                DoctorVerdict::Note => "note",
                DoctorVerdict::Fail => "FAIL",
            };
            say(&format!("  {word}  {}: {text}", format!("{} {name}", &**test).trim()));
            if !advice.is_empty() {
                say(&format!("        {advice}"));
            }
        }
    }
}
