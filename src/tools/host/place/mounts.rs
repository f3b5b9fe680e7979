//! Finds the host's path of a container's folder. Unlike a path through `/proc`, it also exists while the container is down.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::process::Process;
use super::{Place, is_same, link_to, open_shared_folder};

/// A line of `/proc/PID/mountinfo`, which describes one mount.
struct MountInfo {
    /// The device number, which identifies the file system.
    device: String,
    /// The mounted folder, from the root of its file system.
    source: PathBuf,
    /// Where it is mounted.
    target: PathBuf,
}

/// The host's path of a folder that the process sees, without links. Returns `None` if the folder is not mounted from the
/// host, so that a new container would lack its files.
pub fn on_host(process: &Process, place: &Place, folder: &Path) -> Option<PathBuf> {
    if !place.is_container() {
        return folder.canonicalize().ok();
    }
    let wanted = place.open(folder).ok()?;
    let host_mounts = mounts("/proc/self/mountinfo".as_ref());

    let mut container_mounts = mounts(&process.path("mountinfo"));
    // The container's root is left out, because its files are lost with the container.
    container_mounts.retain(|mount| mount.target != Path::new("/"));
    // Translate the path through each pair of mounts, and take the first result that really is the same folder.
    let mut candidates = container_mounts
        .iter()
        .flat_map(|inner| host_mounts.iter().filter_map(|outer| inner.path_in(outer, folder)));
    candidates
        .find(|path| open_shared_folder(path).is_ok_and(|found: File| is_same(&found, &link_to(&wanted))))
}

impl MountInfo {
    fn parse(line: &str) -> Option<Self> {
        let [_, _, device, source, target, ..] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
        // The kernel writes a space as `\040`.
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

/// Reads a `mountinfo` file.
fn mounts(table: &Path) -> Vec<MountInfo> {
    String::from_utf8_lossy(&fs::read(table).unwrap_or_default())
        .lines()
        .filter_map(MountInfo::parse)
        .collect()
}
