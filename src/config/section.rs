//! Reads one JSON object according to its table in `schema`.

use core::time::Duration;
use std::collections::BTreeSet;

use super::file::{Kind, Spot};
use super::key::{Key, Type};
use super::report::{Report, join, quoted};
use super::units;

impl<'v> Spot<'v> {
    /// Returns the elements, or reports that the value is not a list.
    pub fn list(&self, report: &mut Report) -> Option<Vec<Spot<'v>>> {
        let Kind::List(items) = &self.value.kind else {
            report.not_a_list(self);
            return None;
        };
        let spot = |(i, value)| Spot { path: format!("{}[{i}]", self.path), value };
        Some(items.iter().enumerate().map(spot).collect())
    }

    /// The members of an object whose keys are names that the operator chose.
    pub fn members(&self, report: &mut Report) -> Option<Vec<(&'v str, usize, Spot<'v>)>> {
        let Kind::Object(entries) = &self.value.kind else {
            report.wrong_type(self, "an object");
            return None;
        };
        let mut seen = BTreeSet::new();
        let mut members = Vec::new();
        for entry in entries {
            let path = join(&self.path, &entry.key);
            if !seen.insert(entry.key.as_ref()) {
                report.problem(entry.at, &path, "appears twice; remove one");
                continue;
            }
            members.push((entry.key.as_ref(), entry.at, Spot { path, value: &entry.value }));
        }
        Some(members)
    }

    /// Returns any string, or reports that the value is none.
    pub fn string(&self, report: &mut Report) -> Option<&'v str> {
        if self.value.text().is_none() {
            report.wrong_type(self, "a string in double quotes");
        }
        self.value.text()
    }

    /// Returns a string that can be passed to a program, or reports a problem.
    pub fn argument(&self, report: &mut Report) -> Option<&'v str> {
        let text = self.string(report)?;
        let is_valid = !text.contains('\0');
        report.ok(self, if is_valid { Ok(text) } else { Err("must not contain a NUL character".into()) })
    }

    /// Returns a string of 1 to `max` bytes without control characters, or reports a problem.
    pub fn text(&self, report: &mut Report, max: usize) -> Option<&'v str> {
        let text = self.string(report)?;
        let wrong = if text.is_empty() {
            "must not be empty".into()
        } else if text.len() > max {
            format!("is {} bytes long; at most {max} are allowed", text.len())
        } else if text.chars().any(char::is_control) {
            "must not contain control characters".into()
        } else {
            return Some(text);
        };
        report.at(self, wrong);
        None
    }
}

/// An object whose keys are known. Its getters report an invalid value, and go on as if the key were not set.
pub struct Section<'v> {
    pub path: String,
    pub at: usize,
    /// The file's profile or the handler's mode. Defaults can depend on it.
    pub variant: &'static str,
    values: Vec<(&'static str, Spot<'v>)>,
    keys: &'static [Key],
}

impl<'v> Section<'v> {
    /// Reports unknown and duplicate keys. A value of another type is reported and treated as empty.
    pub fn open(report: &mut Report, spot: &Spot<'v>, keys: &'static [Key]) -> Self {
        let mut section = Self::empty(&spot.path, spot.value.at, keys);
        for (name, at, value) in spot.members(report).unwrap_or_default() {
            let Some(key) = keys.iter().find(|key| key.name == name) else {
                let known: Vec<&str> = keys.iter().map(|key| key.name).collect();
                report.unknown(at, &value.path, "unknown key", name, &known);
                continue;
            };
            section.values.push((key.name, value));
        }
        section
    }

    /// Opens the object under `name`. If the file has none, all its keys have their defaults.
    pub fn child(&self, report: &mut Report, name: &str, keys: &'static [Key]) -> Self {
        match self.spot(name) {
            Some(spot) => Self::open(report, &spot, keys),
            None => Self::empty(&self.path_of(name), self.at, keys),
        }
    }

    /// The top level as one node sees it: the addresses in its entry replace the common ones.
    pub fn overlaid(&self, node: &Self) -> Self {
        let own = node.values.iter().filter(|(key, _)| matches!(*key, "publish" | "advertise" | "bind"));
        Self { values: own.chain(&self.values).cloned().collect(), path: self.path.clone(), ..*self }
    }

    pub fn empty(path: &str, at: usize, keys: &'static [Key]) -> Self {
        Self { path: path.into(), at, variant: "", values: Vec::new(), keys }
    }

    pub fn path_of(&self, name: &str) -> String {
        join(&self.path, name)
    }

    /// The value of a key that the file sets.
    pub fn spot(&self, name: &str) -> Option<Spot<'v>> {
        self.values.iter().find(|(key, _)| *key == name).map(|(_, spot)| spot.clone())
    }

    pub fn is_set(&self, name: &str) -> bool {
        self.values.iter().any(|(key, _)| *key == name)
    }

    pub fn is_empty_list(&self, name: &str) -> bool {
        self.spot(name).is_some_and(|spot| matches!(&spot.value.kind, Kind::List(items) if items.is_empty()))
    }

    /// Reports a problem at the value of `name`, if the file sets it.
    pub fn reject(&self, report: &mut Report, name: &str, text: &str) {
        self.spot(name).iter().for_each(|spot| report.at(spot, text));
    }

    /// Like [`Section::reject`], for a warning.
    pub fn warn(&self, report: &mut Report, name: &str, text: &str) {
        self.spot(name).iter().for_each(|spot| report.warn(spot, text));
    }

    pub fn key(&self, name: &str) -> &'static Key {
        self.keys.iter().find(|key| key.name == name).expect("readers ask only for keys of their table")
    }

    pub fn default(&self, name: &str) -> &'static str {
        self.key(name).default(self.variant)
    }

    /// The unchecked string or the default of a key that takes words such as `off`. Empty for other values.
    pub fn written(&self, name: &str) -> &'v str {
        self.spot(name).map_or(self.default(name), |spot| spot.value.text().unwrap_or_default())
    }

    /// Reads a duration without applying a default.
    pub fn configured_duration(&self, report: &mut Report, name: &str) -> Option<Duration> {
        let spot = self.spot(name)?;
        let Type::Duration(from, to) = self.key(name).of else { return None };
        let read =
            spot.value.whole().map(Duration::from_secs).or_else(|| units::duration(spot.value.text()?));
        let Some(duration) = read else {
            report.wrong_type(&spot, "a duration (\"500ms\", \"10s\", \"5m\", \"24h\", or whole seconds)");
            return None;
        };
        let (from, to) = (Duration::from_millis(from), Duration::from_millis(to));
        if !(from..=to).contains(&duration) {
            let [shown, from, to] = [duration, from, to].map(units::show_duration);
            report.at(&spot, format!("must be from {from} to {to}, not {shown}"));
            return None;
        }
        report.show(name, units::show_duration(duration));
        Some(duration)
    }

    pub fn duration(&self, report: &mut Report, name: &str) -> Duration {
        self.duration_or(report, name, units::duration(self.default(name)).unwrap_or_default())
    }

    /// Reads a duration whose default depends on other settings.
    pub fn duration_or(&self, report: &mut Report, name: &str, default: Duration) -> Duration {
        report.show(name, units::show_duration(default));
        self.configured_duration(report, name).unwrap_or(default)
    }

    /// Reads a duration, or the word that turns it off.
    pub fn duration_unless(&self, report: &mut Report, name: &str, off: &str) -> Option<Duration> {
        report.show(name, off);
        (self.written(name) != off).then(|| self.duration(report, name))
    }

    pub fn whole(&self, report: &mut Report, name: &str) -> u64 {
        self.whole_or(report, name, units::whole(self.default(name)).unwrap_or_default())
    }

    /// Reads a number whose default depends on other settings.
    pub fn whole_or(&self, report: &mut Report, name: &str, default: u64) -> u64 {
        let mut number = default;
        if let (Some(spot), &Type::Whole(from, to)) = (self.spot(name), &self.key(name).of) {
            match (spot.value.whole(), &spot.value.kind) {
                (Some(read), _) if (from..=to).contains(&read) => number = read,
                (_, Kind::Number(digits)) => {
                    let digits = quoted(digits);
                    report.at(&spot, format!("must be a whole number from {from} to {to}, not {digits}"));
                }
                _ => report.wrong_bare_type(&spot, "a whole number"),
            }
        }
        report.show(name, number);
        number
    }

    pub fn size(&self, report: &mut Report, name: &str) -> u64 {
        let size = self.spot(name).and_then(|spot| spot.value.whole()).or(units::size(self.written(name)));
        if let Type::Size(from, to) = self.key(name).of
            && !size.is_some_and(|size| (from..=to).contains(&size))
        {
            let (from, to) = (units::show_size(from), units::show_size(to));
            let text = format!("must be a size from {from} to {to}, such as \"1MiB\" or \"64KiB\", or bytes");
            self.reject(report, name, &text);
        }
        report.show(name, size.map(units::show_size));
        size.unwrap_or_default()
    }

    pub fn flag(&self, report: &mut Report, name: &str) -> bool {
        let mut flag = self.default(name) == "true";
        if let Some(spot) = self.spot(name) {
            match spot.value.kind {
                Kind::Bool(value) => flag = value,
                _ => report.wrong_bare_type(&spot, "true or false"),
            }
        }
        report.show(name, flag);
        flag
    }

    /// One of the words that the table allows.
    pub fn word(&self, report: &mut Report, name: &str) -> &'static str {
        let Type::Word(words) = self.key(name).of else { return "" };
        let word = self.spot(name).and_then(|spot| word(report, &spot, words)).unwrap_or(self.default(name));
        report.show(name, word);
        word
    }

    /// Reads a string or a path without applying a default.
    pub fn text(&self, report: &mut Report, name: &str) -> Option<&'v str> {
        let spot = self.spot(name)?;
        let text = match &self.key(name).of {
            Type::Path(max) => path(report, &spot, *max),
            other => spot.text(report, other.length_max()),
        }?;
        report.show(name, text);
        Some(text)
    }

    /// [`Section::text`], else the default.
    pub fn text_or_default(&self, report: &mut Report, name: &str) -> Box<str> {
        report.show(name, self.default(name));
        self.text(report, name).unwrap_or(self.default(name)).into()
    }

    /// Returns the parsed value, or reports the error at the key `name`.
    pub fn parsed<T>(&self, report: &mut Report, name: &str, result: Result<T, String>) -> Option<T> {
        result.map_err(|why| self.reject(report, name, &why)).ok()
    }

    /// The elements of a list; none if the file has none.
    pub fn list(&self, report: &mut Report, name: &str) -> Vec<Spot<'v>> {
        self.spot(name).and_then(|spot| spot.list(report)).unwrap_or_default()
    }

    /// The elements up to the limit. The message about further ones calls them `what`.
    pub fn limited(&self, report: &mut Report, name: &str, what: &str) -> Vec<Spot<'v>> {
        let (mut spots, max) = (self.list(report, name), self.key(name).of.length_max());
        if let Some(spot) = spots.get(max) {
            report.at(spot, too_many(spots.len(), what, max));
        }
        spots.truncate(max);
        spots
    }

    /// The valid strings of a [limited](Section::limited) list.
    pub fn texts(&self, report: &mut Report, name: &str, what: &str) -> Vec<(&'v str, Spot<'v>)> {
        let (spots, max) = (self.limited(report, name, what), self.key(name).of.element().length_max());
        spots.into_iter().filter_map(|spot| Some((spot.text(report, max)?, spot))).collect()
    }

    /// The [members](Spot::members) of a map, up to its limit.
    pub fn map(&self, report: &mut Report, name: &str) -> Vec<(&'v str, usize, Spot<'v>)> {
        let mut members = self.spot(name).and_then(|spot| spot.members(report)).unwrap_or_default();
        let max = self.key(name).of.length_max();
        if let Some(spot) = self.spot(name).filter(|_| members.len() > max) {
            report.refuse(spot.value.at, &spot.path, too_many(members.len(), name, max));
        }
        members.truncate(max);
        members
    }
}

fn too_many(count: usize, what: &str, max: usize) -> String {
    format!("there are {count} {what}; at most {max} are allowed")
}

/// One of `words`.
pub fn word(report: &mut Report, spot: &Spot<'_>, words: &[&'static str]) -> Option<&'static str> {
    let Some(text) = spot.value.text() else {
        report.wrong_type(spot, &format!("one of \"{}\"", words.join("\", \"")));
        return None;
    };
    let known = words.iter().find(|word| **word == text).copied();
    if known.is_none() {
        let what = format!("{} is not one of \"{}\"", quoted(text), words.join("\", \""));
        report.unknown(spot.value.at, &spot.path, &what, text, words);
    }
    known
}

/// An absolute path of at most `max` bytes.
pub fn path<'v>(report: &mut Report, spot: &Spot<'v>, max: usize) -> Option<&'v str> {
    let text = spot.text(report, max)?;
    if !text.starts_with('/') || text.ends_with('/') {
        let rule = if text.starts_with('/') { "must not end" } else { "must start" };
        report.at(spot, format!("{} is not an absolute path of a file; it {rule} with /", quoted(text)));
        return None;
    }
    Some(text)
}
