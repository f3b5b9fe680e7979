//! The account at the provider, which all sites with the same token share: how many requests have been spent, and how
//! many are left.
//!
//! The runs on one server keep count in shared files. A run first asks to be *admitted*, which reserves the requests that
//! it expects to make. It is admitted if this server's part of the provider's rate limits has room for a run of its
//! priority. It then reports each request, and releases the reservation at its end.
//!
//! *Routine* runs only compare or test. While requests are scarce, each handler makes only one in a while.

mod budget;
mod occasion;
mod store;
mod usage;

use core::hash::{Hash, Hasher};
use core::time::Duration;
use std::hash::DefaultHasher;
use std::sync::Mutex;
use std::thread;
use std::time::{Instant, SystemTime};

use crate::tools::lookup::limits::{self, Cost};

use crate::dns::environment::Environment;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::http::Method;
use crate::dns::parallel::lock;
use crate::dns::profile::Profile;
use crate::dns::settings::Settings;
pub use budget::Priority;
use budget::{Budget, Wait};
pub use occasion::Occasion;
pub use store::SharedFile;
use usage::AccountUsage;

/// A run that has to wait for at most this long sleeps. At a longer wait it ends with an error, and the daemon repeats
/// it later.
const SLEEP_MAX: Duration = Duration::from_secs(2);
const READ: Cost = Cost { reads: 1, writes: 0 };
const WRITE: Cost = Cost { reads: 0, writes: 1 };

/// This run's access to the account's shared files.
pub struct Account {
    /// The facts about the provider.
    profile: &'static Profile,
    budget: Budget,
    /// What this server has spent, as an [`AccountUsage`].
    usage: SharedFile,
    /// The API's recent answers about which zones exist.
    pub zones: SharedFile,
    /// The names at Cloudflare whose last record was proxied when this server deleted it.
    pub proxied_names: SharedFile,
    /// Identifies this handler in the shared files, by a hash of its DNS names. Its dry runs have a different value
    /// than its real runs.
    task: String,
    /// The requests that this run has made.
    spent: Mutex<Cost>,
    /// The latest time until which this run may sleep to be admitted.
    sleeps_until: Instant,
}

impl Account {
    /// Finds the account's files. For a provider without known limits, no files are used.
    pub fn open(profile: &'static Profile, settings: &Settings, environment: &Environment) -> Self {
        let limits = limits::of_provider(profile.name);
        let folder = if limits.is_empty() { None } else { store::folder(environment.get("TMPDIR")) };
        // Several nodes may share a machine, so the node's name is part of the files' names.
        let key = hash(
            [profile.server_setting, profile.token_setting, "PICORED_SELF"].map(|name| environment.get(name)),
        );
        let store =
            |kind: &str| SharedFile::new(folder.as_deref(), &format!("{}-{key:016x}.{kind}", profile.name));

        Self {
            profile,
            budget: Budget { limits, share: occasion::share(environment) },
            usage: store("usage"),
            zones: store("zones"),
            proxied_names: store("proxied"),
            task: format!("{:016x}", hash((&settings.names, settings.is_dry_run))),
            spent: Mutex::default(),
            sleeps_until: Instant::now() + settings.timeout / 4,
        }
    }

    /// Reserves `cost` for this run, after a short sleep if necessary. The error says how long the run has to wait.
    pub fn admit(&self, priority: Priority, cost: Cost) -> Result<()> {
        loop {
            let Err(error) = self.with_usage(|usage, now| self.try_to_admit(usage, now, priority, cost))
            else {
                return Ok(());
            };
            let wait = error.retry_after.unwrap_or_default();
            if wait > SLEEP_MAX || Instant::now() + wait > self.sleeps_until {
                return Err(error);
            }
            thread::sleep(wait);
        }
    }

    /// Makes the reservation, unless the budget or a pause that the provider has asked for is in the way. The error
    /// names the longer wait.
    fn try_to_admit(
        &self,
        usage: &mut AccountUsage,
        now: Duration,
        priority: Priority,
        cost: Cost,
    ) -> Result<()> {
        let title = self.profile.title;
        let paused = usage.pause_left(now);

        let (wait, why) = match self.budget.wait(usage, now, priority, &self.task, cost) {
            Some(Wait { time, limit }) if time > paused => {
                (time, format!("this server has used its part of the rate limit of {title} ({limit})"))
            }
            _ if !paused.is_zero() => {
                (paused, format!("{title} has asked for a pause at {}", self.limit_text()))
            }
            _ => {
                usage.reserved.insert(self.task.clone(), (now, cost));
                return Ok(());
            }
        };
        let message = format!("nothing was sent: {why}; the whole wait is {} s", wait.as_secs_f64().ceil());
        Err(Error { retry_after: Some(wait), ..Error::new(ErrorClass::OutOfTime, message) })
    }

    /// Drops the run's reservation, once it makes no more requests.
    pub fn release(&self) {
        self.with_usage(|usage, _| usage.reserved.remove(&self.task));
    }

    /// Names all of the provider's limits, because a refusal does not say which one was reached.
    pub fn limit_text(&self) -> String {
        let limits: Vec<String> = self.budget.limits.iter().map(ToString::to_string).collect();
        if limits.is_empty() {
            "its rate limit".into()
        } else {
            format!("its rate limit ({})", limits.join(", "))
        }
    }

    /// Whether requests are scarce: this server has spent over half of what routine runs may use of some limit.
    pub fn is_tight(&self) -> bool {
        self.with_usage(|usage, now| self.budget.is_tight(usage, now))
    }

    /// Whether this handler has had the same *false alarm* before: the name servers showed wrong records, while the API
    /// had the right ones. `answer` is the hash of the wrong records.
    pub fn is_false_alarm(&self, answer: u64) -> bool {
        self.with_usage(|usage, _| usage.false_alarms.get(&self.task) == Some(&answer))
    }

    /// Remembers the hash of a false alarm for this handler. `None` forgets it.
    pub fn set_false_alarm(&self, answer: Option<u64>) {
        self.with_usage(|usage, _| match answer {
            Some(answer) => usage.false_alarms.insert(self.task.clone(), answer),
            None => usage.false_alarms.remove(&self.task),
        });
    }

    /// Counts a request that is about to be sent.
    pub fn handle_request(&self, method: Method) {
        let cost = if method == Method::Get { READ } else { WRITE };
        *lock(&self.spent) += cost;
        self.with_usage(|usage, now| usage.spend(now, cost));
    }

    /// If the provider asks for a wait, pauses all runs of the account on this server. A refused write pauses nothing
    /// if the provider limits the writes of each zone separately.
    pub fn handle_refusal(&self, method: Method, error: &Error) {
        let is_about_one_zone = method != Method::Get && self.profile.limits_writes_by_zone;
        if let Some(wait) = error.retry_after
            && !is_about_one_zone
        {
            self.with_usage(|usage, now| usage.pause(now, wait));
        }
    }

    /// Notes that a routine run has used the API, whether or not it succeeded.
    pub fn handle_routine_run(&self) {
        self.with_usage(|usage, now| usage.routine_runs.insert(self.task.clone(), (now, *lock(&self.spent))));
    }

    /// Calls `change` with the locked usage file and the current time, and saves the result.
    fn with_usage<R>(&self, change: impl FnOnce(&mut AccountUsage, Duration) -> R) -> R {
        self.usage.with(|usage: &mut AccountUsage| {
            let now = now();
            usage.forget_old(now, self.budget.limits);
            change(usage, now)
        })
    }
}

/// The time since 1970. A monotonic clock would not do, because a file in /tmp may outlive a reboot.
pub fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// A hash that is the same in every run of one build.
pub fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
