//! Builds the reply to `members`. The types in `control` explain the fields.

use super::view::View;
use crate::agent::operator::maint_text::maint_elsewhere;
use crate::membership::Member;
use crate::tags::Name;
use crate::{control, view};

impl View<'_> {
    pub fn members(&self) -> control::Members {
        let members = self.membership.members().map(|member| self.member(member)).collect();
        control::Members { members }
    }

    fn member(&self, member: &Member) -> control::Member {
        let apps = member.tags().each(Name::App).filter_map(|(name, value)| {
            let (state, forced) = view::parse_state(value)?;
            Some(control::MemberApp { name: name.into(), state: state.into(), forced })
        });
        control::Member {
            name: member.name.to_string(),
            address: member.addr.to_string(),
            state: member.state.into(),
            since: self.wall.unix_secs(member.since),
            since_secs: self.now.since(member.since).as_secs(),
            incarnation: member.incarnation,
            apps: apps.collect(),
            version: member.tags().get(Name::Version).map(str::to_owned),
            udp_blocked: member.link.is_udp_blocked() && member.state.is_running(),
            has_acked: member.has_acked && member.state.is_running(),
            // The maintenances that other nodes have set for this member.
            maint: maint_elsewhere(&self.membership, &member.name),
            is_self: member.name == self.identity.node,
            tags: member.tags().all().map(|(name, value)| (name.into(), value.into())).collect(),
        }
    }
}
