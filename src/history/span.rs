//! What a server has seen of one app on one server for some time, and what that has cost the visitors.

use crate::encoding::names::names;

/// A longer TTL counts as this. Resolvers cap it too (RFC 8767, 4).
const TTL_MAX: u32 = 7 * 86_400;

/// Times are seconds since 1970. `to` is not included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    pub from: u32,
    pub to: u32,
    pub account: Account,
}

/// Of two accounts of the same second, the greater one counts. That is the whole merge rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Account {
    pub standing: Standing,
    pub state: State,
    /// How many servers share the visitors, if this one is published. Otherwise 0.
    pub published: u16,
    /// The TTL of its address while it is published.
    pub ttl: u32,
}

names! {
    /// How far the server that gives an account can be believed. The file has the variants' positions.
    #[derive(PartialOrd, Ord)]
    pub enum Standing {
        /// It may be the one that is cut off.
        Alone = "alone",
        /// It speaks of itself, and may act without a majority.
        Witnessed = "witnessed",
        Majority = "majority",
    }
}

names! {
    /// A later variant overrules an earlier one. The file has their positions.
    #[derive(PartialOrd, Ord)]
    pub enum State {
        Up = "up",
        Left = "left",
        Maintenance = "maintenance",
        /// It has failed during maintenance, as in a reboot.
        Off = "off",
        /// Only a site has this state: one of its published servers is down.
        PartlyDown = "partly down",
        Down = "down",
        /// The checks pass again, but `hold_up` still tells the other servers that it is down.
        Recovered = "recovered",
        Unreachable = "unreachable",
        Failed = "failed",
    }
}

impl State {
    /// Whether its visitors get errors.
    pub fn fails(self) -> bool {
        self >= Self::Off && self != Self::Recovered
    }

    pub fn is_planned(self) -> bool {
        matches!(self, Self::Left | Self::Maintenance | Self::Off)
    }
}

impl Account {
    /// Leaves out the share of a server that works. Otherwise one failure would split the spans of all others.
    pub fn essential(self) -> Self {
        if self.state.fails() || self.state.is_planned() { self } else { Self { published: 0, ..self } }
    }

    /// A greater account never weighs less, and any account weighs much more than none.
    pub(super) fn weight(self) -> u32 {
        64 + 16 * self.standing as u32 + self.state as u32
    }
}

impl Span {
    pub fn secs(self) -> u32 {
        self.to - self.from
    }

    /// The part between these times, unless it is empty.
    pub fn within(self, from: u32, to: u32) -> Option<Self> {
        Some(Self { from: self.from.max(from), to: self.to.min(to), ..self })
            .filter(|part| part.from < part.to)
    }

    /// The visitors' loss, as the milliseconds for which the whole site would have been down. `last` is the server's
    /// last published span up to this one. The cached answers have all ages, so they expire evenly over the TTL.
    pub(super) fn lost_ms(self, last: Option<Self>) -> u32 {
        let Some(last) = last.filter(|_| self.account.state.fails()) else { return 0 };
        let ttl = u64::from(last.account.ttl.min(TTL_MAX));
        let left = |at: u32| (u64::from(last.to) + ttl).saturating_sub(at.into());
        let ms = match self.account.published {
            0 => 500 * (left(self.from).pow(2) - left(self.to).pow(2)) / ttl.max(1),
            _ => 1000 * u64::from(self.secs()),
        };
        u32::try_from(ms / u64::from(last.account.published)).unwrap_or(u32::MAX)
    }

    pub(super) fn numbers(self) -> [u32; 6] {
        let Account { standing, state, published, ttl } = self.account;
        [self.from, self.to, standing as u32, state as u32, published.into(), ttl]
    }

    pub(super) fn of_numbers([from, to, standing, state, published, ttl]: [u32; 6]) -> Option<Self> {
        let (standing, state) = (*Standing::ALL.get(standing as usize)?, *State::ALL.get(state as usize)?);
        let account = Account { standing, state, published: published.try_into().ok()?, ttl };
        (from <= to).then_some(Self { from, to, account })
    }
}
