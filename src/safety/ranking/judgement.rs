//! Gives one server its two verdicts, one for DNS and one for reports, and answers the questions that depend on them.
//!
//! A running server's verdict is the one that it announces itself. If its picored has failed or cannot run its checks,
//! this node's probe decides instead. The two verdicts differ after an overload: when a slow server passes its checks
//! again, reports give it the verdict `Well` at once. For DNS it keeps the verdict `Slow` until its failures are
//! forgotten.
//!
//! A server's `report` has what it says about itself: `finding` is its own verdict, and `latest` is what its most
//! recent checks show. It is *good* if it announces `up`, and other nodes have found it neither silent nor unreachable.

use super::instance::{Addressing, Fault, Instance, Probe};
use super::tags::Latest;
use super::verdict::{Rank, Verdict};
use crate::check::AppState;
use crate::membership::State;

impl Instance {
    /// The verdict for DNS. It is damped: a server that was under strain keeps that verdict for minutes.
    pub fn verdict(&self) -> Verdict {
        if self.member == State::Left {
            return Verdict::Left;
        }
        if self.in_maintenance() {
            return Verdict::Maintenance;
        }

        match self.fault {
            Some(Fault::Silent) => Verdict::Dead,
            Some(Fault::Unreachable) => Verdict::Unreachable,
            // `untried`: its node runs, but supplies no check results.
            None if self.member == State::Dead || self.untried.is_some() => self.by_its_probe(),
            None => self.by_its_checks(),
        }
    }

    /// The verdict by the server's latest checks, without damping. Reports get it through `ServerStatus`.
    pub fn reported_verdict(&self) -> Verdict {
        // Only the verdicts `Strained`, `Slow` and `Flaky` are damped, so only they give way to the latest checks.
        let verdict = match (self.verdict(), self.report.latest) {
            (verdict, _) if !verdict.fails_some_requests() => verdict,
            (_, Some(Latest::Well)) => Verdict::Well,
            (_, Some(Latest::Recovered)) => Verdict::Recovered,
            (_, Some(Latest::OldCopy)) => Verdict::OldCopy,
            (_, Some(Latest::Failing)) => Verdict::Failing,
            (verdict, _) => verdict,
        };
        // A server can count as well although its answer is unexpected, if no server has a better one. Reports still
        // show it.
        if self.report.unexpected.is_some() && verdict.rank() == Rank::Well {
            Verdict::Mismatch
        } else {
            verdict
        }
    }

    /// The verdict that the server announces itself. `forced` means that the operator has set the state.
    fn by_its_checks(&self) -> Verdict {
        match self.app {
            AppState::Up if self.forced => Verdict::Well,
            AppState::Down if self.forced => Verdict::ForcedDown,
            AppState::Up => self.report.finding.unwrap_or(Verdict::Well),
            AppState::Down => self.report.finding.unwrap_or(Verdict::Down),
            AppState::Unknown | AppState::Maint => Verdict::Pending,
        }
    }

    /// The verdict on a server that sends no check results. A probe counts only if the server is published, and has not
    /// said that it is down.
    fn by_its_probe(&self) -> Verdict {
        let failed = if self.member.is_running() { Verdict::Down } else { Verdict::Dead };
        if !self.is_published || !self.may_still_serve() {
            return failed;
        }

        match self.probe {
            // The port is open, but nothing shows that the app behind it works.
            Probe::Answered if self.is_only_open => Verdict::Down,
            Probe::Answered => Verdict::Unchecked,
            Probe::Pending => Verdict::Pending,
            // Its node failed less than `node_down_after` ago, and may be back before it is removed.
            Probe::Failed if self.has_just_vanished => Verdict::Pending,
            Probe::Failed => failed,
        }
    }

    /// Whether it is good, or answers this node's probes although its picored does not check it.
    pub fn serves(&self) -> bool {
        self.is_good() || self.verdict() == Verdict::Unchecked
    }

    /// Whether it is meant to be published although it fails some requests.
    pub fn is_overloaded(&self) -> bool {
        self.is_good() && self.verdict().fails_some_requests()
    }

    /// Whether the server is *sound*: it has the best rank, has passed its last check, and is not busy.
    pub fn is_sound(&self) -> bool {
        self.verdict().rank() == Rank::Well && !self.is_wavering()
    }

    /// Whether it counts as up, but is busy or has failed its last check.
    pub(super) fn is_wavering(&self) -> bool {
        self.is_good()
            && matches!(self.report.latest, Some(Latest::JustFailed | Latest::Failing | Latest::Busy))
    }

    /// Whether the server's node is suspected, or its last check has failed although it does not count as down yet.
    pub(in crate::safety) fn may_have_failed(&self) -> bool {
        self.member == State::Suspect || self.report.latest == Some(Latest::JustFailed)
    }

    /// Whether it has no verdict yet, as in the first seconds after a start, and its last check has failed.
    pub fn fails_to_start(&self) -> bool {
        self.awaits_check() && !self.in_maintenance() && self.report.latest == Some(Latest::JustFailed)
    }

    /// Whether it counts as down, but its checks pass again.
    pub(in crate::safety) fn is_recovering(&self) -> bool {
        match self.verdict() {
            Verdict::Recovered | Verdict::Flapping => true,
            Verdict::Mismatch | Verdict::Failing | Verdict::Down => {
                self.report.latest == Some(Latest::Passing)
            }
            _ => false,
        }
    }

    /// Whether the operator has taken it out, and nothing says that it has stopped serving.
    pub(super) fn may_serve_though_excluded(&self) -> bool {
        self.verdict().rank() == Rank::Excluded && self.report.latest != Some(Latest::Failing)
    }

    /// Whether it gives no reply, although its port is open as far as this node knows.
    pub(super) fn may_only_hang(&self) -> bool {
        // A server that announces `down` also says whether its port is closed. For any other, this node's probe must
        // show it.
        let is_open = match self.app {
            AppState::Down => self.report.latest != Some(Latest::Closed),
            _ => self.is_kept_by_probe(),
        };
        self.verdict() == Verdict::Down && is_open
    }

    /// Whether the server's `publish` has a host name.
    pub fn has_changing_address(&self) -> bool {
        self.addressing != Addressing::Fixed
    }

    /// Whether the server has announced that it has lost its address, or has yet to prove it. Someone else may have it.
    pub(super) fn has_lost_address(&self) -> bool {
        self.report.finding == Some(Verdict::Unreachable) || self.addressing == Addressing::Unproven
    }
}
