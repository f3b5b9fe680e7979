//! Reads a list of node names, such as `members` or `prefer`, and warns of two names that probably mean the same
//! server.

use super::address;
use super::field::Field;
use super::report::{Report, quoted};
use super::setting::List;
use crate::collections::sorted_map::SortedMap;
use crate::membership::Target;

/// Returns the valid names in their order. Reports invalid and repeated ones.
pub fn node_names(report: &mut Report, field: Field<'_, '_, List>) -> Vec<Box<str>> {
    let mut names: Vec<Box<str>> = Vec::new();
    // Two names are *alike* if they differ only in case, or if one lacks the domain, as with `par1` and
    // `PAR1.example.com`. Such names have the same first label. So the names so far are grouped by that label in lower
    // case, and a new name is only compared with its own group.
    let mut known: SortedMap<String, Vec<&str>> = SortedMap::default();
    for (text, spot) in field.texts(report, "entries") {
        let Some(()) = report.ok(&spot, address::node_name(text)) else { continue };
        let label = text.split('.').next().unwrap_or_default().to_ascii_lowercase();
        let same_label = known.get(&label).map_or(&[][..], Vec::as_slice);
        if same_label.contains(&text) {
            report.at(&spot, "appears twice; remove one");
            continue;
        }
        if let Some(other) = same_label.iter().find(|other| Target::are_alike(other, text)) {
            let (other, text) = (quoted(other), quoted(text));
            let text = format!(
                "{text} and {other} count as two servers, because names must match letter for letter; if \
                 they are one, remove the wrong name, or picored waits for a server that never comes"
            );
            report.warn(&spot, text);
        }
        known.insert(label, [same_label, &[text]].concat());
        names.push(text.into());
    }
    report.show_list(field.key, &names);
    names
}
