//! Reads the configuration of nginx or Caddy as a tree, with the files that it includes. It refuses nothing.

use core::iter::Peekable;
use core::str::Chars;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::adapter::Served;
use super::reading::Reading;
use super::traces::{LINE, is_picoreds};

/// Of blocks and of included files.
const DEPTH_MAX: usize = 24;
/// Snippets that import each other can double with each line.
const DIRECTIVES_MAX: usize = 500_000;

#[derive(Clone, Debug, Default)]
pub struct Directive {
    /// As they are written, with any quotes.
    pub words: Vec<String>,
    pub block: Vec<Directive>,
    /// Only a `server` block on the host has it.
    pub start: Option<Position>,
    /// In a Caddyfile, the line on which its words end.
    pub line: Option<FileLine>,
    /// In a Caddyfile, the line of its closing brace. `None` if it has no braces.
    pub last_line: Option<FileLine>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileLine {
    pub file: Rc<Path>,
    /// From 1.
    pub number: usize,
}

/// The position after the brace that opens a block.
#[derive(Clone, Debug)]
pub struct Position {
    pub file: PathBuf,
    /// The number of bytes from there to the end of the file.
    pub bytes_left: usize,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Syntax {
    Nginx,
    Caddy,
}

struct Reader<'a> {
    syntax: Syntax,
    reading: &'a mut Reading,
    /// nginx begins all relative paths here, and Caddy at the file that has them.
    folder: PathBuf,
    /// The files that are being read, each with its current line. One may include itself.
    open: Vec<FileLine>,
    directives: usize,
    /// Caddy's.
    snippets: Vec<Directive>,
}

impl Directive {
    /// A file's directives follow the one that includes it. picored's own files are not read.
    pub fn read(reading: &mut Reading, path: &Path, syntax: Syntax) -> Self {
        let folder = path.parent().unwrap_or(path).into();
        let mut reader =
            Reader { syntax, reading, folder, open: Vec::new(), directives: 0, snippets: Vec::new() };
        Self { block: reader.files(path, 0), ..Self::default() }
    }

    /// Without quotes. It is empty past the end.
    pub fn word(&self, position: usize) -> &str {
        self.words.get(position).map_or("", |word| word.trim_matches(['"', '\'']))
    }

    pub fn mentions(&self, text: &str) -> bool {
        self.words.iter().any(|word| word.contains(text))
    }

    /// Whether it, or any directive below it, mentions this.
    pub fn has(&self, text: &str) -> bool {
        self.all().iter().any(|one| one.mentions(text))
    }

    pub fn children(&self, name: &str) -> Vec<&Self> {
        self.block.iter().filter(|child| child.word(0) == name).collect()
    }

    /// Itself, and all below it.
    pub fn all(&self) -> Vec<&Self> {
        let (mut all, mut waiting) = (Vec::new(), vec![self]);
        while let Some(next) = waiting.pop() {
            all.push(next);
            waiting.extend(next.block.iter().rev());
        }
        all
    }

    fn depth(&self) -> usize {
        1 + self.block.iter().map(Self::depth).max().unwrap_or_default()
    }

    pub fn find(&self, name: &str) -> Vec<&Self> {
        self.all().into_iter().filter(|one| one.word(0) == name).collect()
    }
}

impl Reader<'_> {
    fn files(&mut self, pattern: &Path, depth: usize) -> Vec<Directive> {
        let mut directives = Vec::new();
        for (path, text) in self.reading.files(pattern) {
            if !self.open.iter().any(|open| *open.file == *path) {
                self.open.push(FileLine { file: path.as_path().into(), number: 1 });
                directives.extend(self.block(&path, &mut text.chars().peekable(), depth));
                self.open.pop();
            }
        }
        directives
    }

    fn block(&mut self, path: &Path, text: &mut Peekable<Chars<'_>>, depth: usize) -> Vec<Directive> {
        let (mut block, mut open) = (Vec::new(), Directive::default());

        while let Some(token) = self.token(text) {
            if depth >= DEPTH_MAX || self.directives >= DIRECTIVES_MAX {
                self.reading.give_up();
                break;
            }
            if let Some(current) = self.open.last_mut() {
                current.number += token.matches('\n').count();
            }

            match &*token {
                "}" => break,
                "{" => {
                    if open.word(0) == "server" && !self.reading.place.is_container() {
                        open.start = Some(Position {
                            file: path.into(),
                            bytes_left: text.clone().map(char::len_utf8).sum(),
                        });
                    }
                    open.line = self.line();
                    open.block = self.block(path, text, depth + 1);
                    open.last_line = self.line();
                }
                "\n" if open.words.last().is_some_and(|word| word.ends_with(',')) => continue,
                ";" | "\n" => {}
                _ => {
                    open.words.push(token);
                    open.line = self.line();
                    continue;
                }
            }
            block.extend(self.expand(core::mem::take(&mut open), path, depth));
        }
        block.extend(self.expand(open, path, depth));
        block
    }

    /// Only in a Caddyfile is the end of a line a token, and so counted.
    fn line(&self) -> Option<FileLine> {
        self.open.last().filter(|_| self.syntax == Syntax::Caddy).cloned()
    }

    fn expand(&mut self, directive: Directive, path: &Path, depth: usize) -> Vec<Directive> {
        let (name, target) = (directive.word(0), directive.word(1));
        if name.is_empty() {
            return Vec::new();
        }
        self.directives += 1;
        if name.starts_with('(') {
            self.snippets.push(directive);
            return Vec::new();
        }

        let (keyword, folder) = match self.syntax {
            Syntax::Nginx => ("include", &*self.folder),
            Syntax::Caddy => ("import", path.parent().unwrap_or(path)),
        };
        if name != keyword || is_picoreds(target) {
            return vec![directive];
        }

        if let Some(snippet) = self.snippets.iter().find(|snippet| snippet.word(0) == format!("({target})")) {
            // A snippet in a snippet adds depth, which must stay within the stack.
            if depth + snippet.depth() > DEPTH_MAX {
                self.reading.give_up();
                return Vec::new();
            }
            self.directives += snippet.all().len();
            // Its arguments can be rules too.
            return snippet.block.iter().cloned().chain([directive]).collect();
        }
        let included = self.files(&folder.join(target), depth + 1);
        [directive].into_iter().chain(included).collect()
    }

    fn token(&self, text: &mut Peekable<Chars<'_>>) -> Option<String> {
        let (marks, quotes) = match self.syntax {
            Syntax::Nginx => (";{}", "\"'"),
            Syntax::Caddy => ("\n", "\"`"),
        };
        let first = loop {
            match text.next()? {
                '#' => while text.next_if(|next| *next != '\n').is_some() {},
                mark if marks.contains(mark) => return Some(mark.into()),
                space if space.is_whitespace() => {}
                first => break first,
            }
        };

        let is_quoted = quotes.contains(first);
        let mut token = String::from(first);
        while let Some(&next) = text.peek() {
            let is_variable = next == '}' || (next == '{' && token.ends_with('$'));
            if !is_quoted && (next.is_whitespace() || (marks.contains(next) && !is_variable)) {
                break;
            }
            token.extend(text.next());
            if next == '\\' {
                token.extend(text.next());
            } else if is_quoted && next == first {
                break;
            }
        }
        Some(token)
    }
}

/// The blocks that have this name and picored's line. If a request has shown that the line is in effect, and none of
/// the name's own blocks has it, any block with the line may serve the name.
pub fn blocks_with_line<'a>(site: &Served<'_>, all: Vec<&'a Directive>) -> Vec<&'a Directive> {
    let mut blocks = blocks_named(site.name, all.clone());
    blocks.retain(|block| block.block.iter().any(|one| one.mentions(LINE)));

    if blocks.is_empty() && site.has_line {
        return all.into_iter().filter(|block| block.has(LINE)).collect();
    }
    blocks
}

/// If no block has the name, any may serve it.
pub fn blocks_named<'a>(name: &str, mut blocks: Vec<&'a Directive>) -> Vec<&'a Directive> {
    let has_name = |block: &&Directive| {
        let lists = block.children("server_name").into_iter().chain([*block]);
        lists
            .flat_map(|list| &list.words)
            .flat_map(|word| word.split([',', ':', '/', '"']))
            .any(|word| word == name)
    };

    if blocks.iter().any(has_name) {
        blocks.retain(has_name);
    }
    blocks
}
