//! Records what a cluster shows to the outside, to prove that a change of the code has changed no behaviour.
//!
//! With `TRACES=FOLDER`, each test writes one file there: every run of a handler, every mark, and every change of a node's
//! tags, each with its time. `scripts/dev/traces` does that for fixed seeds.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;

use picored::agent::{Action, Agent};
use picored::time::Instant;

pub struct Trace {
    file: BufWriter<File>,
    /// Each node's last metadata.
    metas: Vec<Vec<u8>>,
}

impl Trace {
    /// Returns `None` without `TRACES`.
    pub fn open(seed: u64) -> Option<Self> {
        let folder = std::env::var_os("TRACES")?;
        let test = std::thread::current().name().expect("TRACES does not go with SEEDS").replace("::", "-");
        let path = Path::new(&folder).join(format!("{test}-{seed}"));

        let file = File::options().create(true).append(true).open(path).expect("TRACES is a folder");
        Some(Self { file: BufWriter::new(file), metas: Vec::new() })
    }

    pub fn handle_action(&mut self, now: Instant, index: usize, action: &Action) {
        match action {
            Action::Run { run, .. } => self.write(now, index, &format!("run {run:?}")),
            Action::HandOver { input, .. } => self.write(now, index, &format!("marks {input:?}")),
            Action::Log { line, .. } => self.write(now, index, &format!("log {line}")),
            _ => {}
        }
    }

    pub fn handle_tags(&mut self, now: Instant, index: usize, name: &str, agent: &Agent) {
        let own = agent.membership().member(name).expect("a node is its own member");
        self.metas.resize(self.metas.len().max(index + 1), Vec::new());

        if self.metas[index] != *own.meta {
            self.metas[index] = own.meta.to_vec();
            let tags = Vec::from_iter(own.tags().all().map(|(name, value)| format!("{name}={value}")));
            self.write(now, index, &format!("tags {}", tags.join(" ")));
        }
    }

    fn write(&mut self, now: Instant, index: usize, text: &str) {
        writeln!(self.file, "{now:?} n{} {text}", index + 1).expect("the disk has room");
    }
}
