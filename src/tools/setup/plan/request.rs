//! What a plan is made from.

use serde::Serialize;

use crate::encoding::json::objects;
use crate::tools::setup::facts::Facts;
use crate::tools::web::includes::Files;

objects! {
    pub struct Request {
        /// The servers of the file that this run changes.
        pub servers: Vec<Surveyed>,
        /// The former servers on which it will stop picored.
        pub leaving: Vec<Surveyed>,
        /// The former servers whose address now leads to a machine without their picored.
        pub gone: Vec<String>,
        pub options: Options,
    }

    #[derive(Serialize)]
    pub struct Surveyed {
        pub name: String,
        /// The operator's file and secrets, by their paths on the server.
        pub files: Files,
        pub facts: Facts,
        /// That of the archive which deploy would install there.
        pub digest: String,
    }

    pub struct Options {
        pub no_cron: bool,
        /// Both are empty unless the operator has named one.
        pub prefix: String,
        pub user: String,
        /// This run brings the file to the whole cluster, so no other file can be on its way.
        pub is_for_all: bool,
        /// The questions have just sent a test alert.
        pub has_tested_alerts: bool,
    }
}

impl Request {
    pub fn surveyed(&self) -> impl Iterator<Item = &Surveyed> {
        self.servers.iter().chain(&self.leaving)
    }
}
