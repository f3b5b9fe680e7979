//! The methods that read a [`Spot`], which is one JSON value with its path and position in the file. Each expects a
//! certain type, and reports an error at that position if the value does not fit.

use std::collections::BTreeSet;

use super::file::{Kind, Spot};
use super::report::{Report, join, quoted};

/// Finds a word such as `auto`, whatever its letter case and the spaces around it.
pub fn word_position(words: &[&str], text: &str) -> Option<usize> {
    words.iter().position(|word| word.eq_ignore_ascii_case(text.trim_matches(' ')))
}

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

    /// Returns the members of an object, each as its key, the key's offset and its value. Reports duplicate keys, and a
    /// value that is not an object.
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

    /// Returns any string, or reports that the value is not a string.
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

    /// Returns the position of the value in `words`, or reports that it is none of them.
    pub fn word(&self, report: &mut Report, words: &[&'static str]) -> Option<usize> {
        let Some(text) = self.value.text() else {
            report.wrong_type(self, &format!("one of \"{}\"", words.join("\", \"")));
            return None;
        };
        let known = word_position(words, text);
        if known.is_none() {
            let what = format!("{} is not one of \"{}\"", quoted(text), words.join("\", \""));
            report.unknown(self.value.at, &self.path, &what, text, words);
        }
        known
    }

    /// An absolute path of at most `max` bytes.
    pub fn path(&self, report: &mut Report, max: usize) -> Option<&'v str> {
        let text = self.text(report, max)?;
        if !text.starts_with('/') || text.ends_with('/') {
            let rule = if text.starts_with('/') { "must not end" } else { "must start" };
            report.at(self, format!("{} is not an absolute path of a file; it {rule} with /", quoted(text)));
            return None;
        }
        Some(text)
    }
}
