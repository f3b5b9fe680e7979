//! What a server tells a standby about one entry of `copy`.
//!
//! An *entry* is one folder or database in the app's setting `copy`. The standby compares this description with that of the
//! last copy, to see whether there is anything to fetch, and whether the data has shrunk or was created anew.

use serde::{Deserialize, Serialize};

/// The number of files or rows that data may lose without counting as shrunk, even if that is most of it.
pub const SHRINK_MARGIN: u64 = 10;
/// The longest list in [`DataState::births`].
pub const BIRTHS_MAX: usize = 16;

/// A description of the data of one entry of `copy`, which is a folder or a database.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DataState {
    /// A hash that changes with the data.
    pub digest: String,
    /// The size of the data.
    pub bytes: u64,
    /// The number of files or rows.
    #[serde(rename = "weight")]
    pub item_count: u64,
    /// `USER:GROUP` of a SQLite file.
    pub owner: String,
    /// The permission bits of a SQLite file.
    pub mode: u32,

    /// Why the entry cannot be read. The other fields are then empty.
    pub trouble: Option<String>,
    /// The births of the oldest tables, or of the oldest files and folders directly in a folder.
    ///
    /// A *birth* is a value such as the time of creation, which changes if a table or a file is deleted and created
    /// again under the same name. So data that was created anew has none of its earlier births.
    pub births: Vec<String>,
    /// The database server and its release series, such as `PostgreSQL 15`.
    pub version: Option<String>,
    /// Who may use the folder or the SQLite file.
    pub rights: Rights,
    /// The mounted file systems that a folder is on, or has inside it.
    pub volumes: Vec<Volume>,
    /// The symbolic links in a folder that lead to something that is not copied.
    pub outward_links: Vec<OutwardLink>,
    /// The room that a folder's files take, without their holes and further hard links.
    pub disk_bytes: u64,
    /// The digest of a folder's listing.
    pub listing: String,
    /// The SQLite databases that were found in a folder, by their paths within it.
    pub databases: Vec<String>,
}

/// Who may use a folder or a SQLite file.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Rights {
    /// Set if a container writes to the folder or file. Its owners are then identified by their numeric IDs, because
    /// the host's names for those IDs mean nothing in the container.
    pub is_in_container: bool,
    /// The names of the users who own files there, without root.
    pub users: Vec<String>,
    /// The names of the groups that own files there.
    pub groups: Vec<String>,
    /// The owners who can write there.
    pub writers: Vec<String>,
    /// Set if a file has an access control list.
    pub has_acls: bool,
    /// Set if a file has an extended attribute in the namespace `user`.
    pub has_attributes: bool,
}

/// A mounted file system that a folder is on, or has inside it.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Volume {
    pub mount_point: String,
    /// The birth (see [`DataState::births`]) of the volume's top folder. It changes if another volume is mounted at the
    /// same place.
    pub birth: Option<String>,
}

/// A symbolic link in a copied folder whose target is in no entry of `copy`.
#[derive(Clone, Serialize, Deserialize)]
pub struct OutwardLink {
    /// The link's path within the folder.
    pub path: String,
    /// The path that the link leads to. `None` if that does not exist.
    pub target: Option<String>,
    pub leads_to_folder: bool,
}

/// Whether the data was deleted and created anew. That is so if none of the births that it had `before` is among those
/// that it has `now`.
pub fn is_recreated(before: &[String], now: &[String]) -> bool {
    !before.is_empty() && before.iter().all(|birth| !now.contains(birth))
}
