//! Reads the configuration of nginx or Caddy as a tree, with the files that it includes. It refuses nothing.

use core::iter::Peekable;
use core::str::Chars;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Of blocks and of included files.
const DEPTH_MAX: usize = 12;
/// A file may include itself.
const FILES_MAX: usize = 10_000;

#[derive(Clone, Debug, Default)]
pub struct Directive {
    /// As they are written, with any quotes.
    pub words: Vec<String>,
    pub block: Vec<Directive>,
    /// Only a `server` block has it.
    pub place: Option<Place>,
}

/// The position after the brace that opens a block.
#[derive(Clone, Debug)]
pub struct Place {
    pub file: PathBuf,
    /// The number of bytes from there to the end of the file.
    pub bytes_left: usize,
}

/// The name of a directive that stands for a file which this user may not read.
pub const UNREADABLE: &str = "picored-unreadable";

#[derive(Clone, Copy, PartialEq)]
pub enum Syntax {
    Nginx,
    Caddy,
}

struct Reader {
    syntax: Syntax,
    /// Relative paths begin here.
    folder: PathBuf,
    files: usize,
    /// Caddy's.
    snippets: Vec<Directive>,
}

impl Directive {
    /// A file's directives follow the one that includes it. picored's own files are not read.
    pub fn read(path: &Path, syntax: Syntax) -> Self {
        let folder = path.parent().unwrap_or(path).into();
        let mut reader = Reader { syntax, folder, files: 0, snippets: Vec::new() };
        Self { words: Vec::new(), block: reader.file(path, 0), place: None }
    }

    /// Without quotes. It is empty past the end.
    pub fn word(&self, position: usize) -> &str {
        self.words.get(position).map_or("", |word| word.trim_matches(['"', '\'']))
    }

    pub fn mentions(&self, text: &str) -> bool {
        self.words.iter().any(|word| word.contains(text))
    }

    pub fn children(&self, name: &str) -> Vec<&Self> {
        self.block.iter().filter(|child| child.word(0) == name).collect()
    }

    /// Itself, and all below it.
    pub fn all(&self) -> Vec<&Self> {
        [self].into_iter().chain(self.block.iter().flat_map(Self::all)).collect()
    }

    pub fn find(&self, name: &str) -> Vec<&Self> {
        self.all().into_iter().filter(|one| one.word(0) == name).collect()
    }
}

impl Reader {
    fn file(&mut self, path: &Path, depth: usize) -> Vec<Directive> {
        self.files += 1;
        self.block(path, &mut text_of(path).chars().peekable(), depth)
    }

    fn block(&mut self, path: &Path, text: &mut Peekable<Chars<'_>>, depth: usize) -> Vec<Directive> {
        let (mut block, mut open) = (Vec::new(), Directive::default());

        while depth < DEPTH_MAX
            && let Some(token) = self.token(text)
        {
            match &*token {
                "}" => break,
                "{" => {
                    if open.word(0) == "server" {
                        open.place = Some(Place {
                            file: path.into(),
                            bytes_left: text.clone().map(char::len_utf8).sum(),
                        });
                    }
                    open.block = self.block(path, text, depth + 1);
                }
                "\n" if open.words.last().is_some_and(|word| word.ends_with(',')) => continue,
                ";" | "\n" => {}
                _ => {
                    open.words.push(token);
                    continue;
                }
            }
            block.extend(self.expand(core::mem::take(&mut open), depth));
        }
        block.extend(self.expand(open, depth));
        block
    }

    fn expand(&mut self, directive: Directive, depth: usize) -> Vec<Directive> {
        let (name, target) = (directive.word(0), directive.word(1));
        if name.is_empty() {
            return Vec::new();
        }
        if name.starts_with('(') {
            self.snippets.push(directive);
            return Vec::new();
        }
        if !["include", "import"].contains(&name)
            || target.starts_with("/etc/picored")
            || self.files > FILES_MAX
        {
            return vec![directive];
        }

        if let Some(snippet) = self.snippets.iter().find(|snippet| snippet.word(0) == format!("({target})")) {
            return snippet.block.clone();
        }
        let paths = matching(&self.folder.join(target));
        [directive].into_iter().chain(paths.iter().flat_map(|path| self.file(path, depth + 1))).collect()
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

pub fn text_of(path: &Path) -> String {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => UNREADABLE.into(),
        bytes => String::from_utf8_lossy(&bytes.unwrap_or_default()).into(),
    }
}

/// The paths that match a pattern with at most one star in each part, sorted. A closed folder stands for its files.
pub fn matching(pattern: &Path) -> Vec<PathBuf> {
    let (Some(parent), Some(last)) = (pattern.parent(), pattern.file_name()) else {
        return vec![pattern.into()];
    };
    let last = last.to_string_lossy();
    let mut paths = Vec::new();

    for folder in matching(parent) {
        let Some((start, end)) = last.split_once('*') else {
            paths.push(folder.join(&*last));
            continue;
        };
        let entries = fs::read_dir(&folder);
        if entries.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
            paths.push(folder);
        }
        for entry in entries.into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with(start) && name.ends_with(end) && !name.starts_with('.') {
                paths.push(entry.path());
            }
        }
    }
    paths.sort();
    paths
}
