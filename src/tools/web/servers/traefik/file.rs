//! Keeps picored's file in the folder that Traefik watches. The container may write there too, so no link is followed.

use core::time::Duration;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::time::Instant;

use rustix::fs::{FlockOperation, Mode, OFlags, RenameFlags, flock, openat, renameat, renameat_with};

use super::render::{self, KEY, Settings, VALUES_FILE};
use crate::encoding::hash::Fnv;
use crate::encoding::json;
use crate::tools::web::facts::plan::Plan;
use crate::tools::web::marks::{self, NameMarks};
use crate::tools::web::place::{Place, link_to, open_shared_folder};
use crate::tools::web::request::{fetch_at_any_port, request};

/// By default, Traefik takes at most one change in this time.
pub const THROTTLE: Duration = Duration::from_secs(2);
const LOAD_TIME_MAX: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(200);
pub const NAME: &str = "picored.yml";
/// Traefik does not read a file with this ending.
const SPARE_NAME: &str = ".picored.spare";
const ALL_MARKS: NameMarks =
    NameMarks { is_read_only: true, is_out: true, passes_writes: true, passes_all: true, peer: Some(100) };

/// The file as it should be now.
struct Wanted<'a> {
    plan: &'a Plan,
    settings: Settings,
    folder: File,
    text: String,
    revision: String,
}

#[derive(PartialEq)]
enum Access {
    /// It takes no lock. While Traefik rejects the file, the daemon's writers hold the lock nearly all the time.
    Read,
    /// One process at a time has it, so that older marks never replace newer ones.
    Write,
}

/// `own_folder` has the `plan`.
pub fn follow_marks(plan: &Plan, own_folder: &str) -> Result<(), String> {
    let Some(wanted) = Wanted::new(plan, own_folder, Access::Write)? else { return Ok(()) };
    wanted.write(&wanted.text)?;
    wanted.wait_until_loaded()
}

/// The same, but it puts the old file back if Traefik does not load the new one.
pub fn replace_and_test(plan: &Plan, own_folder: &str) -> Result<(), String> {
    let Some(wanted) = Wanted::new(plan, own_folder, Access::Write)? else { return Ok(()) };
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

/// Why Traefik does not run with the file as it should be now. It changes nothing.
pub fn check(plan: &Plan, own_folder: &str) -> Result<(), String> {
    let Some(wanted) = Wanted::new(plan, own_folder, Access::Read)? else { return Ok(()) };
    if wanted.present().as_ref() != Some(&wanted.text) {
        let folder = wanted.settings.folder.display();
        return Err(format!(
            "{folder}/{NAME} is missing or out of date; run `picored reload`, and see picored's log"
        ));
    }
    wanted.wait_until_loaded()
}

impl<'a> Wanted<'a> {
    /// `None` without Traefik.
    fn new(plan: &'a Plan, own_folder: &str, access: Access) -> Result<Option<Self>, String> {
        let Some(settings) = plan.copied.get::<Settings>(KEY) else { return Ok(None) };

        let path = format!("{own_folder}/{VALUES_FILE}");
        let values = fs::read(&path).map_err(|error| format!("{path}: {error}"))?;
        let values = json::read(&values).map_err(|error| format!("{path}: {error}"))?;

        let folder = open_shared_folder(&settings.folder).map_err(|error| about(&settings, &error))?;
        if access == Access::Write {
            lock(&folder).map_err(|error| about(&settings, &error))?;
        }

        let with_marks = |revision: &str| {
            render::with_marks(plan, &values, revision, &|site, name| marks::of_name(plan, site, name))
        };
        let revision = format!("{:08x}", Fnv::start().write(with_marks("").as_bytes()).hash());

        // Every state has the size of the longest, so that a change needs no free disk space.
        let mut text = with_marks(&revision);
        let longest = render::with_marks(plan, &values, &revision, &|_, _| ALL_MARKS).len();
        text += &"\n".repeat(longest.saturating_sub(text.len()));
        Ok(Some(Self { plan, text, settings, folder, revision }))
    }

    fn present(&self) -> Option<String> {
        Place::Container(self.folder.try_clone().ok()?.into()).text(NAME.as_ref()).ok()
    }

    /// It fills the spare file, and exchanges the two. So Traefik never reads half a file, and a full disk does no harm.
    fn write(&self, text: &str) -> Result<(), String> {
        if self.present().as_deref() == Some(text) {
            return Ok(());
        }
        let replace = || -> io::Result<()> {
            self.fill_spare(text)?;
            if renameat_with(&self.folder, SPARE_NAME, &self.folder, NAME, RenameFlags::EXCHANGE).is_err() {
                renameat(&self.folder, SPARE_NAME, &self.folder, NAME)?;
            }
            let _ = self.fill_spare(text);
            Ok(())
        };
        replace().map_err(|error| about(&self.settings, &error))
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

    /// The container may have put a link or a device there.
    fn open_spare(&self) -> io::Result<File> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let found = File::from(openat(&self.folder, SPARE_NAME, flags, Mode::empty())?);
        if !found.metadata().is_ok_and(|facts| facts.is_file() && facts.nlink() == 1) {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        OpenOptions::new().write(true).open(link_to(&found))
    }

    /// A Traefik that does not answer reads the file when it starts.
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

/// It does not wait for ever, because the container could hold the lock.
fn lock(folder: &File) -> io::Result<()> {
    let deadline = Instant::now() + LOAD_TIME_MAX + THROTTLE;
    loop {
        match flock(folder, FlockOperation::NonBlockingLockExclusive) {
            Err(_) if Instant::now() < deadline => std::thread::sleep(PAUSE),
            result => return Ok(result?),
        }
    }
}

fn about(settings: &Settings, error: &io::Error) -> String {
    format!("cannot write to Traefik's folder {}: {error}", settings.folder.display())
}
