//! Lists with one entry for each server.

use super::address;
use super::field::Field;
use super::report::{Report, quoted};
use super::setting::List;
use crate::collections::sorted_map::SortedMap;
use crate::membership::Target;

/// Reads a list of node names.
pub fn node_names(report: &mut Report, field: Field<'_, '_, List>) -> Vec<Box<str>> {
    let mut names: Vec<Box<str>> = Vec::new();
    // Grouped by the lowercase first label, which similar names share.
    let mut known: SortedMap<String, Vec<&str>> = SortedMap::default();
    for (text, spot) in field.texts(report, "entries") {
        let Some(()) = report.ok(&spot, address::node_name(text)) else { continue };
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
            report.warn(&spot, text);
        }
        known.insert(label, [similar, &[text]].concat());
        names.push(text.into());
    }
    report.show_list(field.key, &names);
    names
}
