//! Reads the configuration of nginx or Caddy into a tree of [`Directive`]s, with the files that it includes.
//!
//! It reports no syntax errors, and gives up on a configuration that is too deep or too large. A *snippet* is Caddy's named
//! block, `(name) { … }`, which `import name` inserts.

use core::iter::Peekable;
use core::str::Chars;
use std::path::{Path, PathBuf};

use super::{BlockStart, Directive, FileLine, Syntax, tokens};
use crate::tools::web::servers::reading::ConfigReading;
use crate::tools::web::servers::traces::is_picoreds;

/// The deepest nesting of blocks and included files.
const DEPTH_MAX: usize = 24;
/// The most directives that are read. Snippets that import each other can double their number with each line.
const DIRECTIVES_MAX: usize = 500_000;

/// The state of reading one configuration.
struct DirectiveReader<'a> {
    syntax: Syntax,
    /// Reads the files, and records whether a part of the configuration stays unknown.
    reading: &'a mut ConfigReading,
    /// The folder of the main file, where nginx begins all relative paths. Caddy begins them at the importing file instead.
    folder: PathBuf,
    /// The files that are being read, each with its current line. This stops a file from including itself.
    open_files: Vec<FileLine>,
    /// The number of directives that were read so far.
    directive_count: usize,
    /// The snippets that a Caddyfile has defined so far.
    snippets: Vec<Directive>,
}

/// Reads the main file at `path`, and returns its top-level directives.
pub fn read(reading: &mut ConfigReading, path: &Path, syntax: Syntax) -> Vec<Directive> {
    let folder = path.parent().unwrap_or(path).into();
    let mut reader = DirectiveReader {
        syntax,
        reading,
        folder,
        open_files: Vec::new(),
        directive_count: 0,
        snippets: Vec::new(),
    };
    reader.files(path, 0)
}

impl DirectiveReader<'_> {
    /// The directives of all files that match the pattern.
    fn files(&mut self, pattern: &Path, depth: usize) -> Vec<Directive> {
        let mut directives = Vec::new();
        for (path, text) in self.reading.files(pattern) {
            if !self.open_files.iter().any(|open| *open.file == *path) {
                self.open_files.push(FileLine { file: path.as_path().into(), number: 1 });
                directives.extend(self.block(&path, &mut text.chars().peekable(), depth));
                self.open_files.pop();
            }
        }
        directives
    }

    /// Reads directives from the `text` of the file at `path`, up to the closing brace or the end of the file.
    fn block(&mut self, path: &Path, text: &mut Peekable<Chars<'_>>, depth: usize) -> Vec<Directive> {
        let mut block = Vec::new();
        let mut current = Directive::default();

        while let Some(token) = tokens::next(text, self.syntax) {
            if depth >= DEPTH_MAX || self.directive_count >= DIRECTIVES_MAX {
                self.reading.give_up();
                break;
            }
            if let Some(line) = self.open_files.last_mut() {
                line.number += token.matches('\n').count();
            }

            match &*token {
                "}" => break,
                "{" => {
                    // Note where a `server` block begins, so that picored's line can be inserted there. picored edits
                    // no file of a container.
                    if current.word(0) == "server" && !self.reading.place.is_container() {
                        let bytes_left = text.clone().map(char::len_utf8).sum();
                        current.start = Some(BlockStart { file: path.into(), bytes_left });
                    }
                    current.line = self.line();
                    current.block = self.block(path, text, depth + 1);
                    current.last_line = self.line();
                }
                // In a Caddyfile, a list of addresses goes on in the next line after a comma.
                "\n" if current.words.last().is_some_and(|word| word.ends_with(',')) => continue,
                ";" | "\n" => {}
                _ => {
                    current.words.push(token);
                    current.line = self.line();
                    continue;
                }
            }
            // The directive is complete.
            block.extend(self.expand(core::mem::take(&mut current), path, depth));
        }
        block.extend(self.expand(current, path, depth));
        block
    }

    /// The current line of a Caddyfile. nginx's lines are not counted, because the end of a line is no token there.
    fn line(&self) -> Option<FileLine> {
        match self.syntax {
            Syntax::Caddy => self.open_files.last().cloned(),
            Syntax::Nginx => None,
        }
    }

    /// Returns the directive together with what it includes or imports. The definition of a snippet is stored instead.
    fn expand(&mut self, directive: Directive, path: &Path, depth: usize) -> Vec<Directive> {
        let (name, target) = (directive.word(0), directive.word(1));
        if name.is_empty() {
            return Vec::new();
        }
        self.directive_count += 1;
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
            // The snippet's blocks nest below the current depth. The total is limited, because the tree is processed by
            // recursion.
            if depth + depth_of(snippet) > DEPTH_MAX {
                self.reading.give_up();
                return Vec::new();
            }
            self.directive_count += snippet.all().len();
            // The `import` itself is kept, because its arguments may contain something that picored searches for.
            return snippet.block.iter().cloned().chain([directive]).collect();
        }
        let included = self.files(&folder.join(target), depth + 1);
        [directive].into_iter().chain(included).collect()
    }
}

/// How deeply a directive's blocks are nested. It is 1 for a directive without a block.
fn depth_of(directive: &Directive) -> usize {
    1 + directive.block.iter().map(depth_of).max().unwrap_or_default()
}
