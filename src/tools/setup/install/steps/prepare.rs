//! The first step of `install`: reads the operator's file, and makes the plan for it.
//!
//! The plan compares the new files with the server's *facts*, which say what is installed and running now. This step only
//! stages files for the tests, and changes none that is in use.

use super::source_file::{self, fault_message};
use super::{Install, InstallOptions};
use crate::tools::host::terminal::say;
use crate::tools::setup::facts::CONFIG;
use crate::tools::setup::install::history::History;
use crate::tools::setup::install::server::LocalServer;
use crate::tools::setup::install::sources::Sources;
use crate::tools::setup::install::wanted::Wanted;
use crate::tools::setup::install::web::WebFiles;
use crate::tools::setup::install::{peers, pool_member, questions, setup_folder};
use crate::tools::setup::plan::work::Work;
use crate::tools::setup::plan::{self, Plan, PlanOptions, PlanRequest, Surveyed, program};

impl<'a> Install<'a> {
    /// Reads the file or asks for its content, makes the plan, and stages the files for the tests.
    pub fn prepare(options: &'a InstallOptions, sources: Sources) -> Result<Self, String> {
        let mut server = LocalServer::survey(sources)?;
        let mut plan_options = PlanOptions { no_cron: options.no_cron, ..PlanOptions::default() };
        // Fail if a package has installed another build, or if nothing could supervise the daemon. The plan would find
        // that too, but only after the operator has answered all questions.
        program::refuse_second_program(&server.facts, &plan_options)?;
        program::supervisor(&server.facts, options.no_cron)?;
        let existing_file = source_file::find(options)?;
        server.unpack(sources)?;

        // Without a file, ask the questions. They write one into the setup folder, and send a test alert.
        let mut node = options.node.clone();
        if existing_file.is_none() {
            node = Some(questions::run(&mut server)?);
            plan_options.has_tested_alerts = true;
        }
        let path = existing_file.unwrap_or_else(setup_folder::file);
        let mut wanted =
            Wanted::read(&path, &server, node.as_deref()).map_err(|why| fault_message(&path, &why))?;

        let (plan, work) =
            make_plan(&mut server, &wanted, plan_options).map_err(|why| fault_message(&path, &why))?;
        // The plan may have added settings to the operator's file, such as this server's name.
        wanted.adopt(&work.files)?;
        let is_new = !server.facts.files.contains_key(CONFIG) || !server.facts.is_called(&wanted.node);
        pool_member::name_sites_with_primary(&wanted.config, is_new)?;
        if !options.goes_back {
            refuse_old_file(&wanted, &server)?;
        }
        // The last step needs these two values to say which other servers still lack the change. `is_behind` is true if
        // the operator has edited the installed files in place since the last install.
        let is_running = server.facts.status.is_some();
        let changes_running_server =
            is_running && (wanted.is_change(&server.facts) || History::read().is_behind(&server.facts.files));
        let differed_before = peers::with_other_file(&wanted.config);

        say(&format!("Testing {} as {}.", path.display(), wanted.config.agent.membership.node));
        server.stage_for_tests(wanted.files.clone())?;
        let web = WebFiles::plan(&wanted.config, &format!("{CONFIG}.new"), options.is_interactive())?;
        Ok(Self { options, server, wanted, web, plan, work, is_new, changes_running_server, differed_before })
    }
}

/// Returns the plan and this server's part of it. It also renews `server.facts`.
fn make_plan(
    server: &mut LocalServer,
    wanted: &Wanted,
    options: PlanOptions,
) -> Result<(Plan, Work), String> {
    let mut request = plan_request(server, wanted, options)?;
    let mut plan = plan::make(&request)?;
    server.facts = request.servers.remove(0).facts;

    let mut work = plan.work.remove(0);
    // An obstacle is a reason why this server cannot be set up.
    if let Some(obstacle) = work.obstacle.take() {
        return Err(obstacle);
    }
    Ok((plan, work))
}

/// Surveys this server again, and returns the input for a plan.
pub fn plan_request(
    server: &mut LocalServer,
    wanted: &Wanted,
    options: PlanOptions,
) -> Result<PlanRequest, String> {
    let facts = server.survey_for(&wanted.files)?;
    // `digest` is the checksum of the archive that deploy brings. `install` has no archive.
    let own =
        Surveyed { name: wanted.node.clone(), files: wanted.files.clone(), facts, digest: String::new() };
    Ok(PlanRequest { servers: vec![own], options, ..PlanRequest::default() })
}

/// Fails if the operator's file is an earlier version of the installed one, and so would undo later changes.
fn refuse_old_file(wanted: &Wanted, server: &LocalServer) -> Result<(), String> {
    let Some(changes) = History::read().undone_by(&server.facts.settings(), wanted) else { return Ok(()) };
    Err(format!(
        "{} goes back to an earlier version of this server's files. It would {changes}.\n\
         If you mean that, add --go-back. Otherwise start again from copies of {CONFIG} and its secrets.",
        wanted.source.display()
    ))
}
