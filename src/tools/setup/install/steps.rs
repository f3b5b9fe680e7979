//! One install: read the file, test, ask, change the server, and check the result.
//!
//! [`run`] has the order. `wanted` is the operator's file with its secrets, and `server.facts` is what was installed and
//! running here before. From both comes the `plan` for the cluster, of which `work` is this server's part. A *former* server
//! is one that the new file no longer lists. The tests are those of `doctor`, and each of their results is a *finding*.
//!
//! A shell with the functions of `scripts/lib` makes the changes. Its `remember` saves the old state, and `go_live` puts the
//! staged files in place and starts or reloads the daemon.

use std::path::{Path, PathBuf};

use super::history::History;
use super::next_servers::{NextServers, Origin};
use super::preflight::Findings;
use super::questions::{self, CERTIFICATE_ADVICE};
use super::server::LocalServer;
use super::shell::command_line;
use super::sources::Sources;
use super::terminal::{self, say};
use super::wanted::Wanted;
use super::web::{self, WebFiles};
use super::{include, outcome, setup_folder};
use crate::text::alike;
use crate::tools::setup::doctor::Test;
use crate::tools::setup::facts::CONFIG;
use crate::tools::setup::plan::admission::{self, Tested, Trial};
use crate::tools::setup::plan::work::{self, Work};
use crate::tools::setup::plan::{self, Plan, PlanRequest, Surveyed};
use crate::tools::setup::verify::Expected;
use crate::tools::setup::{apply, records, survey, visits, web_ahead};
use crate::tools::standby::{awaits_first_copy, saves_folder};
use crate::tools::web::SiteEdit;

#[derive(Debug, PartialEq)]
pub struct InstallOptions {
    pub file: Option<PathBuf>,
    /// Set by `--yes`.
    pub is_confirmed: bool,
    pub node: Option<String>,
    /// Set by `--any-page`: this server may show a different home page than the servers in DNS.
    pub admits_any_page: bool,
    /// Set by `--go-back`: the file may undo changes that were installed after it.
    pub goes_back: bool,
    pub no_cron: bool,
}

const LOST_DATA_ADVICE: &str = "This file names this server as the primary. If the data is on a standby now, name that \
    one in \"prefer\", and install the file there first. This server then gets the data from it.";

/// Why an install has not succeeded.
pub enum Stop {
    /// The server is as it was.
    Unchanged(String),
    /// The server has changed, and the operator has something to do.
    Unfinished(String),
}

impl From<String> for Stop {
    fn from(why: String) -> Self {
        Self::Unchanged(why)
    }
}

/// One run of `install`, once its plan is made.
struct Install<'a> {
    options: &'a InstallOptions,
    server: LocalServer,
    wanted: Wanted,
    web: WebFiles,
    plan: Plan,
    work: Work,
    /// Whether this install changes a setting or a secret of a running server. The other servers may then need the change
    /// too, even if their tags show no difference.
    is_change: bool,
    /// The running servers whose file differed from this server's before this install.
    differed: Vec<String>,
}

pub fn run(options: &InstallOptions, sources: Sources) -> Result<(), Stop> {
    let mut install = Install::prepare(options, sources)?;
    let findings = install.test()?;

    install.show_plan(&findings);
    let edits = install.offer_line();
    install.confirm("Go live?")?;
    install.change()?;
    install.remember();
    say("picored runs with the new files.");

    let added = install.add_line(&edits);
    let result = install.check_result(&findings).and(added);
    result.map_err(|why| Stop::Unfinished(format!("it is installed, but {why}")))
}

impl<'a> Install<'a> {
    /// Reads the file or asks for its content, makes the plan, and stages the files for the tests.
    fn prepare(options: &'a InstallOptions, sources: Sources) -> Result<Self, String> {
        let mut server = LocalServer::survey(sources)?;
        let mut for_plan = plan::PlanOptions { no_cron: options.no_cron, ..plan::PlanOptions::default() };
        // The plan would refuse these too, but only after the questions.
        work::refuse_other_program(&server.facts, &for_plan)?;
        work::supervisor(&server.facts, options.no_cron)?;
        let found = find_file(options)?;
        server.unpack(sources)?;

        let answered = if found.is_none() { Some(questions::run(&mut server)?) } else { None };
        let path = found.unwrap_or_else(setup_folder::file);
        let mut wanted = Wanted::read(&path, &server, answered.as_deref().or(options.node.as_deref()))
            .map_err(|why| about(&path, &why))?;

        for_plan.has_tested_alerts = answered.is_some();
        let (plan, work) = make_plan(&mut server, &wanted, for_plan).map_err(|why| about(&path, &why))?;
        wanted.adopt(&work.files)?;
        if !options.goes_back {
            refuse_old_file(&wanted, &server)?;
        }
        let is_change = server.facts.status.is_some()
            && (wanted.is_change(&server.facts) || History::read().is_behind(&server.facts.files));
        let differed = outcome::with_other_file(&wanted.config);

        say(&format!("Testing {} as {}.", path.display(), wanted.config.agent.membership.node));
        server.stage_for_tests(wanted.files.clone())?;
        let web = WebFiles::plan(
            &wanted.config,
            &format!("{CONFIG}.new"),
            !options.is_confirmed && terminal::exists(),
        )?;
        Ok(Self { options, server, wanted, web, plan, work, is_change, differed })
    }

    /// Runs the tests, and shows their results. Stops the install if one has failed.
    fn test(&mut self) -> Result<Findings, Stop> {
        if !self.work.page_folder.is_empty() {
            self.server.shell.call(&["test_page_folder", &self.work.page_folder])?;
        }
        let mut findings = Findings::of_doctor(&mut self.server, &self.work.name)?;
        // A new address that does not seem to lead here becomes a failure, unless `--node` confirms which server this is.
        if self.options.node.is_none() && self.has_new_address() {
            findings.distrust_address();
        }
        let findings = self.judge_admission(findings)?;
        findings.show();
        if findings.failures().next().is_none() {
            // A note of this test says that it is unknown whether visitors would get the site on this new server.
            let is_unknown = findings.0.iter().any(|finding| finding.test == Test::Newcomer);
            say(if is_unknown { "The other tests have passed." } else { "All tests have passed." });
            return Ok(findings);
        }

        if web_ahead::is_due(&self.web.update, &findings.0) {
            self.write_web_files_ahead()?;
            let next = "only the web server's files are written. Start or reload it, and install again";
            return Err(Stop::Unfinished(next.into()));
        }
        if web_ahead::has_failed_site(&findings.0) && !self.server.facts.files.contains_key(CONFIG) {
            self.advise_new_server();
        }
        Err(Stop::Unchanged(about(
            &self.wanted.source,
            "a test failed. Correct what FAIL says, and install again",
        )))
    }

    /// Names the likely reason why the site fails on a server that has no configuration yet.
    fn advise_new_server(&self) {
        let agent = &self.wanted.config.agent;
        let mut copied = agent.apps.iter().filter(|app| !app.policy.copied().is_empty());
        if copied.any(|app| app.policy.named_primary() == Some(&agent.membership.node)) {
            say(LOST_DATA_ADVICE);
        } else if !self.web.renews() {
            say(CERTIFICATE_ADVICE);
        }
    }

    /// Adds the findings about whether this server may be published for the first time.
    fn judge_admission(&mut self, findings: Findings) -> Result<Findings, String> {
        let Work { name, must_answer, new_apps, .. } = &self.work;
        let mut own = Tested {
            name: name.clone(),
            must_answer: *must_answer,
            new_apps: new_apps.clone(),
            ..Tested::default()
        };
        if findings.failures().next().is_none() {
            own.visits = visits::make(&visits::Apps { all: new_apps.clone(), own: new_apps.clone() })?;
        }
        own.findings = findings.0;

        let own =
            admission::judge(Trial { servers: vec![own], admits_any_page: self.options.admits_any_page })
                .remove(0);
        self.work.awaits_admission = own.awaits_admission;
        Ok(Findings(own.findings))
    }

    /// Whether the file's gossip address is not yet in use by a daemon on this server.
    fn has_new_address(&self) -> bool {
        let Some(status) = &self.server.facts.status else { return true };
        self.wanted.config.advertise.is_some_and(|addr| addr.to_string() != status.address)
    }

    fn write_web_files_ahead(&mut self) -> Result<(), String> {
        say("\nThe web server may need picored's files, to start or to get its certificate.");
        self.confirm("Write them?")?;

        self.server.shell.begin_changes();
        let apply = self.web.stage(&mut self.server.shell)?;
        if let Err(why) = self.server.shell.run(&apply).and_then(|output| web::show_applied(&output)) {
            say(&why);
        }
        self.web.show_preparations();
        Ok(())
    }

    fn show_plan(&mut self, findings: &Findings) {
        say("\nWhat would change:");
        for line in &self.plan.sites {
            say(&format!("  {line}"));
        }
        for finding in findings.0.iter().filter(|finding| !finding.app.is_empty()) {
            say(&format!("  {} {}", finding.name, finding.text));
        }
        for step in self.steps() {
            say(&format!("  {step}"));
        }
        if self.server.facts.status.is_none()
            && findings.running_peers().is_empty()
            && self.wanted.config.servers.len() > 1
        {
            say(
                "A new cluster changes DNS only once all servers have joined, and adds only those whose site works.",
            );
        }
        for advice in records::look_up(&self.wanted.config).iter().flat_map(|record| &record.advice) {
            say(&format!("Note: {advice}"));
        }
        self.web.show_warnings();
    }

    fn steps(&self) -> Vec<String> {
        let mut steps = self.work.lines.clone();
        steps.extend(self.work.settings.iter().map(|line| format!("in the file: {line}")));

        let retired = self.plan.former.iter().filter(|former| !former.is_replaced);
        steps.extend(
            retired.map(|former| format!("retire {} from DNS, because it has left \"nodes\"", former.name)),
        );
        steps.extend(self.web.update.steps_for_install());
        for app in &self.wanted.config.agent.apps {
            if awaits_first_copy(&self.wanted.config, &app.check.name) {
                let data = app.policy.copied().join(", ");
                let saves = saves_folder(&app.check.name).display().to_string();
                steps.push(format!(
                    "replace {data} here with the primary's, and keep the old data in {saves}"
                ));
            }
        }
        steps.extend(self.server.facts.status.is_some().then(|| "reload picored".into()));
        steps
    }

    fn confirm(&self, question: &str) -> Result<(), String> {
        if self.options.is_confirmed { Ok(()) } else { terminal::confirm(question) }
    }

    /// Installs the program and the files. After an error before `go_live` has ended, the shell takes everything back.
    fn change(&mut self) -> Result<(), Stop> {
        if survey::read_text(CONFIG.as_ref()).ok().as_ref() != self.server.facts.files.get(CONFIG) {
            return Err(Stop::Unchanged(format!("{CONFIG} was edited during the tests; install again")));
        }
        let work = &self.work;
        self.server.stage(&work.files)?;

        let paths = Vec::from_iter(work.files.keys().map(String::as_str));
        let shell = &mut self.server.shell;
        shell.begin_changes();
        shell.call(&[&["remember", &work.prefix], &paths[..]].concat())?;

        let apply_web_files = self.web.stage(shell)?;
        if !work.installer.is_empty() {
            say(&shell.call(&Vec::from_iter(work.installer.iter().map(String::as_str)))?);
        }
        shell.call(&["make_page_folder", &work.page_folder])?;
        apply::note(work)?;

        // `go_live` and the web server's files are one step of the shell, so that no interruption comes between them.
        let go_live = command_line(&[&["go_live", &work.supervisor], &paths[..]].concat());
        let applied = match shell.run(&format!("{go_live}; {apply_web_files}")) {
            Ok(output) => web::show_applied(&output),
            Err(why) if shell.call(&["is_live"]).is_ok() => Err(why),
            Err(why) => return Err(Stop::Unchanged(why)),
        };
        if let Err(why) = applied {
            let next = "Repair that web server, and install again.";
            return Err(Stop::Unfinished(format!("it is installed, but {why}\n{next}")));
        }
        shell.call(&["widen_sandbox"]).map(drop).map_err(Stop::Unfinished)
    }

    /// Offers to add picored's include line to the web server, and returns the agreed edits. `--yes` agrees to no edit of
    /// the operator's own files.
    fn offer_line(&mut self) -> Vec<SiteEdit> {
        match self.web.sites() {
            Some(plan) if !self.options.is_confirmed && terminal::exists() => include::offer(plan),
            _ => Vec::new(),
        }
    }

    fn add_line(&mut self, edits: &[SiteEdit]) -> Result<(), String> {
        let Some(plan) = self.web.sites().filter(|_| !edits.is_empty()) else { return Ok(()) };
        self.web = include::add(&mut self.server.shell, &self.wanted.config, plan, edits)?;
        // The daemon tests the hand-over and the relay again.
        let _ = self.server.shell.call(&["ask", "reload"]);
        say(&format!("{} has the line, and the site answers as before.", edits[0].web_server));
        Ok(())
    }

    /// Records the installed files in the history, and the operator's copies of them for `uninstall --purge`.
    fn remember(&mut self) {
        let replaced = self.server.facts.settings();
        History::read().record(&mut self.server.shell, &replaced, &self.wanted);
        if let Some(folder) = self.wanted.source.parent() {
            setup_folder::remember(&mut self.server.shell, folder, &self.wanted.files);
        }
    }

    /// Does what needs the running daemon, waits for the cluster and for DNS, and says which servers still need the file.
    /// Most steps run even after a failure, and the first failure is returned.
    fn check_result(&mut self, findings: &Findings) -> Result<(), String> {
        outcome::forget(&mut self.server, &self.plan.former);
        let authorized = report(apply::authorize_copy(&self.work));
        let joined = outcome::join(&findings.running_peers());
        // A server that still has the old file may have gossiped a retired member back into the list, so forget those again.
        let again = request(&mut self.server, &self.wanted, plan::PlanOptions::default())?;
        outcome::forget(&mut self.server, &plan::members::former(&again)?);

        let config = &self.wanted.config;
        apply::number_release(&self.work);
        let copied = authorized.and_then(|()| {
            let faults = apply::copy_data(&|line| say(&format!("  {line}")))?;
            report(Ok(apply::StepReport { lines: Vec::new(), faults }))
        });
        let mut result = joined
            .and(copied.clone())
            .and(report(apply::finish_names(&self.work)))
            .and(report(apply::test_alerts(&self.work)));

        let absent = outcome::absent(config);
        let behind = outcome::with_other_file(config);
        let mut unsure = if self.is_change { outcome::running_servers(config) } else { Vec::new() };
        // `absent` servers are no members yet, `behind` ones show a different file in their tags, and `unsure` ones may lack
        // a change that tags do not show. A server that differed before and no longer does has had this change first.
        unsure.retain(|name| !behind.contains(name) && !self.differed.contains(name));
        let next = NextServers { absent, behind, unsure, goes_back: self.options.goes_back };
        if next.absent.is_empty() {
            outcome::note_unlisted(config);
            let admitted = outcome::be_admitted();
            if next.behind.is_empty() && admitted.is_ok() && copied.is_ok() {
                let expected = self.expected();
                result = result.and(outcome::publish(&mut self.server, &expected));
            }
            result = result.and(admitted);
            outcome::show_status();
        }
        self.web.report(!next.absent.is_empty());
        if [&next.absent, &next.behind, &next.unsure].iter().any(|names| !names.is_empty()) {
            self.show_next_servers(&next);
        }
        result
    }

    fn expected(&self) -> Expected {
        let retired =
            self.plan.former.iter().filter(|former| !former.is_replaced).map(|former| former.address.clone());
        Expected {
            node: self.work.name.clone(),
            members: Vec::new(),
            broken: self.server.broken_apps(),
            retired: retired.collect(),
        }
    }

    fn show_next_servers(&mut self, next: &NextServers) {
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

        let folder = if self.wanted.source == setup_folder::file() {
            Ok(setup_folder::FOLDER)
        } else {
            setup_folder::export(&mut self.server.shell, &self.wanted)
        };
        match folder {
            Ok(folder) => {
                let has_dropbear = self.server.shell.call(&["pidof", "dropbear"]).is_ok();
                say(&next
                    .commands(&self.wanted, &Origin::find(folder, &self.server.facts.program, has_dropbear)));
            }
            Err(why) => {
                say(&format!("{why}\nCopy the program, the file and its secrets to those servers yourself."))
            }
        }
    }
}

/// Surveys this server again, and returns the input for a plan.
fn request(
    server: &mut LocalServer,
    wanted: &Wanted,
    options: plan::PlanOptions,
) -> Result<PlanRequest, String> {
    let facts = server.survey_for(&wanted.files)?;
    let own =
        Surveyed { name: wanted.node.clone(), files: wanted.files.clone(), facts, digest: String::new() };
    Ok(PlanRequest { servers: vec![own], options, ..PlanRequest::default() })
}

/// Returns the plan and this server's part of it. It also renews `server.facts`.
fn make_plan(
    server: &mut LocalServer,
    wanted: &Wanted,
    options: plan::PlanOptions,
) -> Result<(Plan, Work), String> {
    let mut request = request(server, wanted, options)?;
    let mut plan = plan::make(&request)?;
    server.facts = request.servers.remove(0).facts;

    let mut work = plan.work.remove(0);
    work.obstacle.take().map_or(Ok((plan, work)), Err)
}

/// Prints what a step has done, and returns its faults as the error.
fn report(done: Result<apply::StepReport, String>) -> Result<(), String> {
    let apply::StepReport { lines, faults } = done?;
    lines.iter().for_each(|line| say(&format!("  {line}")));
    if faults.is_empty() { Ok(()) } else { Err(faults.join("\n")) }
}

fn refuse_old_file(wanted: &Wanted, server: &LocalServer) -> Result<(), String> {
    let Some(changes) = History::read().undone_by(&server.facts.settings(), wanted) else { return Ok(()) };
    Err(format!(
        "{} goes back to an earlier version of this server's files. It would {changes}.\n\
         If you mean that, add --go-back. Otherwise start again from copies of {CONFIG} and its secrets.",
        wanted.source.display()
    ))
}

/// The message for a `fault` of the file at `path`. For the installed file it adds a warning, because `install` cannot take
/// the operator's edit back.
fn about(path: &Path, fault: &str) -> String {
    if path != Path::new(CONFIG) {
        return fault.into();
    }
    format!(
        "{fault}\nThese are the live files. If your edit is the cause, undo it now, or the next failover may fail."
    )
}

/// The path of the file to install. `None` if there is no file, and the operator can be asked.
fn find_file(options: &InstallOptions) -> Result<Option<PathBuf>, String> {
    if let Some(named) = &options.file {
        let path = if named.is_dir() { named.join("picored.json") } else { named.clone() };
        if path.canonicalize().is_ok_and(|real| real == Path::new(&format!("{CONFIG}.new"))) {
            return Err(format!("install needs the name {CONFIG}.new for itself; rename that file"));
        }
        return Ok(Some(path));
    }
    if Path::new(CONFIG).exists() && !prefers_setup_folder(options) {
        return Ok(Some(CONFIG.into()));
    }
    if setup_folder::exists()? {
        say(&format!(
            "The folder {} has your answers and secrets. Delete it here once all servers are running.",
            setup_folder::FOLDER
        ));
        setup_folder::protect();
        return Ok(Some(setup_folder::file()));
    }
    if !terminal::exists() {
        return Err(
            "there is no file to install, and no terminal for the questions. Use `ssh -t`, or name a file"
                .into(),
        );
    }
    Ok(None)
}

/// Whether the operator wants a setup folder that is newer than the installed file. It may have corrected answers, or have
/// come from another server.
fn prefers_setup_folder(options: &InstallOptions) -> bool {
    if !setup_folder::is_newer_than(CONFIG) {
        return false;
    }
    say(&format!(
        "The folder {0} is newer than {CONFIG}. To apply it, run `picored install {0}`.",
        setup_folder::FOLDER
    ));
    !options.is_confirmed && terminal::exists() && terminal::confirm("Apply it now?").is_ok()
}
