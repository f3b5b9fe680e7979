//! The configuration of nginx or Caddy as a tree, and ways to search it.
//!
//! A *directive* is a list of words, with an optional block of further directives in braces, such as `location / { root /srv; }`.
//! `reader.rs` builds the tree from the files, and `tokens.rs` splits their text for it.

mod reader;
mod tokens;

use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::adapter::ServedName;
use super::reading::ConfigReading;
use super::traces::LINE;

/// One directive, with all that is in its block.
#[derive(Clone, Debug, Default)]
pub struct Directive {
    /// The directive's name and arguments as they are written, with any quotes.
    pub words: Vec<String>,
    /// The directives between its braces.
    pub block: Vec<Directive>,
    /// Where the block begins in its file, so that picored's line can be inserted there. It is set only for a `server`
    /// block of an nginx on the host.
    pub start: Option<BlockStart>,
    /// In a Caddyfile, the line that has the directive's last word or its opening brace. Always `None` for nginx.
    pub line: Option<FileLine>,
    /// In a Caddyfile, the line of its closing brace. `None` if it has no braces.
    pub last_line: Option<FileLine>,
}

/// One line of a configuration file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileLine {
    pub file: Rc<Path>,
    /// The line's number, counted from 1.
    pub number: usize,
}

/// The position after the brace that opens a block.
#[derive(Clone, Debug)]
pub struct BlockStart {
    pub file: PathBuf,
    /// The number of bytes from there to the end of the file.
    pub bytes_left: usize,
}

/// The language of a configuration.
#[derive(Clone, Copy, PartialEq)]
pub enum Syntax {
    Nginx,
    Caddy,
}

impl Directive {
    /// Reads a whole configuration into the block of a directive without words. An included file's directives follow the
    /// directive that includes it. picored's own files are not read.
    pub fn read(reading: &mut ConfigReading, path: &Path, syntax: Syntax) -> Self {
        Self { block: reader::read(reading, path, syntax), ..Self::default() }
    }

    /// The word at this position, without quotes. Position 0 is the directive's name. The result is empty past the last
    /// word.
    pub fn word(&self, position: usize) -> &str {
        self.words.get(position).map_or("", |word| word.trim_matches(['"', '\'']))
    }

    /// Whether one of the directive's own words contains the text.
    pub fn mentions(&self, text: &str) -> bool {
        self.words.iter().any(|word| word.contains(text))
    }

    /// Whether this directive, or any below it, mentions the text.
    pub fn has(&self, text: &str) -> bool {
        self.all().iter().any(|one| one.mentions(text))
    }

    /// The directives of this name that stand directly in the block.
    pub fn children(&self, name: &str) -> Vec<&Self> {
        self.block.iter().filter(|child| child.word(0) == name).collect()
    }

    /// This directive and all below it, in the order of the file.
    pub fn all(&self) -> Vec<&Self> {
        let (mut all, mut waiting) = (Vec::new(), vec![self]);
        while let Some(next) = waiting.pop() {
            all.push(next);
            waiting.extend(next.block.iter().rev());
        }
        all
    }

    /// The directives of this name at any depth.
    pub fn find(&self, name: &str) -> Vec<&Self> {
        self.all().into_iter().filter(|one| one.word(0) == name).collect()
    }
}

/// The blocks that serve the host name `site.name`, and that have picored's line.
///
/// A request may have shown that the line is in effect (`site.has_line`) although none of the name's own blocks has it.
/// Another block must serve the name then, so the result is all blocks with the line.
pub fn blocks_with_line<'a>(site: &ServedName<'_>, all: Vec<&'a Directive>) -> Vec<&'a Directive> {
    let mut blocks = blocks_named(site.name, all.clone());
    blocks.retain(|block| block.block.iter().any(|one| one.mentions(LINE)));

    if blocks.is_empty() && site.has_line {
        return all.into_iter().filter(|block| block.has(LINE)).collect();
    }
    blocks
}

/// The blocks that may serve the host name: those that list it, or all blocks if none lists it.
pub fn blocks_named<'a>(name: &str, mut blocks: Vec<&'a Directive>) -> Vec<&'a Directive> {
    if blocks.iter().any(|block| has_name(block, name)) {
        blocks.retain(|block| has_name(block, name));
    }
    blocks
}

/// Whether the name is in the block's `server_name` (nginx), or in the addresses before its brace (Caddy).
fn has_name(block: &Directive, name: &str) -> bool {
    let lists = block.children("server_name").into_iter().chain([block]);
    lists
        .flat_map(|list| &list.words)
        .flat_map(|word| word.split([',', ':', '/', '"']))
        .any(|word| word == name)
}
