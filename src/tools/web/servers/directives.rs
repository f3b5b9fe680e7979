//! Reads the configuration of nginx or Caddy as a tree, with the files that it includes. It reports no syntax errors.
//!
//! A *directive* is a list of words, with an optional block of further directives in braces. A *snippet* is Caddy's named
//! block, `(name) { … }`, which `import name` inserts.

use core::iter::Peekable;
use core::str::Chars;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::adapter::ServedName;
use super::reading::ConfigReading;
use super::traces::{LINE, is_picoreds};

/// The deepest nesting of blocks and included files.
const DEPTH_MAX: usize = 24;
/// The most directives that are read. Snippets that import each other can double their number with each line.
const DIRECTIVES_MAX: usize = 500_000;

#[derive(Clone, Debug, Default)]
pub struct Directive {
    /// The directive's name and arguments as they are written, with any quotes.
    pub words: Vec<String>,
    /// The directives between its braces.
    pub block: Vec<Directive>,
    /// The start of the block in its file. It is set only for a `server` block on the host.
    pub start: Option<BlockStart>,
    /// In a Caddyfile, the line on which its words end.
    pub line: Option<FileLine>,
    /// In a Caddyfile, the line of its closing brace. `None` if it has no braces.
    pub last_line: Option<FileLine>,
}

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

#[derive(Clone, Copy, PartialEq)]
pub enum Syntax {
    Nginx,
    Caddy,
}

struct DirectiveReader<'a> {
    syntax: Syntax,
    reading: &'a mut ConfigReading,
    /// The folder of the main file, where nginx begins all relative paths. Caddy begins them at the importing file instead.
    folder: PathBuf,
    /// The files that are being read, each with its current line. This stops a file from including itself.
    open: Vec<FileLine>,
    /// The number of directives so far.
    directives: usize,
    /// The snippets that a Caddyfile has defined so far.
    snippets: Vec<Directive>,
}

impl Directive {
    /// Reads a whole configuration into the block of a directive without words. An included file's directives follow the
    /// directive that includes it. picored's own files are not read.
    pub fn read(reading: &mut ConfigReading, path: &Path, syntax: Syntax) -> Self {
        let folder = path.parent().unwrap_or(path).into();
        let mut reader = DirectiveReader {
            syntax,
            reading,
            folder,
            open: Vec::new(),
            directives: 0,
            snippets: Vec::new(),
        };
        Self { block: reader.files(path, 0), ..Self::default() }
    }

    /// The word at this position, without quotes. It is empty past the last word.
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

    fn depth(&self) -> usize {
        1 + self.block.iter().map(Self::depth).max().unwrap_or_default()
    }

    /// The directives of this name at any depth.
    pub fn find(&self, name: &str) -> Vec<&Self> {
        self.all().into_iter().filter(|one| one.word(0) == name).collect()
    }
}

impl DirectiveReader<'_> {
    /// The directives of all files that match the pattern.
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

    /// Reads directives up to the closing brace or the end of the file. `open` collects the words of the current one.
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
                        open.start = Some(BlockStart {
                            file: path.into(),
                            bytes_left: text.clone().map(char::len_utf8).sum(),
                        });
                    }
                    open.line = self.line();
                    open.block = self.block(path, text, depth + 1);
                    open.last_line = self.line();
                }
                // In a Caddyfile, a list of addresses goes on in the next line after a comma.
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

    /// The current line of a Caddyfile. nginx's lines are not counted, because the end of a line is no token there.
    fn line(&self) -> Option<FileLine> {
        match self.syntax {
            Syntax::Caddy => self.open.last().cloned(),
            Syntax::Nginx => None,
        }
    }

    /// Returns the directive together with what it includes or imports. The definition of a snippet is stored instead.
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
            // The `import` itself is kept, because its arguments can be rules too.
            return snippet.block.iter().cloned().chain([directive]).collect();
        }
        let included = self.files(&folder.join(target), depth + 1);
        [directive].into_iter().chain(included).collect()
    }

    /// Takes the next word or mark, and skips comments. A quoted word keeps its quotes.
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
            // The braces of nginx's `${name}` belong to the word.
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
pub fn blocks_with_line<'a>(site: &ServedName<'_>, all: Vec<&'a Directive>) -> Vec<&'a Directive> {
    let mut blocks = blocks_named(site.name, all.clone());
    blocks.retain(|block| block.block.iter().any(|one| one.mentions(LINE)));

    if blocks.is_empty() && site.has_line {
        return all.into_iter().filter(|block| block.has(LINE)).collect();
    }
    blocks
}

/// The blocks that may serve the name: those that have it, or all if none has it.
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
