//! Tells the operator how to give Traefik a watched folder that picored can write its file to. `advice.rs` calls it.
//!
//! Traefik must watch a directory, and in a container that must be mounted from the host. The change must not lose the routes
//! that Traefik reads now. For example, it ignores `providers.file.filename` once it has a directory, so the operator must
//! first copy that file there.

use std::path::{Path, PathBuf};

use super::TraefikServer;
use crate::tools::host::place::mounts;
use crate::tools::host::place::process::Process;

/// Traefik's option for the folder that it watches.
const DIRECTORY_KEY: &str = "providers.file.directory";
/// The folder to advise, if it is still unused.
const USUAL_FOLDER: &str = "/etc/traefik/dynamic";
/// The folder to advise for a container in which [`USUAL_FOLDER`] exists already, or in which `/etc/traefik` is a
/// mount. That mount may be read-only, and Docker then cannot create another one inside it.
const OTHER_FOLDER: &str = "/traefik-dynamic";

/// The files that Traefik reads now, and would lose by the change.
struct FilesToKeep {
    /// The file or the folder, as Traefik sees it.
    path: PathBuf,
    /// Why Traefik would lose them, as a sentence without its full stop.
    why: &'static str,
}

/// The options that Traefik still needs to watch a folder, as keys and values.
pub fn missing_options(traefik: &TraefikServer) -> Vec<(String, String)> {
    let mut missing = Vec::new();
    if traefik.options.get(DIRECTORY_KEY).is_none() {
        missing.push((DIRECTORY_KEY.into(), folder_to_watch(traefik).into()));
    }
    if traefik.options.is("providers.file.watch", "false") {
        missing.push(("providers.file.watch".into(), "true".into()));
    }
    missing
}

/// The lines that say how to make or mount the folder. There are none if picored can already reach it.
pub fn steps(traefik: &TraefikServer) -> Vec<String> {
    // `front` is Traefik's process, if that takes the site's connections.
    let Some(process) = traefik.instance.front() else { return Vec::new() };
    if traefik.options.get(DIRECTORY_KEY).is_some_and(|watched| is_on_host(traefik, watched)) {
        return Vec::new();
    }

    let folder = process.absolute(folder_to_watch(traefik));
    let to_keep = files_to_keep(traefik, process);
    if traefik.instance.place.is_container() {
        steps_in_container(&folder, to_keep)
    } else {
        steps_on_host(&folder, to_keep)
    }
}

/// The advice to mount `folder` from the host, and to copy the present files there.
fn steps_in_container(folder: &Path, to_keep: Option<FilesToKeep>) -> Vec<String> {
    let mut lines = vec![
        "Mount Traefik's folder for dynamic files from the host, so that picored can write a file there:"
            .into(),
        "  volumes:".into(),
        format!("    - ./dynamic:{}:ro", folder.display()),
    ];
    if let Some(files) = to_keep {
        lines.extend(files.version_advice("docker compose cp -L traefik:", "dynamic"));
        lines.push(
            "Run that beside the compose file. If the service is not named traefik, use its name.".into(),
        );
    }
    lines
}

/// The advice to create `folder`, and to copy the present files there.
fn steps_on_host(folder: &Path, to_keep: Option<FilesToKeep>) -> Vec<String> {
    let target = as_argument(folder);
    match to_keep {
        Some(files) => files.version_advice("cp ", &target).into(),
        None => vec!["Before you restart Traefik, make its folder:".into(), format!("  mkdir -p {target}")],
    }
}

/// What Traefik reads now and would lose: the content of a watched folder that a new mount would hide, or else its
/// single dynamic file. `None` if there is neither.
fn files_to_keep(traefik: &TraefikServer, process: &Process) -> Option<FilesToKeep> {
    let files = match traefik.options.get(DIRECTORY_KEY) {
        Some(watched) => FilesToKeep {
            // With a final `/.`, the copy command takes the folder's content instead of the folder.
            path: process.absolute(watched).join("."),
            why: "The mount hides what the folder has now",
        },
        None => FilesToKeep {
            path: process.absolute(traefik.options.get("providers.file.filename")?),
            why: "Traefik ignores providers.file.filename once it has a directory",
        },
    };
    if traefik.instance.place.has(&files.path) { Some(files) } else { None }
}

impl FilesToKeep {
    /// The advice to copy the files into the folder `target`. `copy_command` is the start of the command, up to the
    /// files' path.
    fn version_advice(&self, copy_command: &str, target: &str) -> [String; 2] {
        let (why, path) = (self.why, as_argument(&self.path));
        [
            format!(
                "{why}. So before you restart Traefik, make this copy, and from then on edit only the copy:"
            ),
            format!("  mkdir -p {target} && {copy_command}{path} {target}/"),
        ]
    }
}

/// The folder that Traefik's options name, or else an unused one that the operator should give it.
fn folder_to_watch(traefik: &TraefikServer) -> &str {
    if let Some(watched) = traefik.options.get(DIRECTORY_KEY) {
        return watched;
    }
    let place = &traefik.instance.place;
    if !place.is_container() {
        return if place.has(USUAL_FOLDER) { "/etc/traefik/picored-dynamic" } else { USUAL_FOLDER };
    }
    if place.has(USUAL_FOLDER) || is_on_host(traefik, "/etc/traefik") { OTHER_FOLDER } else { USUAL_FOLDER }
}

/// Whether a folder that Traefik sees can be reached from the host. In a container, it must be mounted from there.
fn is_on_host(traefik: &TraefikServer, folder: &str) -> bool {
    let Some(process) = traefik.instance.front() else { return false };
    mounts::on_host(process, &traefik.instance.place, &process.absolute(folder)).is_some()
}

/// Quotes a path, if necessary, for a command that the operator pastes into a shell.
fn as_argument(path: &Path) -> String {
    let text = path.to_string_lossy();
    let is_plain = text.chars().all(|letter| letter.is_ascii_alphanumeric() || "/._-".contains(letter));
    if is_plain { text.into() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
