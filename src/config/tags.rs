//! Reads `tags`, the operator's own tags for a node, and checks that their names do not clash with picored's.

use super::field::Field;
use super::nodes::ListedNode;
use super::report::Report;
use super::schema::node;
use super::schema::top::{self, Top};
use super::section::Section;
use super::setting::Map;
use crate::agent::AppConfig;
use crate::tags::Name;

/// The names and values of tags.
type OperatorTags = Vec<(Box<str>, Box<str>)>;

/// Reads the tags at the top level, and those in the node's `entry` in `nodes`. If both set a tag, the entry's value
/// wins.
pub fn read(
    report: &mut Report,
    root: &Section<'_, Top>,
    entry: Option<&ListedNode<'_>>,
    apps: &[AppConfig],
) -> OperatorTags {
    let mut all = of_field(report, root.field(&top::TAGS), apps);
    let own = entry.map(|entry| of_field(report, entry.section.field(&node::TAGS), apps)).unwrap_or_default();
    all.retain(|(name, _)| own.iter().all(|(other, _)| other != name));
    all.extend(own);
    all
}

/// Reads one `tags` object. A tag whose name collides with one of picored's is left out.
fn of_field(report: &mut Report, field: Field<'_, '_, Map>, apps: &[AppConfig]) -> OperatorTags {
    let mut tags = Vec::new();
    for (name, at, spot) in field.members(report) {
        let usage = usage(name, apps);
        match usage {
            NameUse::Reserved(what) => {
                report.problem(at, &spot.path, format!("{what} reserved by picored; choose another name"));
            }
            NameUse::Collides => {
                let text = "is a tag that picored uses itself, so it is left out; choose another name";
                report.note(at, &spot.path, text);
            }
            NameUse::Free if name.is_empty() || name.chars().any(char::is_control) => {
                report.problem(at, &spot.path, "is not a valid tag name");
            }
            NameUse::Free => {}
        }
        let Some(text) = spot.string(report) else { continue };
        if text.chars().any(char::is_control) {
            report.at(&spot, "must not contain control characters");
        } else if usage != NameUse::Collides {
            report.show_as(name, text);
            tags.push((name.into(), text.into()));
        }
    }
    tags
}

/// Whether picored uses a tag's name itself.
#[derive(Clone, Copy, PartialEq)]
enum NameUse {
    Free,
    /// picored has always used the name, so it is an error. The text is the start of the error message.
    Reserved(&'static str),
    /// A later version began to use the name. Old files must stay valid, so the tag is left out with a warning.
    Collides,
}

/// Finds out whether picored uses the tag name `name`. `Name` has a variant for each of picored's own tags.
fn usage(name: &str, apps: &[AppConfig]) -> NameUse {
    let app = |name: &str| apps.iter().find(|app| *app.check.name == *name);
    let collides = match Name::parse(name) {
        None => false,
        Some(Name::Cluster | Name::Version | Name::Publish) => return NameUse::Reserved("is a tag"),
        // These are prefixes, such as `a.` for the apps.
        Some(Name::App(_) | Name::PublishApp(_) | Name::Handler(_) | Name::Maint(_)) => {
            return NameUse::Reserved("begins like a tag");
        }
        // The tags of later versions. Their meanings do not matter here.
        Some(
            Name::Start
            | Name::Claim
            | Name::Until
            | Name::Run
            | Name::MaintEnd
            | Name::MaintWhy(_)
            | Name::Retest(_)
            | Name::RetestHash
            | Name::Certificate(_)
            | Name::FailingName(_)
            | Name::DnsDiffers(_)
            | Name::Unmanaged(_)
            | Name::LastFailure(_)
            | Name::Writer(_)
            | Name::Position(_)
            | Name::CopyFailure(_)
            | Name::Writable(_)
            | Name::Place(_)
            | Name::Finding(_)
            | Name::Latest(_)
            | Name::Strain(_)
            | Name::Unexpected(_)
            | Name::Release
            | Name::Content(_)
            | Name::Copy(_)
            | Name::HeldOut(_)
            | Name::PacketLoss
            | Name::Disk
            | Name::Door
            | Name::Long
            | Name::Setup
            | Name::Changed
            | Name::Newcomer
            | Name::Host
            | Name::Renewal
            | Name::Fingerprint,
        ) => true,
        // These two have an app in their name. They collide only if picored would set them for an app of this file. It
        // sets the observers' tag only for an app with the setting `outside`.
        Some(Name::Why(name)) => app(name).is_some(),
        Some(Name::Observer(name)) => app(name).is_some_and(|app| app.policy.outside.is_some()),
    };
    if collides { NameUse::Collides } else { NameUse::Free }
}

#[cfg(test)]
mod tests {
    use crate::config::Config;

    #[test]
    fn only_a_tag_that_collides_is_left_out_and_the_file_stays_valid() {
        let text = r#"{ "bind": "127.0.0.1",
            "apps": {
                "web": { "checks": [{ "tcp": "127.0.0.1:80" }], "outside": "60s" },
                "db": { "checks": [{ "tcp": "127.0.0.1:5432" }] } },
            "tags": { "t.claim": "1", "t.until": "1", "t.start": "1", "w.web": "1", "o.web": "1",
                "w.zone": "1", "o.db": "1", "t.team": "1" } }"#;
        let config = Config::parse(text, "fra1", Ok(()), &mut |_| Err(String::new())).unwrap();
        let kept: Vec<&str> = config.agent.tags.iter().map(|(name, _)| &**name).collect();
        assert_eq!(kept, ["w.zone", "o.db", "t.team"]);
        let left_out = config.notes.iter().filter(|note| note.text.contains("so it is left out"));
        let left_out: Vec<&str> = left_out.map(|note| &*note.path).collect();
        assert_eq!(left_out, ["tags.t.claim", "tags.t.until", "tags.t.start", "tags.w.web", "tags.o.web"]);
    }
}
