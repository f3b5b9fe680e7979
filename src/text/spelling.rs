//! Finds the name that an operator probably meant, for messages like `unknown key "inteval"; did you mean "interval"?`.

/// The one of `names` that is closest to `wrong`, if at most a third of the letters differ. One wrong letter is allowed
/// in any name of two letters or more.
pub fn nearest<'n>(wrong: &str, names: impl Iterator<Item = &'n str>) -> Option<&'n str> {
    // So long a text is not a mistyped name, and would be slow to compare.
    if wrong.len() > 64 {
        return None;
    }
    let (edits, name) = names.map(|name| (distance(wrong, name), name)).min_by_key(|(edits, _)| *edits)?;
    let allowed = (name.len().max(wrong.len()) / 3).max(1);
    if edits <= allowed && edits < name.len() { Some(name) } else { None }
}

/// Edit distance where swapping two neighbours is one step (optimal string alignment).
fn distance(a: &str, b: &str) -> usize {
    let (a, b): (Vec<char>, Vec<char>) = (a.chars().collect(), b.chars().collect());
    // The usual table of distances between the beginnings of `a` and `b`, with a row for each letter of `a`. Only the
    // last row and the one before it are kept.
    let mut before: Vec<usize> = Vec::new();
    let mut last: Vec<usize> = (0..=b.len()).collect();
    for i in 0..a.len() {
        let mut row = vec![i + 1];
        for j in 0..b.len() {
            let changed = usize::from(!a[i].eq_ignore_ascii_case(&b[j]));
            // The cheapest of replacing, deleting and inserting a letter.
            let mut best = (last[j] + changed).min(last[j + 1] + 1).min(row[j] + 1);
            // Two neighbouring letters are swapped.
            if i > 0 && j > 0 && a[i] == b[j - 1] && a[i - 1] == b[j] {
                best = best.min(before[j - 1] + 1);
            }
            row.push(best);
        }
        before = core::mem::replace(&mut last, row);
    }
    last[b.len()]
}
