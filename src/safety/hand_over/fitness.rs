//! Says whether a server can take visitors, and whether it can take writes. The hand-over rule asks this about its own
//! server and about the others. The *only writer* is the primary of a site with read-only standbys.

use crate::safety::AppPolicy;
use crate::safety::ranking::position::Stage;
use crate::safety::ranking::tags::KeptPlace;
use crate::safety::ranking::{Instance, Rank, Verdict};

/// Whether the application on `server` should get no visitors. DNS waits for `hold_up` after a recovery, and ignores
/// failures for `grace` after a start. This question waits for neither.
pub fn is_out(server: &Instance) -> bool {
    // Its role as primary or standby forbids visitors, for example because it has no data yet.
    if server.is_barred() {
        return true;
    }
    // Two kinds of server get visitors although they do not count as up. One has left DNS for its turn, and still
    // serves until the turn's command begins. The other is the only writer, as soon as it passes a check again, because
    // no other server can take the writes.
    if server.keeps_place(KeptPlace::Serves) || (server.is_only_writer && server.is_recovering()) {
        return false;
    }

    let verdict = server.verdict();
    // A server is out if it has no verdict yet and its last check has failed. It is also out if its rank is worse than
    // `Unknown` (`>` means worse), with two exceptions: it only waits for `hold_up` (`Recovered`), or it announces `up`
    // because the site needs it (`is_good`).
    server.fails_to_start()
        || (verdict.rank() > Rank::Unknown && verdict != Verdict::Recovered && !server.is_good())
}

/// Whether `other` may get the visitors of `server`. It may not if both are under strain, because that would only add
/// to its load.
pub fn takes_over(other: &Instance, server: &Instance) -> bool {
    other.node != server.node && !is_out(other) && (other.strain().is_none() || server.strain().is_none())
}

/// Whether `server` is the only writer, and its role lets it take writes now.
pub fn is_primary(server: &Instance) -> bool {
    server.is_only_writer && server.stage == Stage::Ready
}

/// Whether writes should go to `server`. It must be the primary, and must not be out. A primary that is out only
/// because it is slow or flaky still gets them, because that is better than having no writer.
pub fn takes_writes(server: &Instance) -> bool {
    is_primary(server) && (!is_out(server) || server.verdict().fails_some_requests())
}

/// Whether the web server on `server` must keep writes from the application. That applies only to a site with read-only
/// standbys, and there to every server but the primary. It applies to the primary too after `maint on`, so that its
/// data stays unchanged for a last copy. Maintenance that is part of a turn does not count.
pub fn refuses_writes(server: &Instance, policy: &AppPolicy) -> bool {
    policy.has_read_only_standby() && (!is_primary(server) || (server.in_maintenance() && !server.has_turn))
}
