//! Reads Apache's configuration files into one flat list of lines, and searches that. Blocks such as `<VirtualHost>` are not
//! told apart.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use crate::tools::host::place::process::option;
use crate::tools::web::facts::challenges::trimmed;
use crate::tools::web::servers::adapter::WebInstance;
use crate::tools::web::servers::reading::ConfigReading;
use crate::tools::web::servers::traces::is_picoreds;

/// The usual paths of the main file: on Debian, on Alpine, on Red Hat's systems, and in the image `httpd`.
const FILES: [&str; 4] = [
    "/etc/apache2/apache2.conf",
    "/etc/apache2/httpd.conf",
    "/etc/httpd/conf/httpd.conf",
    "/usr/local/apache2/conf/httpd.conf",
];

/// Apache's whole configuration.
pub struct ApacheConfig {
    /// The words of each line in all configuration files, without the comments.
    lines: Vec<Vec<String>>,
}

impl ApacheConfig {
    /// Reads the main file that Apache was started with, or else the usual one, and all that it includes. `reading`
    /// notes what cannot be read.
    pub fn read(instance: &WebInstance, reading: &mut ConfigReading) -> Self {
        let words = instance.arguments();
        let usual = FILES.into_iter().find(|file| instance.place.has(file)).unwrap_or(FILES[0]);
        // Apache's option `-d` sets the folder at which relative paths begin, and `-f` the main file.
        let root = option(&words, "-d").map_or_else(|| default_root(usual.as_ref()), PathBuf::from);
        let main_file = root.join(option(&words, "-f").unwrap_or(usual));
        Self { lines: read_lines(reading, &main_file, root) }
    }

    /// The arguments of each directive of this name.
    pub fn arguments<'a>(&'a self, directive: &'a str) -> impl Iterator<Item = &'a [String]> {
        let lines = self.lines.iter().filter_map(|words| words.split_first());
        lines.filter(|(name, _)| name.eq_ignore_ascii_case(directive)).map(|(_, arguments)| arguments)
    }

    /// Whether the configuration has a directive of this name.
    pub fn has(&self, directive: &str) -> bool {
        self.arguments(directive).next().is_some()
    }

    /// The first argument of each directive of this name.
    pub fn first_arguments(&self, directive: &str) -> Vec<String> {
        self.arguments(directive).filter_map(|arguments| arguments.first().cloned()).collect()
    }

    /// Each host name of a `<VirtualHost>` with a `DocumentRoot`, and that folder.
    pub fn document_roots(&self) -> Vec<(String, String)> {
        let (mut found, mut names, mut root) = (Vec::new(), Vec::new(), None);
        for (directive, arguments) in self.lines.iter().filter_map(|words| words.split_first()) {
            match &*directive.to_lowercase() {
                "<virtualhost" => (names, root) = (Vec::new(), None),
                "servername" | "serveralias" => {
                    names.extend(arguments.iter().map(|name| name.to_ascii_lowercase()))
                }
                "documentroot" => root = arguments.first().map(|folder| trimmed(folder).to_owned()),
                "</virtualhost>" => {
                    found.extend(names.drain(..).filter_map(|name| Some((name, root.clone()?))))
                }
                _ => {}
            }
        }
        found
    }

    /// The lines in which a word contains the text.
    pub fn lines_with<'a>(&'a self, text: &'a str) -> impl Iterator<Item = &'a Vec<String>> {
        self.lines.iter().filter(move |words| words.iter().any(|word| word.contains(text)))
    }

    /// Whether any word of the configuration contains the text.
    pub fn mentions(&self, text: &str) -> bool {
        self.lines_with(text).next().is_some()
    }
}

/// The default for `ServerRoot`, where relative paths begin: the main file's folder, or the one above it if that is `conf`.
fn default_root(main_file: &Path) -> PathBuf {
    let Some(folder) = main_file.parent() else { return PathBuf::new() };
    folder.join(if folder.ends_with("conf") { ".." } else { "" })
}

/// Reads the main file and all that it includes, except picored's own files. `root` is the folder at which relative
/// paths begin.
///
/// A missing included file is no error, because the `Include` may stand in a condition that is false.
fn read_lines(reading: &mut ConfigReading, file: &Path, mut root: PathBuf) -> Vec<Vec<String>> {
    let (mut lines, mut seen) = (Vec::new(), BTreeSet::new());
    let mut files = VecDeque::from(reading.files(file));

    while let Some((path, text)) = files.pop_front() {
        if !seen.insert(path) {
            continue;
        }
        for line in text.lines().filter(|line| !line.trim_start().starts_with('#')) {
            let words = Vec::from_iter(line.split_whitespace().map(String::from));
            let target = words.get(1).map_or("", |word| word.trim_matches('"'));
            match &*words.first().map(|name| name.to_lowercase()).unwrap_or_default() {
                "serverroot" => root = target.into(),
                "include" | "includeoptional" if !is_picoreds(target) => {
                    // The target may be a file or a folder, so both are tried.
                    files.extend(reading.optional_files(&root.join(target)));
                    files.extend(reading.optional_files(&root.join(target).join("*")));
                }
                _ => {}
            }
            lines.push(words);
        }
    }
    lines
}
