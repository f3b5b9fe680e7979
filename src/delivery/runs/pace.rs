//! The Pace rule limits how many runs start. All handlers share one machine's memory, and handlers with the same
//! program share one DNS provider.
//!
//! So two limits apply to the handlers that publish addresses. The first is on how many runs are under way at once. The
//! second is on how often shared `sync` handlers start, and keeps them within the provider's rate limit: a few runs may
//! start together (a *burst*), and further ones follow `spacing` apart. *Routine* runs change nothing and are spaced
//! more widely. They are the *resyncs*, which repeat the published set, and the periodic dry runs (*retests*).

use core::time::Duration;

use crate::delivery::inputs::config::{Config, Mode};
use crate::encoding::names::names;
use crate::limits::{RUNS_MAX, RUNS_PER_PROGRAM_MAX};
use crate::time::Instant;

/// Runs that change nothing keep this many times `spacing` apart.
const ROUTINE_FACTOR: u32 = 50;
/// How many runs that change nothing may start together. A configuration with at most this many jobs is never slowed
/// down.
const ROUTINE_BURST: u32 = 8;

names! {
    /// Why a handler runs. Routine runs have their own allowances, so that they do not use up the one for changes.
    pub enum Purpose {
        Change = "change",
        /// A resync while a server is missing or out. It shares the allowance of the changes, but leaves half of it to
        /// them.
        Repair = "repair",
        Resync = "resync",
        Retest = "retest",
    }
}

/// The state of the Pace rule, for each program that handlers run.
#[derive(Default)]
pub struct Pace(Vec<ProgramPace>);

/// The state for one program, with a bucket for each allowance.
#[derive(Default)]
struct ProgramPace {
    path: Box<str>,
    changes: Bucket,
    resyncs: Bucket,
    retests: Bucket,
    load: ProgramLoad,
}

/// A leaky bucket: each run adds one unit, the level sinks steadily, and no run starts while the bucket is full. The
/// level is kept in runs and not as a time, because the rate of leaking changes when this node takes over jobs.
#[derive(Default)]
struct Bucket {
    /// How full the bucket is, in thousandths of a run.
    level: u32,
    /// When `level` was computed.
    at: Instant,
}

impl Bucket {
    /// Adds a run to a bucket that holds `burst` runs, and leaks one every `cost`. If it is full, the error says when
    /// there will be room.
    fn take(&mut self, now: Instant, cost: Duration, burst: u32) -> Result<(), Instant> {
        // There is room for one more run once the level has sunk to `burst - 1` runs. Each run above that takes `cost` to
        // leak.
        let free_at = self.at + cost * self.level.saturating_sub(1_000 * (burst - 1)) / 1_000;
        if now < free_at {
            return Err(free_at);
        }
        let leaked = 1_000.0 * now.since(self.at).div_duration_f64(cost);
        *self = Self { level: self.level.saturating_sub(leaked as u32) + 1_000, at: now };
        Ok(())
    }
}

/// What a program's handlers do in this pass.
#[derive(Clone, Copy, Default)]
pub struct ProgramLoad {
    /// The number of runs and dry runs that are under way.
    pub running: usize,
    /// The number of jobs, whichever node runs them.
    pub jobs: usize,
    /// The jobs that this node would run now.
    pub own_jobs: usize,
}

impl Pace {
    /// Adds up the load of each program's handlers, at the start of a pass.
    pub fn count<'a>(&mut self, handlers: impl Iterator<Item = (&'a Config, ProgramLoad)>) {
        self.0.iter_mut().for_each(|program| program.load = ProgramLoad::default());
        for (config, load) in handlers.filter(|(config, _)| config.mode.publishes()) {
            let sum = &mut self.program(config).load;
            sum.running += load.running;
            sum.jobs += load.jobs;
            sum.own_jobs += load.own_jobs;
        }
        self.0.retain(|program| program.load.jobs + program.load.running > 0);
    }

    /// Asks whether a run may start now, and counts it if so. The error says until when it must wait. `None` means
    /// until another run has ended.
    pub fn admit(&mut self, now: Instant, config: &Config, purpose: Purpose) -> Result<(), Option<Instant>> {
        if !config.mode.publishes() {
            return Ok(());
        }
        // The runs of all programs. Each program counts only up to a limit, so that one whose runs hang cannot block
        // the others.
        let running: usize =
            self.0.iter().map(|program| program.load.running.min(RUNS_PER_PROGRAM_MAX)).sum();
        let ProgramPace { changes, resyncs, retests, load, .. } = self.program(config);
        // A change may start while fewer runs than the limit are under way. Any other run may only start below half of
        // the limit, so that the rest stays free for changes.
        let weight = if purpose == Purpose::Change { 1 } else { 2 };
        if running * weight >= RUNS_MAX || load.running * weight >= config.parallel.into() {
            return Err(None);
        }
        // `spacing` is meant for the whole cluster. A node that runs a third of the jobs gets a third of the rate, and
        // so three times the spacing.
        let spacing = config.spacing * load.jobs as u32 / load.own_jobs.max(1) as u32;

        // Repairs use the bucket of the changes, but may only fill half of it.
        let (bucket, cost, burst) = match purpose {
            Purpose::Change => (changes, spacing, RUNS_PER_PROGRAM_MAX as u32),
            Purpose::Repair => (changes, spacing, RUNS_PER_PROGRAM_MAX as u32 / 2),
            Purpose::Resync => (resyncs, routine_spacing(spacing, config.resync), ROUTINE_BURST),
            Purpose::Retest => {
                (retests, routine_spacing(config.spacing, config.retest.unwrap_or_default()), ROUTINE_BURST)
            }
        };
        if config.mode == Mode::Sync && config.place.is_one() && !cost.is_zero() {
            bucket.take(now, cost, burst).map_err(Some)?;
        }
        load.running += 1;
        Ok(())
    }

    /// The value of `PICORED_SHARE`, such as `2/6`: of the six jobs that use the handler's program, this node runs two.
    pub fn share(&mut self, config: &Config) -> Box<str> {
        let ProgramLoad { jobs, own_jobs, .. } = self.program(config).load;
        format!("{}/{}", own_jobs.max(1), jobs.max(1)).into()
    }

    /// The state of the handler's program. It is created on first use.
    fn program(&mut self, config: &Config) -> &mut ProgramPace {
        let path = config.run.first().map_or("", |path| path);
        let at = self.0.iter().position(|program| *program.path == *path).unwrap_or(self.0.len());
        if at == self.0.len() {
            self.0.push(ProgramPace { path: path.into(), ..ProgramPace::default() });
        }
        &mut self.0[at]
    }
}

/// The time between routine runs. `every` is the interval at which each job wants one. The result is short enough for
/// [`ROUTINE_BURST`] jobs to keep that interval.
fn routine_spacing(spacing: Duration, every: Duration) -> Duration {
    (spacing * ROUTINE_FACTOR).min(every / ROUTINE_BURST)
}
