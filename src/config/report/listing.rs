//! Turns the collected errors or warnings into the list that the operator reads.
//!
//! One mistake in a template for 40 sites would cause 40 errors. Such errors are *folded* into the first, which then ends
//! with `(and likewise in 39 more places in "apps")`.

use super::{PROBLEMS_MAX, ProblemAtOffset};
use crate::config::schema::top;
use crate::config::{Problem, file};
use crate::encoding::hash::gist;
use crate::text::passwords;

/// A mistake is folded if at least this many others are like it.
const ALIKE_MIN: usize = 2;

/// Prepares problems for display: sorted, folded, limited in number, and without passwords. `text` is the file's
/// content.
pub fn listed(mut found: Vec<ProblemAtOffset>, text: &str) -> Vec<Problem> {
    found.sort_by_key(|found| found.at);
    let mut problems = placed(found, text);
    fold(&mut problems);
    let more = problems.len().saturating_sub(PROBLEMS_MAX);
    problems.truncate(PROBLEMS_MAX);
    for problem in &mut problems {
        problem.text = passwords::hidden(&problem.text);
    }
    if more > 0 {
        problems.push(Problem { count: more, ..Problem::unplaced("", format!("and {more} more")) });
    }
    problems
}

/// Converts the offsets to lines and columns.
pub fn placed(found: Vec<ProblemAtOffset>, text: &str) -> Vec<Problem> {
    let mut places = file::LineCounter::new(text);
    found.into_iter().map(|found| Problem::placed(places.of(found.at), &found.path, found.text)).collect()
}

/// Reports a mistake only once if many nodes or sites share it, and says how many others there are.
pub fn fold(found: &mut Vec<Problem>) {
    // Each problem that will be listed absorbs the later ones that are like it.
    for index in 0..PROBLEMS_MAX {
        let Some(likeness) = found.get(index).and_then(Likeness::of) else { continue };
        let path = found[index].path.clone();
        let top_key = path.split('.').next().unwrap_or_default();
        // Two similar problems within the same app or handler are separate mistakes, and are not folded. In `nodes`,
        // similar problems are folded even within one entry.
        let is_alike = |other: &Problem| {
            Likeness::of(other) == Some(likeness)
                && (top_key == top::NODES.name() || !is_same_entry(&other.path, &path))
        };

        let mut rest = found.split_off(index + 1);
        let others = rest.iter().filter(|other| is_alike(other)).count();
        if others >= ALIKE_MIN {
            rest.retain(|other| !is_alike(other));
            found[index].text += &format!(" (and likewise in {others} more places in \"{top_key}\")");
        }
        found.append(&mut rest);
    }
}

/// What the problems that stem from one mistake have in common.
#[derive(Clone, Copy, PartialEq)]
enum Likeness {
    /// The position in the file. A template is copied for each site, and all copies keep its position. So problems at
    /// the same position come from the same mistake in the template.
    Position { line: usize, column: usize },
    /// The hashes of the top-level key, of the message, and of the last key in the path. This is for problems in
    /// `nodes`, and for those without a position. The hash ignores words with digits, such as addresses.
    Wording([u32; 3]),
}

impl Likeness {
    /// Returns `None` for a problem outside `apps`, `handlers` and `nodes`, which is never folded.
    fn of(problem: &Problem) -> Option<Self> {
        let (top_key, rest) = problem.path.split_once('.')?;
        let may_be_from_template = top_key == top::APPS.name() || top_key == top::HANDLERS.name();
        if may_be_from_template && problem.line > 0 {
            return Some(Self::Position { line: problem.line, column: problem.column });
        }
        if !may_be_from_template && top_key != top::NODES.name() {
            return None;
        }

        let key = rest.rsplit_once('.').map_or("", |(_, key)| key);
        Some(Self::Wording([gist(top_key), gist(&problem.text), gist(key)]))
    }
}

/// Whether two paths lead into the same entry, such as `apps.web`.
fn is_same_entry(path: &str, other: &str) -> bool {
    path.split('.').take(2).eq(other.split('.').take(2))
}
