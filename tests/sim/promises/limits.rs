//! The times of the promises, and the obstacles that the manual admits.
//!
//! An *obstacle* is a fact of the world that keeps picored from a promise. It has an end, after which the promise's time begins
//! anew. `../yardstick.txt` has the share of each, and none may grow.

use std::time::Duration;

use crate::{hours, mins, secs};

/// A bad address leaves DNS this long after its fault, or after the last obstacle.
pub const REPAIR: Duration = secs(90);
/// A server that has served well for this long is not removed, unless a better one replaces it.
pub const SERVED_WELL: Duration = mins(2);
/// A server that serves again has passed a check after this time, and the others have heard of it.
pub const RECOVERY_SEEN: Duration = secs(15);
/// A server ranks below the others for this long after a fault: its longest hold, and a margin.
pub const FAULT_REMEMBERED: Duration = mins(15);
/// The same after an overload, through which a slow server may be kept for four hours.
pub const OVERLOAD_REMEMBERED: Duration = hours(5);
/// All nodes have noticed a change after this time.
pub const NOTICED: Duration = mins(3);

/// From this share of lost packets on, healthy nodes suspect each other.
pub const LOSS_HEAVY: f64 = 0.1;
/// Heavy loss is an obstacle for this long after a fault.
pub const HEAVY_LOSS_DELAY: Duration = secs(90);
/// A suspicion lasts this long if too few nodes confirm it. Beyond ten nodes, it grows with their logarithm.
pub const SUSPICION_MAX: Duration = secs(72);
/// A node whose pings get no answers at all sends them this far apart.
pub const PING_INTERVAL_MAX: Duration = secs(24);
/// A missing server may lose its vote after this time.
pub const VOTE_LOST: Duration = secs(60);
/// A server that returns has its vote again after a stable minute, and gossip needs some time before that.
pub const VOTE_REGAINED: Duration = secs(75);
/// Failed checks do not count for this long after a start.
pub const GRACE: Duration = secs(30);
/// A primary that has booted waits this long for a standby, which may have been promoted.
pub const STANDBY_AWAITED: Duration = secs(100);
/// It is published this soon afterwards.
const ONE_RUN: Duration = secs(10);
/// After this long, the two sides of a split that both act slow down, to one run in this time.
pub const LONG_SPLIT: Duration = mins(15);
/// A minority of up to five servers makes a step within this time after it was left alone, or after its last step.
pub const MINORITY_WAIT: Duration = secs(150);
/// `max_remove` adds up the removals of this time.
pub const REMOVAL_WINDOW: Duration = mins(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    // A dead address stays.
    NoQuorum,
    QuietMinute,
    TooFewUp,
    Maintenance,
    NoData,
    MaxRemove,
    VisitorsRoute,
    OpenPort,
    BootedPrimary,
    Grace,
    Stranger,
    HandlerFailed,
    HandlerDisabled,
    HandlerHangs,
    FewToConfirm,
    HeavyLoss,
    LostState,
    LongSplit,
    // A worse server stays.
    Unheard,
    OldCopy,
    NewAddress,
    SlowAfterHang,
    Unproven,
    NoPlace,
    // A wrong address is written.
    OutdatedName,
    NobodyToTest,
    // DNS does not come to rest.
    Overload,
    // Writes are refused.
    PrimaryOut,
    PrimaryLacksText,
    PrimaryUnreachable,
    PrimaryRestarted,
    // The last alert is wrong.
    SenderLostState,
}

/// Each obstacle, the page in `etc/docs/` that admits it, and words from there.
const MANUAL: [(Obstacle, &str, &str); 35] = {
    use Obstacle::*;
    const PAGE: &str = "exceptions.md";
    [
        (NoQuorum, PAGE, "The healthy servers have no quorum, and"),
        (QuietMinute, PAGE, "They first wait"),
        (TooFewUp, PAGE, "Fewer than `min_up` servers are up"),
        (Maintenance, PAGE, "You have taken the other servers out"),
        (NoData, PAGE, "a [standby](standby.md) that has no data"),
        (NoData, PAGE, "a primary with older data"),
        (MaxRemove, PAGE, "The limit in `max_remove`"),
        (VisitorsRoute, PAGE, "its web port is blocked"),
        (VisitorsRoute, PAGE, "but visitors do not"),
        (OpenPort, PAGE, "A `tcp` test passes"),
        (BootedPrimary, PAGE, "A primary has just booted"),
        (Grace, PAGE, "picored has just started"),
        (Stranger, PAGE, "The runner is new or reinstalled"),
        (HandlerFailed, PAGE, "The DNS handler has failed"),
        (HandlerDisabled, PAGE, "The DNS handler is disabled"),
        (HandlerHangs, PAGE, "The handler hangs"),
        (FewToConfirm, PAGE, "too few remain to confirm"),
        (HeavyLoss, PAGE, "Over 10 % of the packets"),
        (LostState, PAGE, "The runner lost its state file"),
        (LongSplit, PAGE, "In a network split of over 15 minutes"),
        (Unheard, PAGE, "The better server's picored"),
        (OldCopy, PAGE, "or they have missed a release"),
        (NewAddress, PAGE, "The better server is new"),
        (SlowAfterHang, PAGE, "The better server has hung"),
        (Unproven, PAGE, "fails only some requests"),
        (NoPlace, PAGE, "`publish_max` leaves no place"),
        (OutdatedName, "addresses.md", "after the name has changed"),
        (NobodyToTest, "addresses.md", "nobody can test a new address from outside"),
        (Overload, PAGE, "DNS may keep changing in an overload"),
        (PrimaryOut, "standby.md", "until fra1 is healthy again"),
        (PrimaryOut, "standby.md", "while fra1 is in maintenance, or has missed a release"),
        (PrimaryLacksText, "standby.md", "is missing from fra1's page"),
        (PrimaryUnreachable, "standby.md", "while it cannot reach fra1"),
        (PrimaryRestarted, "standby.md", "if picored on fra1 restarts"),
        (SenderLostState, "alerts.md", "A recovery message can be lost"),
    ]
};

impl Obstacle {
    /// How long picored may take after the obstacle's end, if the promise allows `limit` after a fault.
    pub fn then(self, limit: Duration) -> Duration {
        if self == Self::BootedPrimary { ONE_RUN } else { limit }
    }

    pub fn is_in_manual(self) -> bool {
        MANUAL.iter().any(|(obstacle, ..)| *obstacle == self)
    }
}

#[test]
fn the_manual_has_each_obstacle_and_no_other() {
    let read =
        |page| std::fs::read_to_string(format!("{}/etc/docs/{page}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    for (obstacle, page, words) in MANUAL {
        assert!(read(page).contains(words), "{page} lacks {obstacle:?}: {words}");
    }

    let page = read("exceptions.md");
    let (delays, _) = page.split_once("## While all servers fail").unwrap();
    let rows = delays.lines().filter(|line| line.starts_with("| "));
    for row in rows.filter(|row| !row.ends_with("| Until |") && !row.starts_with("| ---")) {
        assert!(MANUAL.iter().any(|(.., words)| row.contains(words)), "no judge knows this row: {row}");
    }
}
