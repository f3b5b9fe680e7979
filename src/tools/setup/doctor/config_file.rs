//! `doctor`'s first test: loads the configuration file, and reports what `check-config` would say about it.

use std::path::Path;

use super::circumstances::Circumstances;
use super::host;
use super::report::{DoctorReport, Test};
use crate::config::Config;
use crate::driver::disk::files::LoadErrorKind;
use crate::tools::roster;
use crate::tools::setup::check_config;

/// Loads the configuration at `path`, and reports its problems and warnings. Returns `None` if the other tests cannot
/// go on. `user` is the one that the daemon will run as.
pub fn load(
    report: &mut DoctorReport,
    path: &Path,
    is_staged: bool,
    user: &str,
    circumstances: &Circumstances,
) -> Option<Config> {
    report.begin(Test::File, "");
    let loaded = if is_staged { roster::load_staged(path) } else { roster::load(path) };
    let (mut config, problems) = match loaded {
        Ok(loaded) => loaded,
        Err(error) => {
            report_load_error(report, path, error.kind, user);
            return None;
        }
    };
    // `unlisted` is set if `nodes` does not list this machine, and holds the complaint about that.
    if let Some(unlisted) = config.unlisted.take() {
        report.fail(&format!("\"nodes\" {}", unlisted.text), "");
        return None;
    }

    report.ok(&format!("{}, for the node {}", path.display(), config.agent.membership.node));
    // These problems have not stopped the parser, such as wrong permissions or a missing program.
    for problem in problems.iter().flatten() {
        report.fail(problem.to_string().trim(), "");
    }
    // deploy has yet to install the programs, so the permissions of their future folder are tested.
    if let Some(folder) = &circumstances.install_folder {
        host::install_folder(report, &config, folder);
    }
    check_config::add_notes(&mut config, path);
    for note in &config.notes {
        report.note(note.to_string().trim());
    }
    Some(config)
}

/// Reports why the file cannot be loaded.
fn report_load_error(report: &mut DoctorReport, path: &Path, error: LoadErrorKind, user: &str) {
    let texts = match error {
        LoadErrorKind::Unreadable(why) => vec![format!("{}: {why}", path.display())],
        LoadErrorKind::Problems(problems) => problems.iter().map(ToString::to_string).collect(),
    };
    let advice = match user {
        "root" => "Correct that.".into(),
        _ => format!("Correct that. picored runs as {user}, who must be able to read each of its files."),
    };
    for text in texts {
        report.fail(text.trim(), &advice);
    }
}
