//! The account at the provider, which all sites with the same token share: what has been spent, and what may be.

mod budget;
mod occasion;
mod store;

use core::hash::{Hash, Hasher};
use core::time::Duration;
use std::hash::DefaultHasher;
use std::thread;
use std::time::{Instant, SystemTime};

use picored::tools::dns::limits::{self, Cost};

use crate::environment::Environment;
use crate::error::{Error, Kind, Result};
use crate::http::Method;
use crate::profile::Profile;
use crate::settings::Settings;
pub use budget::Priority;
use budget::{Budget, Comparison, Usage};
pub use occasion::Occasion;
pub use store::Store;

/// A run sleeps through a wait up to this long, and ends if it is longer.
const SLEEP_MAX: Duration = Duration::from_secs(2);
const LOOK_AGAIN: Duration = Duration::from_millis(200);
const READ: Cost = Cost { reads: 1, writes: 0 };
const WRITE: Cost = Cost { reads: 0, writes: 1 };

pub struct Account {
    profile: &'static Profile,
    budget: Budget,
    usage: Store,
    pub zones: Store,
    /// Tells this handler from the account's others.
    handler: String,
    sleeps_until: Instant,
}

impl Account {
    pub fn open(profile: &'static Profile, settings: &Settings, environment: &Environment) -> Self {
        let limits = limits::of_provider(profile.name);
        let folder = if limits.is_empty() { None } else { store::folder(environment.get("TMPDIR")) };
        // Several nodes may share a machine.
        let key = hash((&settings.url, &settings.token, environment.get("PICORED_SELF")));
        let store =
            |kind: &str| Store::new(folder.as_deref(), &format!("{}-{key:016x}.{kind}", profile.name));

        Self {
            profile,
            budget: Budget { limits, share: occasion::share(environment) },
            usage: store("usage"),
            zones: store("zones"),
            handler: format!("{:016x}", hash(&settings.names)),
            sleeps_until: Instant::now() + settings.timeout / 4,
        }
    }

    pub fn has_limits(&self) -> bool {
        !self.budget.limits.is_empty()
    }

    /// Lets a run begin. The error says how long it has to wait.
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

    fn try_to_admit(&self, usage: &mut Usage, now: Duration, priority: Priority, cost: Cost) -> Result<()> {
        let title = self.profile.title;
        let (paused, mut budget) = (usage.pause_left(now), self.budget.wait(usage, now, priority, cost));
        if budget.is_zero() && self.budget.may_be_full(usage, now, priority, cost) {
            budget = LOOK_AGAIN;
        }
        let (wait, why) = if paused > budget {
            (paused, format!("{title} has asked for a pause"))
        } else {
            (budget, format!("this server has used its part of the requests that {title} allows"))
        };

        if wait.is_zero() {
            usage.reserved.insert(self.handler.clone(), (now, cost));
            return Ok(());
        }
        let message = format!("nothing was sent: {why}; try again after {} s", wait.as_secs_f64().ceil());
        Err(Error { retry_after: Some(wait), ..Error::new(Kind::OutOfTime, message) })
    }

    /// An admitted run makes no more requests.
    pub fn release(&self) {
        self.with_usage(|usage, _| usage.reserved.remove(&self.handler));
    }

    pub fn has_had_its_turn(&self) -> bool {
        self.with_usage(|usage, now| self.budget.has_had_its_turn(usage, now, &self.handler))
    }

    pub fn has_other_proof(&self) -> bool {
        self.with_usage(|usage, now| self.budget.has_other_proof(usage, now, &self.handler))
    }

    /// Whether the name servers have given this answer before, while the API had the right records.
    pub fn is_false_alarm(&self, answer: u64) -> bool {
        self.with_usage(|usage, _| {
            usage.handlers.get(&self.handler).is_some_and(|last| last.false_alarm == Some(answer))
        })
    }

    pub fn handle_request(&self, method: Method) {
        self.with_usage(|usage, now| usage.spend(now, if method == Method::Get { READ } else { WRITE }));
    }

    pub fn handle_refusal(&self, method: Method, error: &Error) {
        let is_about_one_zone = method != Method::Get && self.profile.limits_writes_by_zone;
        if let Some(wait) = error.retry_after.filter(|_| !is_about_one_zone) {
            self.with_usage(|usage, now| usage.pause(now, wait));
        }
    }

    pub fn handle_proof(&self) {
        self.with_usage(|usage, now| {
            usage.proof = Some((now, self.handler.clone()));
            usage.refusals.remove(&self.handler);
        });
    }

    /// If the token is the cause, the next dry run of any handler tests it again.
    pub fn handle_refused_dry_run(&self, kind: Kind, message: String) {
        self.with_usage(|usage, now| {
            usage.proof.take_if(|_| kind == Kind::Unauthorized);
            usage.refusals.insert(self.handler.clone(), (now, message));
        });
    }

    /// The message of this handler's last dry run, if that was refused.
    pub fn last_refusal(&self) -> Option<String> {
        self.with_usage(|usage, _| Some(usage.refusals.get(&self.handler)?.1.clone()))
    }

    pub fn handle_comparison(&self, zones: u32, false_alarm: Option<u64>) {
        self.with_usage(|usage, at| {
            usage.handlers.insert(self.handler.clone(), Comparison { at, zones, false_alarm })
        });
    }

    fn with_usage<R>(&self, change: impl FnOnce(&mut Usage, Duration) -> R) -> R {
        self.usage.with(|usage: &mut Usage| {
            let now = now();
            usage.forget_old(now, self.budget.limits);
            change(usage, now)
        })
    }
}

/// Since 1970, because a file in /tmp may outlive a reboot.
pub fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// The same in every run of one build.
pub fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
