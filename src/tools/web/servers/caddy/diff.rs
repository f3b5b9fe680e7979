//! Collects changes to a Caddyfile, and prints them for the operator with `+` and `-`. `advice.rs` chooses the changes.
//!
//! Each change is a *hunk*: the text that is shown for one line of a file. A directive's `last_line` is the line of its closing
//! brace, so a directive without one has no braces.

use std::collections::BTreeMap;

use crate::tools::web::servers::directives::{Directive, FileLine};

/// The hunks, each under the line that it changes. If several sites import the same named block, a line of that block
/// therefore has only one hunk.
#[derive(Default)]
pub struct Diff(BTreeMap<FileLine, Vec<String>>);

impl Diff {
    /// Adds lines to a directive's block, and gives it braces if it has none.
    pub fn add_inside(&mut self, directive: &Directive, lines: &[String]) {
        if lines.is_empty() {
            return;
        }
        if directive.last_line.is_some() {
            return self.add_below(directive, lines);
        }
        self.replace(directive, &in_braces(&directive.words.join(" "), lines).join("\n"));
    }

    /// Adds lines right after the directive's own line.
    pub fn add_below(&mut self, directive: &Directive, lines: &[String]) {
        let brace = if directive.last_line.is_some() { " {" } else { "" };
        let head = format!("  {}{brace}", directive.words.join(" "));
        let added = lines.iter().map(|line| format!("+     {line}"));
        self.set_hunk(&directive.line, [head].into_iter().chain(added).collect());
    }

    /// Replaces the directive's line with `text`, which may have several lines.
    pub fn replace(&mut self, directive: &Directive, text: &str) {
        let removed = format!("- {}", directive.words.join(" "));
        let added = text.lines().map(|line| format!("+ {line}"));
        self.set_hunk(&directive.line, [removed].into_iter().chain(added).collect());
    }

    /// Sets the text that is shown for a line of a file. It does nothing if the line is unknown.
    pub fn set_hunk(&mut self, line: &Option<FileLine>, text: Vec<String>) {
        if let Some(line) = line {
            self.0.insert(line.clone(), text);
        }
    }

    /// Whether the diff changes a line of this block, or of anything that the block imports.
    pub fn touches(&self, block: &Directive) -> bool {
        block.all().iter().filter_map(|one| one.line.as_ref()).any(|line| self.0.contains_key(line))
    }

    /// The lines to print, with a heading. There are none if nothing changes.
    pub fn text(self) -> Vec<String> {
        let mut text = Vec::new();
        for (FileLine { file, number }, lines) in self.0 {
            text.push(format!("{}, line {number}:", file.display()));
            text.extend(lines);
        }
        if !text.is_empty() {
            text.insert(0, "Caddy: add the lines with +, and remove those with -.".into());
        }
        text
    }
}

/// The lines of a block that begins with `head`.
pub fn in_braces(head: &str, lines: &[String]) -> Vec<String> {
    let inner = lines.iter().map(|line| format!("    {line}"));
    [format!("{head} {{")].into_iter().chain(inner).chain(["}".into()]).collect()
}
