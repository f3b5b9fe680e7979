//! Finds the host's path of a container's folder. Unlike a path through `/proc`, it also exists while the container is down.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::process::Process;
use super::{Place, is_same, link_to, open_shared_folder};

/// A line of `mountinfo`.
struct MountInfo {
    device: String,
    /// The mounted folder, from the root of its file system.
    source: PathBuf,
    target: PathBuf,
}

/// The host's path of a folder that the process sees, without links. Returns `None` if the folder is not mounted from the
/// host, so that a new container would lack its files.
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

impl MountInfo {
    fn parse(line: &str) -> Option<Self> {
        let [_, _, device, source, target, ..] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
        let [source, target] = [source, target].map(|field| PathBuf::from(field.replace(r"\040", " ")));
        Some(Self { device: device.into(), source, target })
    }

    /// Translates a path below this mount into the path of the same file below `other`, if `other` has it.
    fn path_in(&self, other: &Self, path: &Path) -> Option<PathBuf> {
        if other.device != self.device {
            return None;
        }
        let in_file_system = self.source.join(path.strip_prefix(&self.target).ok()?);
        let rest = in_file_system.strip_prefix(&other.source).ok()?;
        Some(other.target.join(rest).components().collect())
    }
}

fn mounts(table: &Path) -> Vec<MountInfo> {
    String::from_utf8_lossy(&fs::read(table).unwrap_or_default())
        .lines()
        .filter_map(MountInfo::parse)
        .collect()
}
