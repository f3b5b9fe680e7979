//! Finds out whether SELinux may be what blocks the hand-over, as on AlmaLinux and Rocky, and gives advice on that.

use std::fs;
use std::path::Path;

/// Where the kernel shows SELinux's state.
pub const FILE_SYSTEM: &str = "/sys/fs/selinux";
/// The SELinux booleans that let a web server connect to the ports for HTTP. One is enough.
const BOOLEANS: [&str; 2] = ["httpd_can_network_connect", "httpd_can_network_relay"];

/// The advice for a broken hand-over, or `None` unless SELinux is enforcing. `file_system` is [`FILE_SYSTEM`], except
/// in tests.
pub fn advice(file_system: &Path) -> Option<&'static str> {
    if !is_enforcing(file_system) {
        None
    } else if BOOLEANS.iter().any(|name| is_on(&file_system.join("booleans").join(name))) {
        Some(
            "SELinux is enforcing, and may keep the web server from picored's files; see `ausearch -m avc -ts recent`",
        )
    } else {
        Some(
            "SELinux lets the web server reach no other server; run `setsebool -P httpd_can_network_connect 1`",
        )
    }
}

pub fn is_enforcing(file_system: &Path) -> bool {
    is_on(&file_system.join("enforce"))
}

/// Each of SELinux's files begins with the current value, 0 or 1.
fn is_on(file: &Path) -> bool {
    fs::read(file).is_ok_and(|value| value.starts_with(b"1"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_follows_the_mode_and_the_booleans() {
        let folder = std::env::temp_dir().join(format!("picored-selinux-{}", std::process::id()));
        fs::create_dir_all(folder.join("booleans")).unwrap();
        let after = |path: &str, value: &str| {
            fs::write(folder.join(path), value).unwrap();
            advice(&folder).unwrap_or_default()
        };

        assert_eq!(after("enforce", "0"), "");
        assert!(after("enforce", "1").contains("setsebool"));
        assert!(after("booleans/httpd_can_network_connect", "0 1").contains("setsebool"));
        assert!(after("booleans/httpd_can_network_connect", "1 1").contains("ausearch"));
        fs::remove_dir_all(&folder).unwrap();
    }
}
