//! The alarms that come from a member's tags and can have a new cause while they last: dry runs and certificates.

use core::time::Duration;

use crate::delivery::inputs::world::World;
use crate::limits::REASON_MAX;
use crate::membership::Member;
use crate::tags::{Name, to_text};
use crate::text::{rfc3339, shortened};

/// The causes of one alarm.
#[derive(Default)]
pub struct Causes {
    /// See `Outage::key`.
    pub key: String,
    texts: Vec<String>,
}

impl Causes {
    pub fn of_dry_runs(member: &Member) -> Self {
        let mut causes = Self::default();
        for (handler, words) in member.tags().each(Name::Retest) {
            causes.add(handler, format!("its dry run of {handler} fails: {}", to_text(words)));
        }
        causes.key += member.tags().get(Name::RetestHash).unwrap_or_default();
        causes
    }

    /// `until` is the value of the tag.
    pub fn of_certificate(until: &str) -> Self {
        let date = rfc3339(Duration::from_secs(until.parse::<u32>().unwrap_or_default().into()));
        Self { key: until.into(), texts: vec![format!("the certificate expires on {}", &date[..10])] }
    }

    pub fn add(&mut self, name: &str, text: String) {
        self.key += &format!("{name} ");
        self.texts.push(text);
    }

    /// The causes share the room, so that a long one hides no other.
    pub fn text(&self) -> String {
        let mut all = String::new();
        for (index, text) in self.texts.iter().enumerate() {
            all += if index > 0 { "; " } else { "" };
            let room = REASON_MAX.saturating_sub(all.len()) / (self.texts.len() - index);
            all += &shortened(text, room);
        }
        all
    }
}

/// The running servers whose certificate for `app` ends at `until`.
pub fn with_certificate<'a>(world: &World<'a>, app: &str, until: &str) -> Vec<&'a str> {
    let mut names = Vec::new();
    for member in world.members.iter().filter(|member| member.state.is_running()) {
        if member.tags().get(Name::Certificate(app)) == Some(until) {
            names.push(&*member.name);
        }
    }
    names
}
