//! The order of the events in a message. The most urgent one comes first, and sets `PICORED_EVENT`.
//!
//! An alarm is *firing* while its outage lasts, and *planned* if a maintenance explains it. A *local* event is about
//! this node's own state, such as its quorum.

use crate::delivery::event::batch::Item;
use crate::delivery::inputs::event_kind::EventKind;

/// How urgent an event is. The fields are compared in this order.
#[derive(PartialEq, PartialOrd)]
pub(super) struct Urgency {
    needs_attention: bool,
    /// A node without a quorum may be wrong about the others, so it says that first.
    is_lost_quorum: bool,
    affects_visitors: bool,
    /// Older scripts choose their priority by `PICORED_EVENT`, and know no site events. The text still begins with the site.
    is_about_server: bool,
    is_site_down: bool,
}

impl Urgency {
    pub fn of(item: &Item) -> Self {
        let kind = item.event.kind;
        let is_warning = matches!(
            kind.topic(),
            EventKind::CertificateExpiring | EventKind::RetestFailing | EventKind::DiskFailing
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
