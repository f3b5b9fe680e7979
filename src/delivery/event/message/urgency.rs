//! The order of the events in a message. The most urgent one comes first, and sets `PICORED_EVENT`.
//!
//! An alarm is *firing* while its outage lasts, and *planned* if a maintenance explains it. A *local* event is about
//! this node's own state, such as its quorum.

use crate::delivery::event::batch::Item;
use crate::delivery::inputs::event_kind::EventKind;

/// How urgent an event is. The fields are compared in this order, and `true` is more urgent.
#[derive(PartialEq, PartialOrd)]
pub(super) struct Urgency {
    /// The event is a firing alarm, and is not planned.
    needs_attention: bool,
    /// A node without a quorum may be wrong about the others, so it says that first.
    is_lost_quorum: bool,
    /// The event is neither local, nor a mere warning about a certificate, a dry run, a disk or the spares.
    affects_visitors: bool,
    /// An event about a server goes before one about a whole site, because older scripts choose their priority by
    /// `PICORED_EVENT` and do not know the site events. The message's text begins with the site all the same.
    is_about_server: bool,
    is_site_down: bool,
}

impl Urgency {
    pub fn of(item: &Item) -> Self {
        let kind = item.event.kind;
        // `topic` maps a recovery to its alarm, so the recoveries from these four count too.
        let is_warning = matches!(
            kind.topic(),
            EventKind::CertificateExpiring
                | EventKind::RetestFailing
                | EventKind::DiskFailing
                | EventKind::SparesLow
        );
        Self {
            needs_attention: item.is_firing() && !item.event.is_planned(),
            is_lost_quorum: item.is_firing() && kind == EventKind::NoQuorum,
            affects_visitors: !kind.is_local() && !is_warning,
            is_about_server: !kind.is_about_site(),
            is_site_down: kind == EventKind::SiteDown,
        }
    }
}
