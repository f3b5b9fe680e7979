//! Drops the results of `doctor`'s tests, its *findings*, that should not stop a set-up.
//!
//! For example, fra1 cannot reach the ports of par1, but par1 is known to be dead. `Test::Port` tries another server's gossip
//! port, and `Test::Verify` its web port. Such a finding has the other server's name. Both `install` and deploy call this.

use serde::Serialize;

use crate::encoding::json::objects;
use crate::tools::setup::doctor::{DoctorFinding, DoctorVerdict, Test};

objects! {
    /// What `doctor` has found on the servers, and what it cannot know. `install` has only its own server.
    pub struct Examination {
        pub servers: Vec<Examined>,
        /// The other servers whose ports and sites need not answer, such as dead or skipped ones.
        pub absent: Vec<String>,
    }

    /// One server of an [`Examination`].
    #[derive(Serialize)]
    pub struct Examined {
        pub name: String,
        pub findings: Vec<DoctorFinding>,
        /// The apps that were broken on this server before the set-up.
        pub broken_apps: Vec<String>,
        /// The reason why this server could not open its gossip port for the others' tests.
        pub listen_error: Option<String>,
    }
}

/// Returns the servers without the findings that are expected, or that only repeat another server's fault.
pub fn excuse(Examination { mut servers, mut absent }: Examination) -> Vec<Examined> {
    let not_listening = servers.iter().filter(|server| server.listen_error.is_some());
    absent.extend(not_listening.map(|server| server.name.clone()));
    let failing = servers.iter().filter(|server| has_failing_site(server));
    let failing = Vec::from_iter(failing.map(|server| server.name.clone()));

    for server in &mut servers {
        server.findings.retain(|finding| !is_excused(finding, &absent, &failing));
        // A gossip port that could not be opened is this server's failure. It is added only if there is no other.
        if let Some(error) = &server.listen_error
            && server.findings.iter().all(|finding| finding.verdict != DoctorVerdict::Fail)
        {
            server.findings.push(DoctorFinding::new(DoctorVerdict::Fail, Test::Port, "", error, ""));
        }
    }
    servers
}

/// Whether one of the server's apps was broken before the set-up, or fails its health check now.
fn has_failing_site(server: &Examined) -> bool {
    !server.broken_apps.is_empty()
        || server.findings.iter().any(|one| one.test == Test::Check && one.verdict == DoctorVerdict::Fail)
}

/// Whether the finding is left out. `absent` has the servers that need not answer, and `failing` those whose own site fails.
fn is_excused(finding: &DoctorFinding, absent: &[String], failing: &[String]) -> bool {
    match finding.test.known() {
        Some(Test::Port) => absent.contains(&finding.name),
        // A site that fails on its own server says nothing about the network path to it.
        Some(Test::Verify) => absent.contains(&finding.name) || failing.contains(&finding.name),
        // This note says that nothing supervises picored yet. The set-up is about to change that, and says so itself.
        Some(Test::Supervisor) => finding.verdict == DoctorVerdict::Note,
        _ => false,
    }
}
