//! What the probes show about the *link*, the path from this node to one member: whether it loses packets, and whether UDP
//! is blocked.
//!
//! A *gap* is a run of direct pings without an ack. An outage leaves one long gap, and packet loss leaves many short ones.
//! The latest gap is *open* until an ack ends it. A *detour* is an answer that came only through another member or by TCP.
//!
//! The history is a row of bits, with the latest probe on the right. `0110010` has three lost pings in two gaps.

/// The length of a gap, in probes, from which it is an outage. Packet loss rarely causes such a gap: even at 30 % in
/// both directions, only one gap in a hundred is that long.
const OUTAGE_FROM: u8 = 8;
/// The number of lost pings that the history records for an outage, however long it was. The open gap also counts as at
/// most this many, because it may still become an outage.
const OUTAGE_PINGS: u8 = 3;
/// The number of detours in one gap after which UDP counts as blocked, on a link that has had gaps recently.
const BLOCKED_DESPITE_LOSS_FROM: u8 = 24;
/// The number of acks after which UDP counts as working again.
const RESTORED_FROM: u8 = 4;
/// The number of probes that count as recent.
const LATELY: u32 = 20;

/// How a probe ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProbeReply {
    /// The member has answered the UDP ping itself.
    Direct,
    /// The member has answered only through another member or by TCP. So it was running, and the network has dropped a
    /// packet.
    Detour,
    /// No answer came in any way.
    Nothing,
}

/// The recent results of the probes of one member.
#[derive(Clone, Copy, Debug, Default)]
pub struct Link {
    /// The history: a 1 for each probe without a direct ack, and a 0 for each with one. The lowest bit is the latest.
    /// The open gap is left out.
    lost: u64,
    /// The bits of `lost` whose probes were answered by a detour.
    detours: u64,
    /// The length of the open gap, which no ack has ended yet.
    gap: u8,
    /// The number of probes in the open gap that were answered by a detour.
    gap_detours: u8,
    /// The number of direct acks since a gap last reached [`OUTAGE_FROM`].
    acks_since_outage: u8,
    is_udp_blocked: bool,
}

/// The losses among a number of probes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Losses {
    /// The number of direct pings without an ack.
    pub pings: u32,
    /// How many of those probes were answered by a detour.
    pub detours: u32,
    /// The number of gaps that the lost pings form.
    pub gaps: u32,
}

impl Link {
    /// Records how a probe ended. Returns whether a ping was lost, other than in an outage.
    pub(super) fn handle_reply(&mut self, reply: ProbeReply) -> bool {
        if reply != ProbeReply::Direct {
            self.extend_gap(reply);
            return self.gap < OUTAGE_FROM;
        }

        self.acks_since_outage = self.acks_since_outage.saturating_add(1);
        if self.acks_since_outage >= RESTORED_FROM {
            self.is_udp_blocked = false;
        }
        self.close_gap();
        false
    }

    /// Forgets that UDP was blocked. The member has moved, or is back after it had failed or left, so its firewall may
    /// have changed.
    pub(super) fn handle_return(&mut self) {
        self.is_udp_blocked = false;
        self.gap_detours = 0;
    }

    pub(super) fn forget_losses(&mut self) {
        self.lost = 0;
        self.detours = 0;
    }

    /// Whether the member is reachable by TCP or through relays, while direct UDP pings go unanswered.
    pub fn is_udp_blocked(&self) -> bool {
        self.is_udp_blocked
    }

    /// Whether packet loss is the likely cause of one more unanswered ping. That takes three recent gaps, and no outage
    /// at present.
    pub fn is_lossy(&self) -> bool {
        self.losses(LATELY).gaps >= 3 && self.gap < OUTAGE_FROM
    }

    /// The losses among the latest `probes`, which must be fewer than 64.
    pub(super) fn losses(&self, probes: u32) -> Losses {
        let open = self.gap.min(OUTAGE_PINGS);
        // Add the open gap to the history, and keep the latest `probes` bits. A gap starts at each 1 whose older neighbour
        // is 0.
        let lost = append(self.lost, open, open) & ones(probes);
        let gap_starts = lost & !(lost >> 1);

        Losses {
            pings: lost.count_ones(),
            detours: (lost & append(self.detours, open, self.gap_detours)).count_ones(),
            gaps: gap_starts.count_ones(),
        }
    }

    /// Adds a probe without a direct ack to the open gap. Enough detours in one gap show that UDP is blocked.
    fn extend_gap(&mut self, reply: ProbeReply) {
        self.gap = self.gap.saturating_add(1);
        if self.gap >= OUTAGE_FROM {
            self.acks_since_outage = 0;
        }
        if reply == ProbeReply::Detour {
            self.gap_detours = self.gap_detours.saturating_add(1);
        }

        // Packet loss causes detours too. So a link with recent losses needs more of them before UDP counts as blocked.
        let needed = if self.lost & ones(LATELY) == 0 { OUTAGE_FROM } else { BLOCKED_DESPITE_LOSS_FROM };
        self.is_udp_blocked |= self.gap_detours >= needed;
    }

    /// Records the open gap, if any, and the ack that ends it.
    fn close_gap(&mut self) {
        let pings = if self.gap < OUTAGE_FROM { self.gap } else { OUTAGE_PINGS };
        // The shift appends the 0 that stands for the ack.
        self.lost = append(self.lost, pings, pings) << 1;
        self.detours = append(self.detours, pings, self.gap_detours) << 1;
        self.gap = 0;
        self.gap_detours = 0;
    }
}

/// Shifts `bits` left by `count` places, and sets the lowest `set` of the new bits. `append(0b1, 3, 2)` is `0b1011`.
fn append(bits: u64, count: u8, set: u8) -> u64 {
    (bits << count) | ones(set.min(count).into())
}

/// A number whose lowest `count` bits are set.
fn ones(count: u32) -> u64 {
    (1 << count) - 1
}
