//! The version and the settings of a MariaDB or MySQL server. The client asks for them once, when it connects.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The session's settings for a dump and a load. They make the loading server accept every value that the dumping
/// server has stored, such as an invalid date, an empty `ENUM` or an ID of 0, and keep its meaning. A strict mode would refuse
/// some of those, so the checksum decides whether a value has changed on its way.
pub const DUMP_SETTINGS: &str = "SET NAMES utf8mb4;
SET time_zone = '+00:00', foreign_key_checks = 0, sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES,NO_ENGINE_SUBSTITUTION';
";

/// The version and the settings of one database server.
pub struct ServerFacts {
    pub version: Version,
    pub data_folder: PathBuf,
    pub has_binary_log: bool,
    pub is_read_only: bool,
    /// The setting `max_allowed_packet`, which limits the size of a statement.
    pub packet_bytes_max: u64,
    /// Set if picored's account has the privilege `SUPER`. The site's own user usually lacks it.
    pub is_admin: bool,
    /// Set if the event scheduler runs.
    pub runs_events: bool,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Version {
    pub is_mariadb: bool,
    pub major: u32,
    pub minor: u32,
}

impl ServerFacts {
    /// The query that returns one row with all facts.
    pub const QUERY: &str =
        "SELECT VERSION(), @@datadir, @@log_bin, @@read_only, @@max_allowed_packet, @@event_scheduler,
    EXISTS (SELECT 1 FROM information_schema.user_privileges WHERE privilege_type = 'SUPER');";

    /// Reads the answer to [`Self::QUERY`].
    pub fn parse(row: &[String]) -> Result<Self, String> {
        let [version, data_folder, log_bin, read_only, packet, scheduler, is_admin] = row else {
            return Err("the database server does not tell its settings".into());
        };

        let mut numbers = version.split('.').map(|number| number.parse().unwrap_or_default());
        let (major, minor) = (numbers.next().unwrap_or_default(), numbers.next().unwrap_or_default());
        Ok(Self {
            version: Version { is_mariadb: version.contains("MariaDB"), major, minor },
            data_folder: data_folder.into(),
            has_binary_log: is_on(log_bin),
            is_read_only: is_on(read_only),
            packet_bytes_max: packet.parse().unwrap_or_default(),
            is_admin: is_on(is_admin),
            runs_events: scheduler == "ON",
        })
    }
}

impl Version {
    /// Whether the server is MariaDB of this version or a later one.
    pub fn is_mariadb_from(self, major: u32, minor: u32) -> bool {
        self.is_mariadb && (self.major, self.minor) >= (major, minor)
    }

    /// [`DUMP_SETTINGS`], and those that only this version has.
    pub fn dump_settings(self) -> String {
        let mut settings = String::from(DUMP_SETTINGS);
        // A system-versioned table also keeps its old rows. Allow altering such a table, and skip `CHECK` constraints.
        if self.is_mariadb_from(10, 3) {
            settings += "SET check_constraint_checks = 0, system_versioning_alter_history = KEEP;\n";
        }
        // Allow inserting the old rows of such a table.
        if self.is_mariadb_from(10, 11) {
            settings += "SET system_versioning_insert_history = 1;\n";
        }
        settings
    }

    pub fn name(self) -> String {
        format!("{} {}.{}", if self.is_mariadb { "MariaDB" } else { "MySQL" }, self.major, self.minor)
    }
}

fn is_on(value: &str) -> bool {
    !matches!(value, "0" | "OFF")
}
