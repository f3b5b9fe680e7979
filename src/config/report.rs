//! Collects errors, warnings and effective values while the configuration is read.
//!
//! A *problem* is an error, and a *note* is a warning. A *refusal* is the error that the file exceeds a size limit, and
//! hides all others. An *effective value* is what a key amounts to once its default is applied; `check-config --show`
//! prints those. A *spot* is a value with its path and position. To *fold* is to list a mistake once that many nodes or
//! sites share.

use serde_json::{Map, Value};

use super::file::{self, Kind, Spot};
use super::key::Key;
use super::schema::top;
use super::{Config, Problem, units};
use crate::encoding::hash::gist;
use crate::text::passwords;

/// The most problems that are listed. Further ones are only counted, to keep the output readable.
const PROBLEMS_MAX: usize = 100;
/// A mistake is folded if at least this many others are like it.
const ALIKE_MAX: usize = 2;
/// Messages shorten quoted strings to this length.
const QUOTED_MAX: usize = 60;

/// The errors, warnings and effective values so far. Positions are byte offsets until [`Report::finish`] converts them.
#[derive(Default)]
pub struct Report {
    problems: Vec<ProblemAtOffset>,
    /// The reason why the file is too large. If there is one, no other problem is reported.
    refusal: Option<ProblemAtOffset>,
    notes: Vec<ProblemAtOffset>,
    /// The programs that the file names. Each `text` is a program's path.
    pub programs: Vec<ProblemAtOffset>,
    /// The effective values of the object that is being read. Only `check-config --show` collects them.
    pub shown: Option<Map<String, Value>>,
}

#[derive(PartialEq)]
pub struct ProblemAtOffset {
    at: usize,
    path: String,
    text: String,
}

impl Report {
    pub fn problem(&mut self, at: usize, path: &str, text: impl Into<String>) {
        self.problems.push(ProblemAtOffset { at, path: path.into(), text: text.into() });
    }

    pub fn problem_count(&self) -> usize {
        self.problems.len()
    }

    /// Reports that the file is too large. Only the first such problem is shown, because all others may follow from it.
    pub fn refuse(&mut self, at: usize, path: &str, text: String) {
        self.refusal.get_or_insert(ProblemAtOffset { at, path: path.into(), text });
    }

    /// Reports an error about this value.
    pub fn at(&mut self, spot: &Spot<'_>, text: impl Into<String>) {
        self.problem(spot.value.at, &spot.path, text);
    }

    /// Reports a warning at a byte offset.
    pub fn note(&mut self, at: usize, path: &str, text: impl Into<String>) {
        self.notes.push(ProblemAtOffset { at, path: path.into(), text: text.into() });
    }

    /// Reports a warning about this value.
    pub fn warn(&mut self, spot: &Spot<'_>, text: impl Into<String>) {
        self.note(spot.value.at, &spot.path, text);
    }

    /// Returns the parsed value, or reports the error.
    pub fn ok<T>(&mut self, spot: &Spot<'_>, result: Result<T, String>) -> Option<T> {
        result.map_err(|why| self.at(spot, why)).ok()
    }

    /// Notes a program that the file names, so that the driver can check it later and report a flaw at this place.
    pub fn program(&mut self, spot: &Spot<'_>, program: &str) {
        self.programs.push(ProblemAtOffset {
            at: spot.value.at,
            path: spot.path.clone(),
            text: program.into(),
        });
    }

    pub fn wrong_type(&mut self, spot: &Spot<'_>, wanted: &str) {
        self.must_be(spot, wanted, "");
    }

    /// Like [`Report::wrong_type`], for a value that is written without quotes.
    pub fn wrong_bare_type(&mut self, spot: &Spot<'_>, wanted: &str) {
        let is_bare = |text: &str| units::whole(text).is_some() || matches!(text, "true" | "false");
        let instead = if spot.value.text().is_some_and(is_bare) { "; leave out the quotes" } else { "" };
        self.must_be(spot, wanted, instead);
    }

    pub fn not_a_list(&mut self, spot: &Spot<'_>) {
        let instead = match &spot.value.kind {
            Kind::Text(text) if text.len() <= QUOTED_MAX => {
                let parts = text.split([',', ' ']).filter(|part| !part.is_empty());
                format!("; write [{}]", parts.map(quoted).collect::<Vec<_>>().join(", "))
            }
            Kind::Number(digits) => format!("; write [{}]", shortened(digits)),
            Kind::Object(_) => "; put it between [ and ]".into(),
            _ => String::new(),
        };
        self.must_be(spot, "a list", &instead);
    }

    fn must_be(&mut self, spot: &Spot<'_>, wanted: &str, instead: &str) {
        let found = match &spot.value.kind {
            Kind::Text(text) => quoted(text),
            Kind::Number(digits) => shortened(digits),
            Kind::Null => "null (leave the key out for its default)".into(),
            _ => spot.value.kind_name().into(),
        };
        self.at(spot, format!("must be {wanted}, not {found}{instead}"));
    }

    /// Reports an unknown name and suggests the most similar known one.
    pub fn unknown(&mut self, at: usize, path: &str, what: &str, wrong: &str, known: &[&str]) {
        // The search is expensive, so skip it once the limit of problems is reached.
        let meant = if self.is_full() { None } else { units::nearest(wrong, known.iter().copied()) };
        let hint = meant.map_or(String::new(), |name| format!("; did you mean \"{name}\"?"));
        self.problem(at, path, format!("{what}{hint}"));
    }

    /// Records the effective value of a key, replacing any earlier one. The getters of `Section` call this.
    /// Other code calls it for lists and for values that it computes or normalises.
    pub fn show(&mut self, key: &Key, value: impl Into<Value>) {
        self.show_as(key.name(), value);
    }

    /// Like [`Report::show`], for a comment or a name that the operator chose.
    pub fn show_as(&mut self, name: &str, value: impl Into<Value>) {
        if let Some(shown) = &mut self.shown {
            shown.insert(name.into(), value.into());
        }
    }

    pub fn show_list(&mut self, key: &Key, items: impl IntoIterator<Item: ToString>) {
        self.show(key, items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>());
    }

    /// Removes a key from the effective values.
    pub fn hide(&mut self, key: &Key) {
        if let Some(shown) = &mut self.shown {
            shown.remove(key.name());
        }
    }

    /// Runs `read` and records the values that it shows as an object under `key`.
    pub fn nested<T>(&mut self, key: &str, read: impl FnOnce(&mut Self) -> T) -> T {
        let (result, object) = self.capture(read);
        self.show_as(key, object);
        result
    }

    /// Runs `read` and returns the values that it shows, instead of recording them.
    pub fn capture<T>(&mut self, read: impl FnOnce(&mut Self) -> T) -> (T, Value) {
        let outer = self.shown.as_mut().map(core::mem::take);
        let result = read(self);
        (result, core::mem::replace(&mut self.shown, outer).into())
    }

    /// Adds the problems and notes of `other` that are new.
    pub fn merge(&mut self, other: Self) {
        self.refusal = self.refusal.take().or(other.refusal);
        for (ours, mut theirs) in [(&mut self.problems, other.problems), (&mut self.notes, other.notes)] {
            theirs.retain(|found| !ours.contains(found));
            ours.append(&mut theirs);
        }
    }

    /// Whether further problems would not be listed.
    pub fn is_full(&self) -> bool {
        self.refusal.is_some() || self.problems.len() >= PROBLEMS_MAX
    }

    pub fn is_good(&self) -> bool {
        self.problems.is_empty() && self.refusal.is_none()
    }

    /// Returns the problems in the order of their places, or else `config` with its notes and programs.
    pub fn finish(self, text: &str, config: Config) -> Result<Config, Vec<Problem>> {
        if !self.is_good() {
            return Err(listed(self.refusal.map_or(self.problems, |only| vec![only]), text));
        }
        Ok(Config { notes: listed(self.notes, text), programs: placed(self.programs, text), ..config })
    }
}

/// Converts the offsets to lines and columns.
fn placed(found: Vec<ProblemAtOffset>, text: &str) -> Vec<Problem> {
    let mut places = file::LineCounter::new(text);
    found.into_iter().map(|found| Problem::placed(places.of(found.at), &found.path, found.text)).collect()
}

/// Prepares problems for display: sorted, folded, limited in number, and without passwords.
fn listed(mut found: Vec<ProblemAtOffset>, text: &str) -> Vec<Problem> {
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

/// Reports a mistake only once if many nodes or sites share it, and says how many others there are.
pub fn fold(found: &mut Vec<Problem>) {
    for index in 0..PROBLEMS_MAX {
        let Some(likeness) = found.get(index).and_then(Likeness::of) else { continue };
        let path = found[index].path.clone();
        let part = path.split('.').next().unwrap_or_default();
        // Within one app or handler, similar problems are separate mistakes, and stay. Within `nodes`, all are folded.
        let is_alike = |other: &Problem| {
            Likeness::of(other) == Some(likeness)
                && (part == top::NODES.name() || !is_same_entry(&other.path, &path))
        };

        let mut rest = found.split_off(index + 1);
        let others = rest.iter().filter(|other| is_alike(other)).count();
        if others >= ALIKE_MAX {
            rest.retain(|other| !is_alike(other));
            found[index].text += &format!(" (and likewise in {others} more places in \"{part}\")");
        }
        found.append(&mut rest);
    }
}

/// What the problems that stem from one mistake have in common.
#[derive(Clone, Copy, PartialEq)]
enum Likeness {
    /// The position in the file. Only the copies that `sites` makes of an app or a handler share one.
    Position { line: usize, column: usize },
    /// The hashes of the top-level key, of the message, and of the last key in the path.
    Wording([u32; 3]),
}

impl Likeness {
    /// Returns `None` for a problem outside `apps`, `handlers` and `nodes`, which is never folded.
    fn of(problem: &Problem) -> Option<Self> {
        let (part, rest) = problem.path.split_once('.')?;
        let is_repeatable = part == top::APPS.name() || part == top::HANDLERS.name();
        if is_repeatable && problem.line > 0 {
            return Some(Self::Position { line: problem.line, column: problem.column });
        }
        if !is_repeatable && part != top::NODES.name() {
            return None;
        }

        let key = rest.rsplit_once('.').map_or("", |(_, key)| key);
        Some(Self::Wording([gist(part), gist(&problem.text), gist(key)]))
    }
}

/// Whether two paths lead into the same entry, such as `apps.web`.
fn is_same_entry(path: &str, other: &str) -> bool {
    path.split('.').take(2).eq(other.split('.').take(2))
}

/// Returns `path.key`, with the key shortened and escaped.
pub fn join(path: &str, key: &str) -> String {
    let key = shortened(key);
    if path.is_empty() { key } else { format!("{path}.{key}") }
}

/// A string of the file in quotes, short and without control characters.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", shortened(&passwords::hidden(text)))
}

fn shortened(text: &str) -> String {
    let escaped = |c: char| if c.is_control() { c.escape_default().to_string() } else { c.to_string() };
    let more = if text.chars().nth(QUOTED_MAX).is_some() { "…" } else { "" };
    text.chars().take(QUOTED_MAX).map(escaped).collect::<String>() + more
}
