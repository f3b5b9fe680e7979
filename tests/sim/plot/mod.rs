//! A *plot* is a history without its chance: the cluster's settings, and which fault happens when and where.
//!
//! It is drawn before the cluster starts, by a generator of its own, so no change to picored can alter it. The seed with which
//! it is played decides only the network's delays and the agents' jitter. `../plots/` has those that have failed.

mod shrink;
mod text;

use std::fmt::Debug;
use std::fs;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::Duration;

use picored::rng::Rng;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::{for_seeds, secs};

/// The settings of one search's clusters.
pub trait Cluster: Clone + Debug + Default + PartialEq + Serialize + DeserializeOwned {
    /// The search's faults and repairs. One that does not apply, such as the start of a running server, does nothing.
    type Change: Clone + Debug + PartialEq + Serialize + DeserializeOwned;
}

#[derive(Clone, Debug, PartialEq)]
pub struct Plot<C: Cluster> {
    pub cluster: C,
    /// The earliest first.
    pub steps: Vec<Step<C::Change>>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Step<Change> {
    /// Whole milliseconds since the faults began.
    pub at: Duration,
    /// `None` stands for all servers.
    pub server: Option<Server>,
    pub change: Change,
}

/// The index of a server. A file has its name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Server(pub usize);

impl<Change> Step<Change> {
    pub fn on(at: Duration, server: usize, change: Change) -> Self {
        Self { at, server: Some(Server(server)), change }
    }

    pub fn on_all(at: Duration, change: Change) -> Self {
        Self { at, server: None, change }
    }

    /// The indices of its servers, in a cluster of `count`.
    pub fn servers(&self, count: usize) -> Range<usize> {
        self.server.map_or(0..count, |Server(index)| index..index + 1)
    }
}

/// The generator for a seed's plot. Its numbers are not those of a world with the same seed.
pub fn generator(seed: u64) -> Rng {
    Rng::new(!seed)
}

pub fn secs_below(rng: &mut Rng, limit: Duration) -> Duration {
    secs(rng.duration_below(limit).as_secs())
}

/// Plays each plot in a folder of `../plots/` with five seeds. `PLOT` chooses those that have this text in their path.
pub fn play_stored<C: Cluster, T>(folder: &str, play: impl Fn(&Plot<C>, u64) -> T + Sync) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/sim/plots").join(folder);
    let mut files = Vec::from_iter(fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()));
    files.sort();
    files.retain(|file| file.to_string_lossy().contains(&std::env::var("PLOT").unwrap_or_default()));

    for_seeds(5, |seed| {
        let mut failed = Vec::new();
        for file in &files {
            let text = fs::read_to_string(file).unwrap();
            let plot: Plot<C> = text.parse().unwrap_or_else(|why| panic!("{}: {why}", file.display()));
            if catch_unwind(AssertUnwindSafe(|| plot.play_or_shrink(|plot| play(plot, seed)))).is_err() {
                failed.push(file.strip_prefix(&folder).unwrap());
            }
        }
        assert!(failed.is_empty(), "with the seed {seed}, these plots fail: {failed:?}");
    });
}
