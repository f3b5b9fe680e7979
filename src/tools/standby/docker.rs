//! Asks Docker or Podman about containers, and runs a database's client in one.
//!
//! The *engine*, which is Docker or Podman, starts that client, so it has the container's own user, capabilities,
//! seccomp profile and limits.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use crate::encoding::json;
use crate::tools::host::program;

/// Defines the shell function `value NAME`, which prints a secret of the container. As in the official images, the
/// secret is in the file that the variable `NAME_FILE` names, or else in the variable `NAME`.
const VALUE_FUNCTION: &str = r#"value() { eval "file=\${$1_FILE:-} text=\${$1:-}"; if [ -n "$file" ]; then cat "$file"; else printf %s "$text"; fi; }"#;
/// Where the engines keep named volumes.
const VOLUME_FOLDERS: [&str; 2] = ["/var/lib/docker/volumes", "/var/lib/containers/storage/volumes"];

/// A part of what `docker inspect` prints.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Container {
    name: String,
    config: ContainerConfig,
    pub mounts: Vec<Mount>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ContainerConfig {
    env: Option<Vec<String>>,
}

/// A volume or a folder of the host that a container has mounted.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Mount {
    /// The path on the host. It is empty for a tmpfs.
    pub source: PathBuf,
    /// The path in the container.
    pub destination: PathBuf,
    #[serde(rename = "RW")]
    is_writable: bool,
}

impl Container {
    pub fn named(name: &str) -> Result<Self, String> {
        inspect(&[name])?.pop().ok_or(format!("there is no container {name}"))
    }

    /// The running containers. The list is empty if no engine is installed.
    pub fn running() -> Vec<Self> {
        let ids = program::run(engine().args(["ps", "--quiet"])).unwrap_or_default();
        let ids = Vec::from_iter(ids.lines());
        if ids.is_empty() { Vec::new() } else { inspect(&ids).unwrap_or_default() }
    }

    pub fn name(&self) -> &str {
        self.name.trim_start_matches('/')
    }

    /// The value of one of the container's environment variables.
    pub fn variable(&self, name: &str) -> Option<&str> {
        self.config.env.iter().flatten().find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
    }

    /// The host's path of a path in the container, if that is on a volume.
    pub fn on_host(&self, path: &Path) -> Option<PathBuf> {
        let mounts = self
            .mounts
            .iter()
            .filter(|mount| mount.source.is_absolute() && path.starts_with(&mount.destination));
        // Mounts can be nested, and the innermost one counts.
        let mount = mounts.max_by_key(|mount| &mount.destination)?;
        Some(mount.source.join(path.strip_prefix(&mount.destination).ok()?).components().collect())
    }
}

/// A folder of the host on the same disk as this folder of a container. If the folder is on no volume, the result is
/// Docker's own folder for volumes.
pub fn disk_of(container: &str, folder: &Path) -> Result<PathBuf, String> {
    Ok(Container::named(container)?.on_host(folder).unwrap_or(VOLUME_FOLDERS[0].into()))
}

/// Whether a container can write at this path of the host, or below it.
pub fn is_shared(path: &Path) -> bool {
    let shares = |mount: &Mount| {
        // This is false for a tmpfs, which has no source, and for a mount of the host's whole `/`.
        let is_part_of_the_host = mount.source.parent().is_some();
        mount.is_writable
            && is_part_of_the_host
            && (path.starts_with(&mount.source) || mount.source.starts_with(path))
    };
    VOLUME_FOLDERS.iter().any(|folder| path.starts_with(folder))
        || Container::running().iter().flat_map(|container| &container.mounts).any(shares)
}

/// Builds a command that runs a shell script in a container. The caller adds the script's arguments. The script may call
/// `value` (see [`VALUE_FUNCTION`]), so that no password leaves the container.
pub fn script(container: &str, text: &str) -> Command {
    let mut command = engine();
    // The last `sh` becomes the script's `$0`, so the caller's arguments begin at `$1`.
    command.args([
        "exec",
        "--interactive",
        container,
        "sh",
        "-c",
        &format!("{VALUE_FUNCTION}\n{text}"),
        "sh",
    ]);
    command
}

fn inspect(names: &[&str]) -> Result<Vec<Container>, String> {
    let said = program::run(engine().args(["container", "inspect"]).args(names))?;
    json::read(&said).map_err(|error| format!("cannot read what the engine says about a container: {error}"))
}

fn engine() -> Command {
    program::command(engine_name())
}

pub fn engine_name() -> &'static str {
    program::either("docker", "podman")
}
