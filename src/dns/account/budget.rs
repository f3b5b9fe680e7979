//! Decides whether this server may send requests to the DNS provider now. It does no I/O.
//!
//! A provider has *limits*, such as 1,200 requests in a *window* of five minutes, and all servers of the cluster draw
//! on them. The servers do not tell each other what they have spent. Each keeps within its own *part* of every limit.
//! The part is larger for a more important run, so that *routine* work (the periodic comparisons and dry runs) cannot
//! use up what a failover needs. [`Priority`] lists how much of a limit all servers together may use for each kind of
//! run.
//!
//! A *task* is one handler's routine work. While requests are scarce, each task uses the API only once in a *round*.
//! `usage.rs` has what this server has spent so far, and the *reservations*: the requests that the runs under way
//! expect to make. Times are since 1970.

use core::time::Duration;

use super::usage::{AccountUsage, ENTRY_LENGTH};
use crate::tools::lookup::limits::{Cost, Limit};

/// The fraction of each limit that the resyncs and dry runs of all servers may use together.
const ROUTINE_PART: f64 = 0.2;
/// A round is the time in which each routine task uses the API once. It is made this much longer than the limit
/// requires. Without that slack, the server's part would always be nearly used up, and a task that needs many requests
/// would never find room.
const ROUND_SLACK: f64 = 1.3;
/// How long a run waits if only the reservations of other runs are in its way.
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// How important a run is, which decides how much of each limit it may use.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Priority {
    /// A periodic comparison of the records (a resync), or a periodic dry run (`retest`): a fifth of each limit.
    Routine,
    /// Up to 45 % of each limit. This is for a first run, `picored sync`, an operator's dry run, and a repair (a
    /// frequent resync while a server is out).
    Setup,
    /// A server is added to those that are already published: up to 75 % of each limit.
    Addition,
    /// An address is removed: the whole limit. If reaching the limit would lock the account, 95 % of it.
    Failover,
}

/// How the cluster's work at the provider is divided.
#[derive(Clone, Copy, Debug)]
pub struct Share {
    /// The number of servers.
    pub servers: u32,
    /// The fraction of the provider's jobs that this server runs.
    pub jobs: f64,
}

/// The provider's limits, and this server's share of them.
pub struct Budget {
    pub limits: &'static [Limit],
    pub share: Share,
}

/// Why a run cannot begin yet.
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    pub time: Duration,
    /// The limit that imposes the wait.
    pub limit: &'static Limit,
}

impl Budget {
    /// The longest wait that a limit imposes on a run that expects to spend `cost`. `None` if the run may begin. `task`
    /// is its key in [`AccountUsage::routine_runs`].
    pub fn wait(
        &self,
        usage: &AccountUsage,
        now: Duration,
        priority: Priority,
        task: &str,
        cost: Cost,
    ) -> Option<Wait> {
        let waits = self.limits.iter().filter_map(|limit| {
            let part = self.part(limit, priority)?;
            let mut time = wait_for_room(usage, now, limit, part, cost);
            if priority == Priority::Routine && self.is_tight_at(usage, now, limit) {
                time = time.max(wait_for_next_round(usage, now, limit, part, task));
            }
            Some(Wait { time, limit })
        });
        waits.filter(|wait| !wait.time.is_zero()).max_by_key(|wait| wait.time)
    }

    /// Whether requests are scarce: this server has spent over half of its routine part of some limit.
    pub fn is_tight(&self, usage: &AccountUsage, now: Duration) -> bool {
        self.limits.iter().any(|limit| self.is_tight_at(usage, now, limit))
    }

    fn is_tight_at(&self, usage: &AccountUsage, now: Duration, limit: &Limit) -> bool {
        self.part(limit, Priority::Routine)
            .is_some_and(|part| f64::from(usage.spent(now, limit)) > part / 2.0)
    }

    /// How many of the limit's requests this server may use at this priority. `None` if it may go on until the provider
    /// refuses.
    fn part(&self, limit: &Limit, priority: Priority) -> Option<f64> {
        // A limit that the provider counts for each server separately is not divided.
        let share = if limit.is_per_server { Share { servers: 1, jobs: 1.0 } } else { self.share };
        // The routine fifth is divided equally among the servers. What a priority may use beyond it is divided by their
        // shares of the jobs. With 1,200 requests, three servers and half of the jobs, an addition may use 1,200 * (0.2 / 3
        // + 0.55 * 0.5) = 410.
        let beyond_routine = match priority {
            Priority::Routine => 0.0,
            Priority::Setup => 0.25,
            Priority::Addition => 0.55,
            Priority::Failover if limit.locks_out => 0.75,
            Priority::Failover => return None,
        };
        Some(
            f64::from(limit.requests)
                * (ROUTINE_PART / f64::from(share.servers) + beyond_routine * share.jobs),
        )
    }
}

/// How long until `cost` fits into this server's `part` of the limit. A run that needs more than the whole `part` waits
/// until none of it is in use.
fn wait_for_room(usage: &AccountUsage, now: Duration, limit: &Limit, part: f64, cost: Cost) -> Duration {
    // `counted` is the number of requests in a cost that count towards this limit.
    let mut room = part - f64::from(limit.counted(cost));
    // Go back from the newest entry of the log. The first one that no longer fits has to leave the window before the run
    // can begin.
    for (at, spent) in usage.log.iter().rev().filter(|(_, spent)| limit.counted(*spent) > 0) {
        let counts_for = (*at + ENTRY_LENGTH + limit.window()).saturating_sub(now);
        if counts_for.is_zero() {
            break;
        }
        room -= f64::from(limit.counted(*spent));
        if room < 0.0 {
            return counts_for;
        }
    }

    // The spent requests leave enough room, but the reservations may not. Runs often need less than they have reserved,
    // so this only waits for a moment and then looks again.
    let reserved: u32 = usage.reserved.values().map(|(_, cost)| limit.counted(*cost)).sum();
    if reserved > 0 && f64::from(reserved) > room { LOOK_AGAIN } else { Duration::ZERO }
}

/// How long until the task may use the API again. The pause is long enough for every other task to use it once, so that
/// the same tasks do not always come first. For example, if all tasks together cost twice the `part`, the pause is two
/// windows, multiplied by [`ROUND_SLACK`].
fn wait_for_next_round(
    usage: &AccountUsage,
    now: Duration,
    limit: &Limit,
    part: f64,
    task: &str,
) -> Duration {
    let Some((last, _)) = usage.routine_runs.get(task) else { return Duration::ZERO };
    let all: u32 = usage.routine_runs.values().map(|(_, cost)| limit.counted(*cost)).sum();
    (*last + limit.window().mul_f64(ROUND_SLACK * f64::from(all) / part)).saturating_sub(now)
}

#[cfg(test)]
mod tests {
    use crate::tools::lookup::limits::of_provider;

    use super::*;
    use crate::dns::account::usage::{PAUSE_MAX, RESERVATION_LIFETIME};

    const READ: Cost = Cost { reads: 1, writes: 0 };
    /// Both look up the zone too.
    const RESYNC: Cost = Cost { reads: 2, writes: 0 };
    const DRY_RUN: Cost = Cost { reads: 2, writes: 1 };
    const DAY: u64 = 86_400;

    fn secs(secs: u64) -> Duration {
        Duration::from_secs(secs)
    }

    fn budget(provider: &str, servers: u32) -> Budget {
        Budget { limits: of_provider(provider), share: Share { servers, jobs: 1.0 / f64::from(servers) } }
    }

    /// The most that any window holds.
    fn peak(spent: &[(u64, Cost)], limit: &Limit) -> u32 {
        let from = |first: usize| {
            spent[first..].iter().take_while(move |(at, _)| *at < spent[first].0 + u64::from(limit.secs))
        };
        (0..spent.len())
            .map(|first| from(first).map(|(_, cost)| limit.counted(*cost)).sum())
            .max()
            .unwrap_or(0)
    }

    /// Plays one server's resyncs, every ten minutes, and its daily dry runs. Returns what it has spent, and how often a
    /// task had to wait.
    fn routine(
        budget: &Budget,
        usage: &mut AccountUsage,
        resyncs: u64,
        dry_runs: u64,
    ) -> (Vec<(u64, Cost)>, u32) {
        let mut due: Vec<u64> = (0..resyncs + dry_runs).map(|task| 65 * task).collect();
        let (mut spent, mut waits) = (Vec::new(), 0);

        loop {
            let (task, second) = due.iter().copied().enumerate().min_by_key(|(_, at)| *at).unwrap();
            if second > 6 * DAY {
                return (spent, waits);
            }
            let is_resync = (task as u64) < resyncs;
            let (cost, every) = if is_resync { (RESYNC, 600) } else { (DRY_RUN, DAY) };
            usage.forget_old(secs(second), budget.limits);

            if let Some(wait) = budget.wait(usage, secs(second), Priority::Routine, &task.to_string(), cost) {
                waits += 1;
                due[task] += if is_resync { every } else { wait.time.as_secs() + 1 };
                continue;
            }
            usage.routine_runs.insert(task.to_string(), (secs(second), cost));
            usage.spend(secs(second), cost);
            spent.push((second, cost));
            due[task] += every;
        }
    }

    #[test]
    fn a_few_sites_ask_the_api_every_time() {
        for provider in ["cloudflare", "digitalocean", "gandi", "hetzner"] {
            assert_eq!(routine(&budget(provider, 3), &mut AccountUsage::default(), 8, 8).1, 0, "{provider}");
        }
    }

    /// Goal: 64 sites keep below a quarter of each limit, and each is still compared and tested.
    #[test]
    fn routine_work_takes_a_quarter_at_most_and_starves_no_site() {
        for provider in ["cloudflare", "desec", "digitalocean", "gandi", "hetzner"] {
            let (budget, mut usage) = (budget(provider, 3), AccountUsage::default());
            let (spent, _) = routine(&budget, &mut usage, 21, 64);

            // Three single requests in one second are more than a quarter of deSEC's ten.
            for limit in budget.limits.iter().filter(|limit| limit.secs > 1) {
                let servers = if limit.is_per_server { 1 } else { 3 };
                assert!(4 * servers * peak(&spent, limit) <= limit.requests, "{provider}: {limit:?}");
            }
            let recent = usage.routine_runs.values().filter(|(at, _)| *at > secs(3 * DAY));
            assert_eq!(recent.count(), 21 + 64, "{provider}");
        }
    }

    #[test]
    fn each_priority_goes_on_where_the_lower_ones_wait() {
        let (budget, mut usage) = (budget("cloudflare", 1), AccountUsage::default());
        let mut spent = 0;

        for (priority, total) in [
            (Priority::Routine, 240),
            (Priority::Setup, 540),
            (Priority::Addition, 900),
            (Priority::Failover, 1_140),
        ] {
            while budget.wait(&usage, secs(10), priority, "", READ).is_none() {
                usage.spend(secs(10), READ);
                spent += 1;
            }
            assert!((total - 1..=total).contains(&spent), "{priority:?}: {spent}");
        }
        assert_eq!(
            budget.wait(&usage, secs(110), Priority::Routine, "", READ).unwrap().time,
            secs(200) + ENTRY_LENGTH
        );
    }

    #[test]
    fn a_run_larger_than_the_part_starts_once_nothing_is_in_use() {
        let (budget, mut usage) = (budget("digitalocean", 16), AccountUsage::default());
        let large = Cost { reads: 30, writes: 60 };
        assert!(budget.wait(&usage, secs(0), Priority::Setup, "", large).is_none());

        usage.spend(secs(0), large);
        assert!(budget.wait(&usage, secs(59), Priority::Setup, "", READ).is_some());
        assert!(budget.wait(&usage, secs(59), Priority::Failover, "", large).is_none());
    }

    #[test]
    fn runs_that_begin_together_leave_room_for_each_other() {
        let (budget, mut usage) = (budget("digitalocean", 3), AccountUsage::default());
        let cost = Cost { reads: 1, writes: 6 };
        while budget.wait(&usage, secs(0), Priority::Setup, "", cost).is_none() {
            usage.reserved.insert(usage.reserved.len().to_string(), (secs(0), cost));
        }
        assert_eq!(usage.reserved.len(), 5, "a third of 45 % is 37 requests");

        usage.forget_old(RESERVATION_LIFETIME, budget.limits);
        assert!(budget.wait(&usage, RESERVATION_LIFETIME, Priority::Setup, "", cost).is_none());
    }

    #[test]
    fn a_clock_that_is_set_back_blocks_nothing_for_long() {
        let (budget, mut usage) = (budget("desec", 1), AccountUsage::default());
        usage.spend(secs(DAY), Cost { reads: 2_000, writes: 0 });
        usage.pause(secs(DAY), secs(DAY));

        usage.forget_old(secs(0), budget.limits);
        assert!(budget.wait(&usage, secs(0), Priority::Routine, "", READ).is_none());
        assert_eq!(usage.pause_left(secs(0)), PAUSE_MAX);
    }
}
