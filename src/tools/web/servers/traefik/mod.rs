//! Traefik: reads its configuration, and answers the questions that picored asks of each kind of web server.
//!
//! Traefik cannot include a file, or test for one during a request. So picored keeps one file in the folder that Traefik
//! watches, and writes that again whenever a mark changes. An *entry point* is a port that Traefik listens at. Its *static
//! options* are read only at its start, so only the operator can change them.
//!
//! | File | Job |
//! | --- | --- |
//! | `options/` | Reads the static options. |
//! | `resolvers.rs` | Finds out how Traefik gets its certificates. |
//! | `advice.rs`, `folder_advice.rs` | Tells the operator what to change. |
//! | `render.rs` | Makes the text of picored's file. |
//! | `file.rs`, `folder.rs` | Writes that file, and waits until Traefik has loaded it. |

mod advice;
mod file;
mod folder;
mod folder_advice;
mod options;
mod render;
mod resolvers;

use core::time::Duration;
use std::path::PathBuf;

use super::adapter::{Adapter, LineAdvice, Reloaded, ServedName, WebInstance, WebServer};
use super::reading::ConfigReading;
use super::traces::Traces;
use crate::tools::host::place::mounts;
use crate::tools::web::facts::FOLDER;
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::facts::plan::{Copied, HandOverPlan};
use crate::tools::web::facts::survey::WebSurvey;
use crate::tools::web::render::hand_over::{HandOverInput, Rendered};
use options::StaticConfig;
use render::TraefikSettings;

/// The warning that the operator must read before he chooses the hand-over.
const CAVEAT: &str = "Traefik can hand the visitors of a failed application over to another server. That server then sees this \
    one as the client:\nits ipAllowList and rateLimit judge this server's address, and X-Forwarded-For ends with it.\n\
    Answer no if a rule or the application admits visitors by their address.";
/// The newest field that picored's file uses, as it is spelled in Traefik's program. It came with Traefik 3.4. An older
/// Traefik would not know it, and would then load no file of the whole folder.
const NEWEST_FIELD: &str = "statusRewrites,";

/// The adapter, which finds and reads Traefik and renders picored's files for it.
pub struct Traefik;

/// One running Traefik.
struct TraefikServer {
    /// Where Traefik runs. `instance.front()` is its process, if that takes the site's connections.
    instance: WebInstance,
    /// Traefik's static options.
    options: StaticConfig,
    /// The host's path of the folder that Traefik watches.
    folder: Option<PathBuf>,
    /// The reason why a part of the configuration could not be read, if that is so.
    gap: Option<Flaw>,
}

impl Adapter for Traefik {
    fn programs(&self) -> &'static [&'static str] {
        &["traefik"]
    }

    /// No folder counts as a sign that Traefik is installed, because only its running process shows how it is set up.
    fn folders(&self) -> &'static [&'static str] {
        &[]
    }

    fn read(&self, instance: WebInstance) -> Box<dyn WebServer> {
        let mut reading = ConfigReading::new(&instance.place);
        let options =
            instance.front().map(|process| StaticConfig::of(process, &mut reading)).unwrap_or_default();

        let folder = watched_folder(&instance, &options);
        Box::new(TraefikServer { instance, options, folder, gap: reading.gap })
    }

    fn render(&self, input: &HandOverInput<'_>) -> Rendered {
        render::hand_over(input)
    }

    /// Traefik has no file for the relay alone. The relay is a part of picored's one file.
    fn render_relay(&self, _: &HandOverInput<'_>) -> Rendered {
        Rendered::new()
    }

    fn follow_marks(&self, plan: &HandOverPlan, folder: &str) -> Result<(), String> {
        file::follow_marks(plan, folder)
    }

    fn boot_rules(&self, plan: &HandOverPlan) -> Vec<String> {
        let Some(settings) = plan.copied.get::<TraefikSettings>(render::KEY) else { return Vec::new() };
        if plan.sites.iter().all(|site| site.only_writer.is_none()) {
            return Vec::new();
        }
        // tmpfiles.d(5) reads C's escapes in quotes, and `%` begins a specifier.
        let copy = format!("{:?}", settings.folder.join(folder::BOOT_NAME)).replace('%', "%%");
        vec![format!("C! {copy} - - - - {FOLDER}/{}", render::BOOT_FILE)]
    }
}

impl WebServer for TraefikServer {
    fn instance(&self) -> &WebInstance {
        &self.instance
    }

    /// Traefik needs no line, because it loads every file in its folder.
    fn line(&self) -> Option<LineAdvice> {
        None
    }

    /// A Traefik that watches a folder counts as including the hand-over's files, so that it is reloaded when they
    /// change.
    fn includes(&self, folder: &str) -> bool {
        folder == FOLDER && self.folder.is_some()
    }

    fn traces(&self) -> Traces {
        let own = self.folder.iter().map(|watched| watched.join(folder::FILE_NAME));
        Traces { with_line: own.filter(|file| file.exists()).collect(), ..Traces::default() }
    }

    fn gap(&self) -> Option<Flaw> {
        self.gap
    }

    fn copy_settings(&self, copied: &mut Copied) {
        if let Some(folder) = self.folder.clone()
            && self.is_new_enough()
        {
            let settings = TraefikSettings {
                folder,
                entry_points: self.entry_points(),
                secure: self.secure_entry_point(),
                challenges: self.challenge_entry_points(),
            };
            copied.set(render::KEY, &settings);
        }
    }

    /// Looks for the flaws, which are the settings that would harm the hand-over.
    ///
    /// The only check is that Traefik still watches the folder that the last set-up has recorded. Traefik's routers
    /// come from the containers' labels, which picored cannot read. That is why the operator must choose the hand-over
    /// himself.
    fn flaws(&self, site: &ServedName<'_>) -> Option<Vec<Flaw>> {
        let written = site.plan.copied.get::<TraefikSettings>(render::KEY).map(|settings| settings.folder);
        // `has_line` means here that a test request has been answered by the rules in picored's file.
        if !site.has_line || self.folder.is_none() {
            return None;
        }
        Some(if written == self.folder { Vec::new() } else { vec![Flaw::Unknown] })
    }

    /// Only Traefik can test its file. It loads one without closing a connection, and without anything else that would wait.
    fn test(&self) -> Result<(), String> {
        self.reload().map(drop)
    }

    /// Writes picored's file again, and waits until Traefik has loaded it.
    fn reload(&self) -> Result<Reloaded, String> {
        HandOverPlan::read_in(FOLDER)?.iter().try_for_each(|plan| file::replace_and_test(plan, FOLDER))?;
        Ok(Reloaded::Done)
    }

    fn names(&self) -> Vec<String> {
        self.resolvers().iter().flat_map(|resolver| self.certificate_names(resolver)).collect()
    }

    fn renewals(&self) -> Vec<Renewal> {
        let mut renewals = Vec::new();
        for resolver in self.resolvers() {
            let Some(source) = self.renewal_source(&resolver) else { continue };
            for name in self.certificate_names(&resolver) {
                renewals.push(Renewal::new("Traefik", &name, source));
            }
        }
        renewals
    }

    fn preparations(&self, survey: &WebSurvey) -> Vec<String> {
        advice::preparations(self, survey)
    }

    fn warnings(&self, survey: &WebSurvey) -> Vec<String> {
        advice::warnings(self, survey)
    }

    fn fault(&self, plan: &HandOverPlan) -> Option<String> {
        file::check(plan, FOLDER).err()
    }

    fn caveat(&self) -> Option<&'static str> {
        Some(CAVEAT)
    }

    fn mark_delay(&self, _: &ServedName<'_>) -> Duration {
        file::THROTTLE
    }
}

impl TraefikServer {
    /// Whether Traefik can load picored's file. This searches the program for a text that only newer versions contain.
    fn is_new_enough(&self) -> bool {
        self.instance.front().is_some_and(|process| process.find_in_program(b'"', NEWEST_FIELD).is_some())
    }

    /// The names of the entry points for TCP, without the dashboard's.
    fn entry_points(&self) -> Vec<String> {
        let mut names = self.options.names_below("entrypoints");
        names.retain(|name| name != "traefik" && !self.address(name).ends_with("/udp"));
        names
    }

    /// The address of an entry point, such as `:443`.
    fn address(&self, entry_point: &str) -> &str {
        self.options.get(&format!("entrypoints.{entry_point}.address")).unwrap_or_default()
    }

    /// The entry point that gets the site's connections.
    fn secure_entry_point(&self) -> Option<String> {
        let end = format!(":{}", self.instance.port?);
        self.entry_points()
            .into_iter()
            .find(|name| self.address(name).trim_end_matches("/tcp").ends_with(&end))
    }
}

/// The host's path of the folder that Traefik watches for its dynamic configuration, if there is one.
fn watched_folder(instance: &WebInstance, options: &StaticConfig) -> Option<PathBuf> {
    if options.is("providers.file.watch", "false") {
        return None;
    }
    let process = instance.front()?;
    let folder = options.get("providers.file.directory")?;
    mounts::on_host(process, &instance.place, &process.absolute(folder))
}
