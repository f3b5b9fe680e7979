//! The alarms that come from a member's tags and can have a new cause while they last: dry runs and certificates.

use core::time::Duration;

use super::publication::Publication;
use crate::delivery::inputs::world::World;
use crate::limits::REASON_MAX;
use crate::membership::Member;
use crate::tags::{Name, to_text};
use crate::text::{alike, rfc3339, shortened};

/// The causes of one alarm.
#[derive(Default)]
pub struct Causes {
    /// See `Outage::key`.
    pub key: String,
    texts: Vec<String>,
}

impl Causes {
    pub fn of_dry_runs(world: &World<'_>, member: &Member) -> Self {
        let (mut causes, mut groups) = (Self::default(), Vec::new());
        for (handler, words) in member.tags().each(Name::Retest) {
            let key = if has_many_apps(world) { &alike::pattern(&to_text(words), &[]) } else { handler };
            alike::add(&mut groups, key, handler, &to_text(words));
        }
        for alike::Group { key, names, text } in groups {
            causes.add(&key, format!("its dry run of {} fails: {text}", alike::few(&names)));
        }
        causes.key += member.tags().get(Name::RetestHash).filter(|_| !has_many_apps(world)).unwrap_or("");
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
        if let [_, _, _, .., last] = &self.texts[..] {
            return format!("{} faults, such as: {last}", self.texts.len());
        }
        let mut all = String::new();
        for (index, text) in self.texts.iter().enumerate() {
            all += if index > 0 { "; " } else { "" };
            let room = REASON_MAX.saturating_sub(all.len()) / (self.texts.len() - index);
            all += &shortened(text, room);
        }
        all
    }
}

/// The handlers of many apps fail and recover one by one, for minutes. One more of them is then no news.
pub fn has_many_apps(world: &World<'_>) -> bool {
    world.apps.len() > alike::LISTED_MAX
}

/// The key of an alarm about the handlers `names`. With many apps, `*` stands for any that publish addresses.
pub fn key_of_handlers(Publication { world, jobs }: Publication<'_>, names: &str) -> String {
    let publishes = |name: &str| jobs.iter().any(|(config, _)| *config.name == *name);
    let others = names.split(' ').filter(|name| !publishes(name)).collect::<Vec<_>>().join(" ");
    if has_many_apps(world) && others != names { others + "*" } else { names.into() }
}

/// The running servers whose certificate for `app` ends at `until`.
pub fn with_certificate<'a>(world: &World<'a>, app: &str, until: &str) -> Vec<&'a str> {
    let running = world.members.iter().filter(|member| member.state.is_running());
    running.filter(|it| it.tags().get(Name::Certificate(app)) == Some(until)).map(|it| &*it.name).collect()
}
