//! Lists with one entry for each server.

use super::address;
use super::file::Spot;
use super::report::{Report, quoted};
use super::section::Section;
use crate::collections::sorted_map::SortedMap;
use crate::limits::MEMBERS_MAX;
use crate::membership::Target;

/// Reads a list of node names.
pub fn node_names(report: &mut Report, section: &Section<'_>, key: &str) -> Vec<Box<str>> {
    let mut names: Vec<Box<str>> = Vec::new();
    // Grouped by the lowercase first label, which similar names share.
    let mut known: SortedMap<String, Vec<&str>> = SortedMap::default();
    for spot in limited(report, section, key) {
        let Some(text) = spot.text(report, 300) else { continue };
        if let Err(why) = address::node_name(text) {
            report.at(&spot, why);
            continue;
        }
        let label = text.split('.').next().unwrap_or_default().to_ascii_lowercase();
        let similar = known.get(&label).map_or(&[][..], Vec::as_slice);
        if similar.contains(&text) {
            report.at(&spot, "appears twice; remove one");
            continue;
        }
        if let Some(other) = similar.iter().find(|other| Target::are_alike(other, text)) {
            let (other, text) = (quoted(other), quoted(text));
            let text = format!(
                "{text} and {other} count as two servers, because names must match letter for letter; if \
                 they are one, remove the wrong name, or picored waits for a server that never comes"
            );
            report.note(spot.value.at, &spot.path, text);
        }
        known.insert(label, [similar, &[text]].concat());
        names.push(text.into());
    }
    report.show_list(key, &names);
    names
}

/// Reads a list of at most [`MEMBERS_MAX`] entries.
pub fn limited<'v>(report: &mut Report, root: &Section<'v>, name: &str) -> Vec<Spot<'v>> {
    let mut spots = root.list(report, name);
    if let Some(spot) = spots.get(MEMBERS_MAX) {
        report.at(spot, format!("there are {} entries; at most {MEMBERS_MAX} are allowed", spots.len()));
    }
    spots.truncate(MEMBERS_MAX);
    spots
}
