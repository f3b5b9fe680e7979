//! Says whether a server can take visitors, and whether it can take writes. The hand-over rule asks this about its own
//! server and about the others. The *only writer* is the primary of a site with read-only standbys.

use crate::safety::AppPolicy;
use crate::safety::ranking::position::Stage;
use crate::safety::ranking::tags::KeptPlace;
use crate::safety::ranking::{Instance, Rank, Verdict};

/// Whether the application on `server` should get no visitors. `hold_up` and `grace` delay only DNS, not this.
pub fn is_out(server: &Instance) -> bool {
    if server.is_barred() {
        return true;
    }
    // No other server can take the writes, so the only writer gets them from its first passed check.
    if server.keeps_place(KeptPlace::Serves) || (server.is_only_writer && server.is_recovering()) {
        return false;
    }

    let verdict = server.verdict();
    // A server with a rank worse than `Unknown` is out, with two exceptions: it only waits for `hold_up`, or it announces
    // `up` because the site needs it.
    server.fails_to_start()
        || (verdict.rank() > Rank::Unknown && verdict != Verdict::Recovered && !server.is_good())
}

/// Whether `other` may get the visitors of `server`. Between two strained servers, that would only add load.
pub fn takes_over(other: &Instance, server: &Instance) -> bool {
    other.node != server.node && !is_out(other) && (other.strain().is_none() || server.strain().is_none())
}

/// Whether `server` is the only writer, and its role lets it take writes now.
pub fn is_primary(server: &Instance) -> bool {
    server.is_only_writer && server.stage == Stage::Ready
}

/// Whether writes should go to `server`. It must be the primary, and either serve or fail only some requests, which is
/// better than having no writer.
pub fn takes_writes(server: &Instance) -> bool {
    is_primary(server) && (!is_out(server) || server.verdict().fails_some_requests())
}

/// Whether the web server on `server` must keep writes from the application. That includes a primary after `maint on`,
/// which freezes its data for a last copy.
pub fn refuses_writes(server: &Instance, policy: &AppPolicy) -> bool {
    policy.has_read_only_standby() && (!is_primary(server) || (server.in_maintenance() && !server.has_turn))
}
