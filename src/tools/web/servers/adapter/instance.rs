//! Where one web server runs: on the host or in a container, and as which process. An adapter needs that to read its files.

use crate::tools::host::place::Place;
use crate::tools::host::place::process::Process;
use crate::tools::web::facts;
use crate::tools::web::marks::MARKS;

/// A web server that is installed on the host, or that runs in a container.
#[derive(Clone, Default)]
pub struct WebInstance {
    /// The name of the web server's process.
    pub name: String,
    /// The host or the container, through which the web server's files are read.
    pub place: Place,
    /// The main process, if the web server is running.
    pub process: Option<Process>,
    /// The port at which this web server has accepted picored's test connection to the site. `None` if that connection
    /// has not reached it.
    pub port: Option<u16>,
}

impl WebInstance {
    /// The main process, if it is the *front*: the process that takes the site's connections. A web server that only
    /// runs on the same machine, for example as a part of an application, is no front.
    pub fn front(&self) -> Option<&Process> {
        self.process.as_ref().filter(|_| self.port.is_some())
    }

    /// The command line of [`Self::front`]. It is empty if there is none.
    pub fn arguments(&self) -> Vec<String> {
        self.front().map(Process::arguments).unwrap_or_default()
    }

    /// Fails if the web server runs in a container, because picored runs no program of one.
    pub fn require_host(&self) -> Result<(), String> {
        if self.place.is_container() {
            Err(format!("picored cannot test {} in a container", self.name))
        } else {
            Ok(())
        }
    }

    /// The advice for a container that does not mount picored's files and the marks. It is empty if nothing is missing.
    ///
    /// A folder that was deleted on the host and made again counts as missing, because the container still has the old
    /// one.
    pub fn missing_mounts(&self) -> Vec<String> {
        let folders = [facts::FOLDER, MARKS];
        if !self.place.is_container() || folders.iter().all(|folder| self.place.shares(folder)) {
            return Vec::new();
        }

        let mut lines = vec![
            format!("{} runs in a container. Give its service in the compose file these lines:", self.name),
            "  volumes:".into(),
        ];
        lines.extend(folders.map(|folder| format!("    - {folder}:{folder}:ro")));
        lines.push("Then run `docker compose up -d --force-recreate`. See docker.md.".into());
        lines
    }
}
