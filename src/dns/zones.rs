//! Finds the DNS zone of each name: the zone with the longest matching name that the API token can see.
//!
//! For `www.shop.example.com`, that is `shop.example.com` if the account has such a zone, and otherwise `example.com`.
//! Depending on the provider, it is picked from the list of all zones, or the API is asked about the name and then
//! about each name above it.
//!
//! The API's answers are kept in the *memory*, a file that this server's runs with the same token share. The caller
//! decides how old an answer from it may be. Points in time are given as the `Duration` since 1970.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use serde::{Deserialize, Serialize};

use crate::dns::account::{self, SharedFile};
use crate::dns::error::{ErrorClass, Result};
use crate::dns::parallel::{self, lock};
use crate::dns::profile::{Lookup, Profile};
use crate::dns::records::{Zone, ancestors};
use crate::dns::update::Provider;

/// How long a remembered answer is used while the provider's rate limit leaves few requests. It lets the many runs of a
/// deploy share one lookup.
pub const AGE_MAX: Duration = Duration::from_mins(1);
/// How long a remembered answer is used in a failover. It is short, so that a failover does not write to a zone that
/// has just moved.
pub const FAILOVER_AGE_MAX: Duration = Duration::from_secs(5);

/// Finds zones for one run. Several threads may use it at once.
pub struct ZoneFinder<'a> {
    profile: &'a Profile,
    provider: &'a dyn Provider,
    /// The file that holds the [`Memory`].
    store: &'a SharedFile,
    /// An answer from before this time is not used.
    since: Duration,
    /// Whether any answer came from the memory, and so may be out of date.
    has_used_memory: AtomicBool,
    /// The names that this finder has asked about, so that each is asked only once.
    questions: Mutex<BTreeMap<String, Arc<ZoneQuestion>>>,
}

/// The answer to whether a name is a zone. The first thread asks the API, and the others wait for its answer.
type ZoneQuestion = OnceLock<Result<Option<Zone>>>;

/// The content of the shared file: the API's answers about zones, each with its date.
#[derive(Default, Serialize, Deserialize)]
struct Memory {
    list: Option<(Duration, Vec<Zone>)>,
    by_name: BTreeMap<String, (Duration, Option<Zone>)>,
}

impl<'a> ZoneFinder<'a> {
    pub fn new(
        profile: &'a Profile,
        provider: &'a dyn Provider,
        store: &'a SharedFile,
        since: Duration,
    ) -> Self {
        Self {
            profile,
            provider,
            store,
            since,
            has_used_memory: AtomicBool::new(false),
            questions: Mutex::default(),
        }
    }

    pub fn has_used_memory(&self) -> bool {
        self.has_used_memory.load(Ordering::Relaxed)
    }

    /// The zone that `DNS_ZONE` names.
    pub fn given(&self, name: &str) -> Result<Zone> {
        match self.provider.zone_without_lookup(name) {
            Some(zone) => Ok(zone),
            None => self.ask(name)?.ok_or_else(|| self.profile.unknown_zone(name)),
        }
    }

    /// Finds the zone of each name. `listed` is the result of [`ZoneFinder::list`].
    pub fn find(&self, names: &[String], listed: &[Zone]) -> Vec<Result<Zone>> {
        // The 0 is the index of the name to begin with.
        parallel::each(names, self.profile.zones_at_once, 0, |name| self.find_one(name, listed))
    }

    /// Lists the account's zones, or none if the provider is only asked by name. The memory's file stays locked during
    /// the request, so that runs which start together in a failover wait for one answer and share it.
    pub fn list(&self) -> Result<Vec<Zone>> {
        if self.profile.lookup == Lookup::ByName {
            return Ok(Vec::new());
        }
        self.store.with(|memory: &mut Memory| {
            if let Some(zones) = self.if_recent(memory.list.as_ref()) {
                return Ok(zones);
            }
            let zones = self.provider.list_zones()?;
            memory.list = Some((account::now(), zones.clone()));
            Ok(zones)
        })
    }

    /// Finds the zone of one name: in `listed` if possible, and otherwise by asking about the name and the names above
    /// it.
    fn find_one(&self, name: &str, listed: &[Zone]) -> Result<Zone> {
        let asks_by_name = self.profile.lookup != Lookup::ByList;
        // We write international names as `xn--...`. A provider that supports both the list and questions by name has
        // them in Unicode in its list, where we would miss the right zone. So that provider is asked by name.
        let trusts_list = !(asks_by_name && is_international(name));
        if let Some(zone) = longest(listed, name)
            && trusts_list
        {
            return Ok(zone.clone());
        }

        let (mut refusals, mut is_answered) = (Vec::new(), false);
        for candidate in ancestors(name).filter(|candidate| asks_by_name && !candidate.contains('*')) {
            match self.ask(candidate) {
                Ok(Some(zone)) => return Ok(zone),
                Ok(None) => is_answered = true,
                // A token that is limited to some zones may get HTTP 400 or 403 for any other name, so try the next
                // one.
                Err(error) if error.is_refusal() && matches!(error.status, Some(400 | 403)) => {
                    refusals.push(error);
                    self.remember(candidate, None);
                }
                Err(error) => return Err(error),
            }
        }

        // No zone was found. A refusal is reported as the cause if it was about the token, or if no question was answered
        // at all, because the zone may then well exist. Any other refusal may just mean that a name such as `com` is not a
        // valid zone.
        let cause = refusals.into_iter().find(|error| error.kind == ErrorClass::Unauthorized || !is_answered);
        Err(match cause {
            Some(refusal) => refusal.with_advice(self.profile.zone_advice),
            None => self.profile.unknown_zone("for the name"),
        })
    }

    /// The zone with exactly this name, if there is one. The answer comes from the memory, or else from the API.
    fn ask(&self, name: &str) -> Result<Option<Zone>> {
        let question = lock(&self.questions).entry(name.into()).or_default().clone();
        let answer = question.get_or_init(|| {
            if let Some(zone) =
                self.store.with(|memory: &mut Memory| self.if_recent(memory.by_name.get(name)))
            {
                return Ok(zone);
            }
            let zone = self.provider.find_zone(name)?;
            self.remember(name, zone.clone());
            Ok(zone)
        });
        answer.clone()
    }

    /// Stores the answer for `name` in the memory, and drops the answers that are too old for any run.
    fn remember(&self, name: &str, zone: Option<Zone>) {
        self.store.with(|memory: &mut Memory| {
            memory.by_name.retain(|_, (at, _)| is_younger(*at, AGE_MAX));
            memory.by_name.insert(name.into(), (account::now(), zone));
        });
    }

    /// The value of a remembered answer, if it is recent enough for this finder. Notes that the memory was used.
    fn if_recent<T: Clone>(&self, answer: Option<&(Duration, T)>) -> Option<T> {
        let (_, value) = answer.filter(|(at, _)| (self.since..=account::now()).contains(at))?;
        self.has_used_memory.store(true, Ordering::Relaxed);
        Some(value.clone())
    }
}

/// Whether the time `at` is less than `age` ago, and not in the future.
fn is_younger(at: Duration, age: Duration) -> bool {
    account::now().checked_sub(at).is_some_and(|elapsed| elapsed < age)
}

/// Of the `zones` that contain `name`, the one with the longest name.
fn longest<'z>(zones: &'z [Zone], name: &str) -> Option<&'z Zone> {
    zones.iter().filter(|zone| zone.holds(name)).max_by_key(|zone| zone.name.len())
}

pub fn is_international(name: &str) -> bool {
    name.split('.').any(|label| label.starts_with("xn--"))
}
