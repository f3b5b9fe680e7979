//! Finds the host's path of a container's folder. Unlike a path through `/proc`, it also exists while the container is down.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::process::Process;
use super::{Place, is_same, link_to, open_shared_folder};

/// A line of `mountinfo`.
struct Mount {
    device: String,
    /// The mounted folder, from the root of its file system.
    source: PathBuf,
    target: PathBuf,
}

/// It has no links. `None` if the folder is not mounted from the host, so that a new container would lack its files.
pub fn on_host(process: &Process, place: &Place, folder: &Path) -> Option<PathBuf> {
    if !place.is_container() {
        return folder.canonicalize().ok();
    }
    let wanted = place.open(folder).ok()?;
    let host = mounts("/proc/self/mountinfo".as_ref());

    let mut own = mounts(&process.path("mountinfo"));
    own.retain(|mount| mount.target != Path::new("/"));
    let mut candidates = own.iter().flat_map(|own| host.iter().filter_map(|host| own.path_in(host, folder)));
    candidates
        .find(|path| open_shared_folder(path).is_ok_and(|found: File| is_same(&found, &link_to(&wanted))))
}

impl Mount {
    /// Where `other` would show a path that is below this mount.
    fn path_in(&self, other: &Self, path: &Path) -> Option<PathBuf> {
        let in_file_system = self.source.join(path.strip_prefix(&self.target).ok()?);
        let rest = in_file_system.strip_prefix(&other.source).ok().filter(|_| other.device == self.device)?;
        Some(other.target.join(rest).components().collect())
    }
}

fn mounts(table: &Path) -> Vec<Mount> {
    let path = |field: &str| PathBuf::from(field.replace(r"\040", " "));
    let parse = |line: &str| {
        let [_, _, device, source, target, ..] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
        Some(Mount { device: device.into(), source: path(source), target: path(target) })
    };
    String::from_utf8_lossy(&fs::read(table).unwrap_or_default()).lines().filter_map(parse).collect()
}
