//! Simulates checks of local apps, and probes of public addresses and witnesses.
//!
//! A web server answers as long as its machine and its link are up, even if picored is dead. As in
//! `driver`, a TCP attempt passes once the kernel accepts it, and only a request shows an error or a hang.

use std::net::SocketAddr;
use std::time::Duration;

use picored::agent::AttemptId;
use picored::check::attempt::{Outcome, Remarks, Target};
use picored::time::Instant;

use crate::engine::event_loop::What;
use crate::engine::net::INTERNET;
use crate::engine::node::{Health, Input, Underway};
use crate::engine::settings::{APP_PORT, witness_at};
use crate::engine::world::World;
use crate::{millis, secs};

/// After this many lost SYNs every probe has timed out.
const SYN_LOSSES_MAX: u32 = 3;

impl World {
    pub fn start_attempt(&mut self, index: usize, id: AttemptId, target: &Target) {
        let public = target.addr().filter(|addr| !addr.ip().is_loopback());
        let is_request = matches!(target, Target::Http(_));
        let attempt =
            Underway { is_child: target.is_child(), is_request, public, began: self.now, hangs_in: None };
        let fresh = self.nodes[index].attempts.insert(id, attempt).is_none();
        assert!(fresh, "{}", self.blame("an attempt's number was given twice"));
        if attempt.is_child && self.nodes[index].cannot_fork {
            let outcome = Outcome::NoResources("no more processes".into());
            return self.later(index, 1, 21, Input::Attempt { id, outcome });
        }
        if self.settings.reads_version && *target == crate::stories::copies::version_file() {
            let outcome = crate::stories::copies::read(self.nodes[index].site_version);
            return self.later(index, 1, 21, Input::Attempt { id, outcome });
        }
        if let Some(addr) = public {
            return self.send_syn(index, id, addr, 0);
        }
        self.ask_app(index, id, checked_app(target));
    }

    fn ask_app(&mut self, index: usize, id: AttemptId, app: usize) {
        let answer = self.nodes[index].answer(app);
        self.nodes[index].attempts.get_mut(&id).expect("it is under way").hangs_in =
            answer.is_none().then_some(app);
        if let Some(answer) = answer {
            let (wait, outcome) = self.under_load(index, answer);
            let wait = wait.as_millis() as u64;
            self.later(index, wait + 1, wait + 21, Input::Attempt { id, outcome });
        }
    }

    /// Makes the app healthy, and has it answer the checks that wait in its hang. Any other end of a hang loses them.
    pub fn resume_app(&mut self, index: usize, app: usize) {
        self.nodes[index].health[app] = Health::Up;
        let attempts = self.nodes[index].attempts.iter();
        let waiting = attempts.filter(|(_, attempt)| attempt.hangs_in == Some(app)).map(|(id, _)| *id);
        for id in Vec::from_iter(waiting) {
            let node = &mut self.nodes[index];
            node.note_answer(self.now, self.now.since(node.attempts[&id].began));
            self.ask_app(index, id, app);
        }
    }

    /// The delay and the outcome of a request to which an idle, sound server would give `answer`.
    fn under_load(&mut self, index: usize, answer: Outcome) -> (Duration, Outcome) {
        let node = &self.nodes[index];
        let failure = node.failing_share();
        if !answer.clone().accepted().passed() {
            (Duration::ZERO, answer)
        } else if failure > 0.0 && self.rng.chance(failure) {
            (Duration::ZERO, Outcome::ServerError("http 502".into()))
        } else {
            (node.queue.wait + node.slowness, answer)
        }
    }

    /// RFC 6298: an unanswered SYN is sent again after 1 s, 2 s and 4 s. The link may have healed by then.
    pub fn send_syn(&mut self, node: usize, id: AttemptId, to: SocketAddr, times: u32) {
        if let Some((delay, outcome)) = self.reach(node, to, self.nodes[node].attempts[&id].is_request) {
            let delay = delay.as_millis() as u64;
            return self.later(node, delay, delay + 20, Input::Attempt { id, outcome });
        }
        if times < SYN_LOSSES_MAX {
            let (at, life) = (self.now + secs(1) * 2u32.pow(times), self.nodes[node].life);
            self.push(at, What::Syn { node, life, id, to, times: times + 1 });
        }
    }

    /// Returns the delay and the result of a probe, or `None` if there is no answer.
    fn reach(&mut self, from: usize, addr: SocketAddr, is_request: bool) -> Option<(Duration, Outcome)> {
        if self.nodes[from].no_uplink || (addr.is_ipv6() && self.nodes[from].lacks_ipv6_route) {
            return Some((millis(1), Outcome::NotTried("network is unreachable".into())));
        }
        if self.is_strangers(addr.ip()) {
            let delay = self.round_trip(from, INTERNET)?;
            let refusal = Outcome::Fail("certificate: it is for another name".into());
            return Some((delay, if is_request { refusal } else { Outcome::Pass("connected".into()) }));
        }
        let there = match witness_at(addr) {
            Some(witness) if self.witness_off.contains(&witness) => return None,
            Some(_) => INTERNET,
            None => self.nodes.iter().position(|node| node.publishes(addr.ip()))?,
        };
        if from == there && self.nodes[from].lacks_hairpin() {
            return None;
        }
        let delay = self.round_trip(from, there)?;
        if there == INTERNET {
            return Some((delay, Outcome::Pass("connected".into())));
        }
        let node = &self.nodes[there];
        if !node.powered || node.suspended || node.no_uplink || self.net.firewalls.contains(&(from, there)) {
            return None;
        }
        if addr.is_ipv6() && node.refuses_ipv6 {
            return Some((delay, Outcome::Closed("connection refused".into())));
        }
        let app = usize::from(addr.port().checked_sub(APP_PORT)?);
        if app == 0 && from != there && node.door.refuses(self.now, addr.ip()) {
            return Some((delay, Outcome::Closed("connection refused".into())));
        }
        if !is_request && node.listens(addr) {
            return Some((delay, Outcome::Pass("connected".into())));
        }
        match (node.answer(app)?, &node.public_answer) {
            (Outcome::Pass(_), Some(public)) => Some((delay, public.clone())),
            (answer, _) => {
                let (wait, outcome) = self.under_load(there, answer);
                Some((delay + wait, outcome))
            }
        }
    }

    /// How long a handshake takes; `None`: a cut, or too much loss.
    fn round_trip(&mut self, from: usize, to: usize) -> Option<Duration> {
        if self.net.is_cut(from, to) || self.net.is_cut(to, from) {
            return None;
        }
        let mut delay = 2 * self.net.link.delay + self.rng.duration_below(self.net.link.jitter);
        let mut losses = 0;
        while self.net.link.loss > 0.0 && self.rng.chance(self.net.link.loss) {
            delay += secs(1) * 2u32.pow(losses);
            losses += 1;
            if losses > SYN_LOSSES_MAX {
                return None;
            }
        }
        Some(delay)
    }
}

/// The index of the app that a local check asks.
fn checked_app(target: &Target) -> usize {
    let app = match target {
        Target::Http(_) => target.addr().map(|addr| usize::from(addr.port() - APP_PORT)),
        Target::Exec(program) => program.argv.last().and_then(|index| index.parse().ok()),
        _ => None,
    };
    app.expect("no app has another check")
}

impl crate::engine::node::Node {
    /// Whether the kernel would find a listener at this port.
    pub fn listens(&self, addr: SocketAddr) -> bool {
        self.health.get(usize::from(addr.port() - APP_PORT)).is_some_and(|health| *health != Health::Down)
    }

    /// How many connections wait to be accepted. While an app hangs, the number only grows.
    pub fn waiting_connections(&self, now: Instant) -> u32 {
        let backlog = match self.health.contains(&Health::Hang) {
            _ if self.always_accepts => Duration::ZERO,
            true => now.since(Instant::ZERO),
            false => self.queue.wait + self.slowness,
        };
        (backlog.as_millis() / 100) as u32
    }

    /// Returns the answer of the app with this index, or `None` if it hangs.
    fn answer(&self, app: usize) -> Option<Outcome> {
        match self.health.get(app) {
            Some(Health::Up) if self.lacks_text && self.blocks_robots => {
                Some(Outcome::Wrong("http 403".into()))
            }
            Some(Health::Up) if self.lacks_text => Some(Outcome::Mismatch(
                "http 200, body does not contain \"</html>\"".into(),
                Remarks { certificate: self.certificate, ..Remarks::default() },
            )),
            Some(Health::Up) if self.certificate.is_some() => Some(Outcome::PassWith(
                "http 200".into(),
                Remarks { certificate: self.certificate, ..Remarks::default() },
            )),
            Some(Health::Up) => Some(Outcome::Pass("http 200".into())),
            Some(Health::Wrong) => Some(Outcome::ServerError("http 502".into())),
            Some(Health::Hang) => None,
            Some(Health::Down) | None => Some(Outcome::Closed("connection refused".into())),
        }
    }
}
