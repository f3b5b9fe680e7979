//! The files of the source tree that are embedded in the program. `src/shipped.rs` lists them.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::{fs, io};

/// The embedded files as one text, in which a NUL comes before each path and each content.
#[derive(Clone, Copy)]
pub struct Sources(pub &'static str);

impl Sources {
    /// The path and the content of each file.
    fn files(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let mut parts = self.0.split('\0').skip(1);
        core::iter::from_fn(move || parts.next().zip(parts.next()))
    }

    /// Joins `supervisor.sh` and the named scripts of `scripts/lib` into one script, without the lines that include
    /// other files.
    pub(super) fn script(self, names: &[&str]) -> String {
        let mut script = String::new();
        for name in ["supervisor.sh"].iter().chain(names) {
            let found = self.files().find(|(path, _)| path.strip_prefix("scripts/lib/") == Some(name));
            let (_, text) = found.expect("src/shipped.rs lists the script");
            // `. FILE` is the shell's command for including a file.
            script.extend(text.split_inclusive('\n').filter(|line| !line.starts_with(". ")));
        }
        script
    }

    /// The handlers and checks, such as `handlers/mail`.
    pub(super) fn programs(self) -> impl Iterator<Item = &'static str> {
        let names = self.files().filter_map(|(path, _)| path.strip_prefix("etc/"));
        names.filter(|name| name.starts_with("handlers/") || name.starts_with("checks/"))
    }

    /// Writes all files below `root`, and makes the scripts executable.
    pub(super) fn write(self, root: &Path) -> io::Result<()> {
        for (name, text) in self.files() {
            let path = root.join(name);
            fs::create_dir_all(path.parent().unwrap_or(root))?;
            fs::write(&path, text)?;
            if text.starts_with("#!") {
                fs::set_permissions(path, fs::Permissions::from_mode(0o755))?;
            }
        }
        Ok(())
    }
}
