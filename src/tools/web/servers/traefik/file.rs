//! Keeps picored's file in the folder that Traefik watches. The container may write there too, so no link is followed.
//!
//! Traefik cannot look at the marks, so the file is rendered again whenever they change. The *plan* lists this server's
//! sites and has Traefik's settings. Each text has a *revision*, which a request to Traefik reports back once it is loaded.

use core::time::Duration;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::time::Instant;

use rustix::fs::{FlockOperation, Mode, OFlags, RenameFlags, flock, openat, renameat, renameat_with};

use super::render::{self, KEY, TraefikSettings, VALUES_FILE};
use crate::encoding::hash::Fnv;
use crate::encoding::json;
use crate::tools::host::place::{Place, link_to, open_shared_folder};
use crate::tools::web::facts::plan::HandOverPlan;
use crate::tools::web::marks::{self, NameMarks};
use crate::tools::web::request::{fetch_at_any_port, request};

/// The time in which Traefik takes at most one change, by default.
pub const THROTTLE: Duration = Duration::from_secs(2);
const LOAD_TIME_MAX: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(200);
pub const NAME: &str = "picored.yml";
/// The file in which the next text is prepared. Traefik does not read a file with this ending.
const SPARE_NAME: &str = ".picored.spare";
/// The marks that give the longest file.
const ALL_MARKS: NameMarks =
    NameMarks { is_read_only: true, is_out: true, passes_writes: true, passes_all: true, peer: Some(100) };

/// picored's file for Traefik, as it should be with the current marks.
struct WantedFile<'a> {
    plan: &'a HandOverPlan,
    settings: TraefikSettings,
    folder: File,
    text: String,
    /// A hash of the content. Traefik sends it in a header, which shows that it has loaded the file.
    revision: String,
}

#[derive(PartialEq)]
enum FolderAccess {
    /// Reading takes no lock, or a check could wait in vain. While Traefik rejects the file, the daemon's children write it
    /// again and again, and each holds the lock while it waits for Traefik.
    Read,
    /// Writing takes a lock, so that older marks never replace newer ones.
    Write,
}

/// Writes the file for the current marks, and waits until Traefik has loaded it. `own_folder` is the one that has
/// `plan.json`.
pub fn follow_marks(plan: &HandOverPlan, own_folder: &str) -> Result<(), String> {
    let Some(wanted) = WantedFile::new(plan, own_folder, FolderAccess::Write)? else { return Ok(()) };
    wanted.write(&wanted.text)?;
    wanted.wait_until_loaded()
}

/// Like [`follow_marks`], but puts the old file back if Traefik does not load the new one.
pub fn replace_and_test(plan: &HandOverPlan, own_folder: &str) -> Result<(), String> {
    let Some(wanted) = WantedFile::new(plan, own_folder, FolderAccess::Write)? else { return Ok(()) };
    let old = wanted.present();
    wanted.write(&wanted.text)?;

    let result = wanted.wait_until_loaded();
    match (&result, old) {
        (Ok(()), _) => {}
        (Err(_), Some(old)) => wanted.write(&old)?,
        (Err(_), None) => drop(fs::remove_file(link_to(&wanted.folder).join(NAME))),
    }
    result
}

/// Checks that the file is up to date, and that Traefik has loaded it. This changes nothing.
pub fn check(plan: &HandOverPlan, own_folder: &str) -> Result<(), String> {
    let Some(wanted) = WantedFile::new(plan, own_folder, FolderAccess::Read)? else { return Ok(()) };
    if wanted.present().as_ref() != Some(&wanted.text) {
        let folder = wanted.settings.folder.display();
        return Err(format!(
            "{folder}/{NAME} is missing or out of date; run `picored reload`, and see picored's log"
        ));
    }
    wanted.wait_until_loaded()
}

impl<'a> WantedFile<'a> {
    /// Renders the file. Returns `None` if the plan has no settings for Traefik.
    fn new(plan: &'a HandOverPlan, own_folder: &str, access: FolderAccess) -> Result<Option<Self>, String> {
        let Some(settings) = plan.copied.get::<TraefikSettings>(KEY) else { return Ok(None) };

        let path = format!("{own_folder}/{VALUES_FILE}");
        let values = fs::read(&path).map_err(|error| format!("{path}: {error}"))?;
        let values = json::read(&values).map_err(|error| format!("{path}: {error}"))?;

        let folder = open_shared_folder(&settings.folder).map_err(|error| about(&settings, &error))?;
        if access == FolderAccess::Write {
            lock(&folder).map_err(|error| about(&settings, &error))?;
        }

        let with_marks = |revision: &str| {
            render::with_marks(plan, &values, revision, &|site, name| marks::of_name(plan, site, name))
        };
        let revision = format!("{:08x}", Fnv::start().write(with_marks("").as_bytes()).hash());

        // The text is padded to the size that it would have with all marks set. A later change then fits into the blocks of
        // the spare file, and works on a full disk.
        let mut text = with_marks(&revision);
        let longest = render::with_marks(plan, &values, &revision, &|_, _| ALL_MARKS).len();
        text += &"\n".repeat(longest.saturating_sub(text.len()));
        Ok(Some(Self { plan, text, settings, folder, revision }))
    }

    /// The text that the file has now.
    fn present(&self) -> Option<String> {
        Place::Container(self.folder.try_clone().ok()?.into()).text(NAME.as_ref()).ok()
    }

    /// Replaces the file, unless it has this text already.
    fn write(&self, text: &str) -> Result<(), String> {
        if self.present().as_deref() == Some(text) {
            return Ok(());
        }
        self.exchange_with_spare(text).map_err(|error| about(&self.settings, &error))
    }

    /// Fills the spare file, and exchanges the two. So Traefik never reads half a file, and a full disk does no harm.
    fn exchange_with_spare(&self, text: &str) -> io::Result<()> {
        self.fill_spare(text)?;
        if renameat_with(&self.folder, SPARE_NAME, &self.folder, NAME, RenameFlags::EXCHANGE).is_err() {
            renameat(&self.folder, SPARE_NAME, &self.folder, NAME)?;
        }
        // This reserves the disk space for the next change.
        let _ = self.fill_spare(text);
        Ok(())
    }

    fn fill_spare(&self, text: &str) -> io::Result<()> {
        let path = link_to(&self.folder).join(SPARE_NAME);
        let mut file = self.open_spare().or_else(|_| {
            let _ = fs::remove_file(&path);
            OpenOptions::new().write(true).create_new(true).open(&path)
        })?;

        file.set_permissions(fs::Permissions::from_mode(0o644))?;
        file.write_all(text.as_bytes())?;
        file.set_len(text.len() as u64)?;
        file.sync_all()
    }

    /// Opens the spare file, but only if it is a regular file with one name. The container may have put a link or a device
    /// there.
    fn open_spare(&self) -> io::Result<File> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let found = File::from(openat(&self.folder, SPARE_NAME, flags, Mode::empty())?);
        if !found.metadata().is_ok_and(|facts| facts.is_file() && facts.nlink() == 1) {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        OpenOptions::new().write(true).open(link_to(&found))
    }

    /// Waits until Traefik answers with this revision. If it does not answer at all, that is no error: it reads the file
    /// when it starts.
    fn wait_until_loaded(&self) -> Result<(), String> {
        let Some((site, name)) = self.plan.sites.iter().find_map(|site| Some((site, site.names.first()?)))
        else {
            return Ok(());
        };
        let deadline = Instant::now() + LOAD_TIME_MAX;

        while let Ok(page) = fetch_at_any_port(&request(site, name, "/.picored-web/revision", "")) {
            if page.header("picored-revision") == Some(&self.revision) {
                break;
            }
            if Instant::now() > deadline {
                return Err(format!(
                    "Traefik does not load {}/{NAME}; another file in that folder may be wrong. Its log says why",
                    self.settings.folder.display()
                ));
            }
            std::thread::sleep(PAUSE);
        }
        Ok(())
    }
}

/// Locks the folder. The wait is limited, because the container could hold the lock.
fn lock(folder: &File) -> io::Result<()> {
    let deadline = Instant::now() + LOAD_TIME_MAX + THROTTLE;
    loop {
        match flock(folder, FlockOperation::NonBlockingLockExclusive) {
            Err(_) if Instant::now() < deadline => std::thread::sleep(PAUSE),
            result => return Ok(result?),
        }
    }
}

fn about(settings: &TraefikSettings, error: &io::Error) -> String {
    format!("cannot write to Traefik's folder {}: {error}", settings.folder.display())
}
