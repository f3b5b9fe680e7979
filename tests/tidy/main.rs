//! Enforces the structure that `src/lib.rs` describes. Modules use only lower layers, only `driver` and those
//! above it use the operating system, files stay short, and none use each other in a circle. The scan ignores comments
//! and strings.

mod circles;
mod judges;
mod ranking;
mod sentences;
mod tiers;
mod tokens;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use tokens::{paths, tokens, without_tests};

/// What only [`IO_MODULES`] may name: clock, entropy, random order, files, processes, sockets.
const FORBIDDEN: [&str; 15] = [
    "std::time::Instant",
    "SystemTime",
    "HashMap",
    "HashSet",
    "std::fs",
    "std::env",
    "std::process",
    "std::thread",
    "UdpSocket",
    "TcpStream",
    "TcpListener",
    "UnixStream",
    "mio",
    "rustix",
    "getrandom",
];
/// The modules that may use the operating system.
const IO_MODULES: [&str; 7] = ["driver", "daemon", "tools", "cli", "main", "https", "dns"];
const LINES_MAX: usize = 700;

/// Module → number of its layer.
type Layers = BTreeMap<String, u32>;

#[test]
fn the_tree_is_tidy() {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let layers = layers(&fs::read_to_string(src.join("lib.rs")).unwrap());
    let mut files = Vec::new();
    collect(&src, &mut files);
    assert!(layers.len() > 10 && files.len() > layers.len(), "nothing to look at: {layers:?} {files:?}");
    let (mut problems, mut shipped) = (Vec::new(), Vec::new());
    for file in files {
        let (name, text) = (file.strip_prefix(&src).unwrap(), fs::read_to_string(&file).unwrap());
        let found = scan(&layers, name, &text);
        problems.extend(found.into_iter().map(|problem| format!("src/{}: {problem}", name.display())));
        shipped.extend(Some((module_of(name), text)).filter(|(module, _)| !module.contains(&"tests".into())));
    }
    problems.extend(circles::circle(&shipped).map(|circle| format!("a circle: {circle}")));
    for module in ["delivery", "dns", "driver", "safety", "tools"] {
        problems
            .extend(circles::circle_of_folders(&shipped, module).map(|circle| format!("a circle: {circle}")));
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// deploy copies these folders whole, so `picored install` must carry the same text files.
#[test]
fn the_program_carries_every_page_and_handler() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let list = fs::read_to_string(root.join("src/shipped.rs")).unwrap();
    for folder in ["etc/docs/", "etc/handlers/", "etc/man/", "etc/status/"] {
        let listed = list.split(';').find(|entry| entry.contains(&format!("\"{folder}\":"))).unwrap();
        for entry in fs::read_dir(root.join(folder)).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            let is_listed = listed.contains(&format!("\"{name}\""));
            assert!(is_listed || name.ends_with(".png"), "src/shipped.rs lacks {folder}{name}");
        }
    }
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        match entry.is_dir() {
            true => collect(&entry, files),
            false if entry.extension().is_some_and(|ext| ext == "rs") => files.push(entry),
            false => {}
        }
    }
}

/// `// layer N: …`, then the modules of that layer.
fn layers(lib: &str) -> Layers {
    let mut layers = Layers::new();
    let mut layer = 0;
    for line in lib.lines() {
        if let Some(text) = line.strip_prefix("// layer ") {
            layer = text.split(':').next().unwrap().parse().expect("a layer's number");
        }
        if let Some(name) = line.trim_start_matches("pub ").strip_circumfix("mod ", ';') {
            layers.insert(name.into(), layer);
        }
    }
    layers
}

/// `file` is a path within `src`.
fn module_of(file: &Path) -> Vec<String> {
    let stem = file.with_extension("");
    stem.iter().filter_map(|part| part.to_str()).filter(|&part| part != "mod").map(Into::into).collect()
}

/// Everything that is wrong with one file; `file` is its path within `src`.
fn scan(layers: &Layers, file: &Path, text: &str) -> Vec<String> {
    let mut problems = Vec::new();
    let modules = module_of(file);
    let module = &*modules[0];
    let code = tokens(text);
    let is_test = modules.last().is_some_and(|name| name == "tests");
    let shipped = if is_test { Vec::new() } else { without_tests(&code) };
    for path in paths(&shipped) {
        let above = path.iter().take_while(|part| *part == "super").count();
        let used = match path[0].as_str() {
            "crate" => path.get(1),
            "super" if above >= modules.len() => path.get(above),
            _ => None,
        };
        let Some((used, &theirs)) = used.and_then(|used| layers.get_key_value(used)) else { continue };
        let ours = layers.get(module).copied().unwrap_or(u32::MAX);
        if used != module && theirs >= ours {
            problems.push(format!("{module} (layer {ours}) uses {used} (layer {theirs})"));
        }
    }
    if !IO_MODULES.contains(&module) {
        for path in paths(&code).iter().map(|path| format!("::{}::", path.join("::"))) {
            let named = FORBIDDEN.iter().filter(|word| path.contains(&format!("::{word}::")));
            problems.extend(named.map(|word| format!("names {word}")));
        }
    }
    if !["https", "dns"].contains(&module)
        && paths(&code).iter().any(|path| ["rustls", "ureq"].contains(&&*path[0]))
    {
        problems.push("names rustls or ureq, which the daemon must not run".into());
    }
    if text.lines().count() > LINES_MAX {
        problems.push(format!("has more than {LINES_MAX} lines"));
    }
    problems
}

fn problems(file: &str, text: &str) -> Vec<String> {
    let layers = layers(
        "// layer 1: all\npub mod rng;\npub mod time;\n// layer 2: b\npub mod wire;\n// layer 3: c\npub mod check;\npub mod membership;\n// layer 4: d\npub mod view;\n",
    );
    scan(&layers, Path::new(file), text)
}

#[test]
fn uses_of_higher_layers_are_found() {
    for bad in [
        "use crate::view::Instance;",
        "use crate::{rng::Rng, view::Instance};",
        "use crate::{time::{Instant, earliest}, view};",
        "fn f() { let x = crate::view::f(1); }",
        "fn f(v: &'a crate::membership::Member) {}",
        "fn f() { super::view::f() }",
        "use crate::wire::{A, B}; use crate::view;",
    ] {
        assert_eq!(problems("check/mod.rs", bad).len(), 1, "{bad}");
    }
    assert_eq!(problems("check/http.rs", "use super::super::view::X;").len(), 1);
    assert_eq!(problems("time.rs", "use crate::wire::X;").len(), 1);
    assert_eq!(
        problems("time.rs", "use crate::rng::Rng;").len(),
        1,
        "modules of one layer do not know each other"
    );
}

#[test]
fn allowed_paths_are_accepted() {
    for good in [
        "use crate::{wire::{A, B}, check::App}; use crate::time::Instant;",
        "// use crate::view;\n/* crate::view /* */ crate::view */ const A: &str = \"crate::view\";",
        "#[cfg(test)] mod tests { use crate::view::X; fn f() {} }",
        "const Q: char = '\"'; const R: &str = r#\"crate::view \" \"#;",
        "use super::view::Own;",
    ] {
        assert_eq!(problems("check/http.rs", good), [""; 0], "{good}");
    }
    assert_eq!(problems("check/http/tests.rs", "use crate::view;"), [""; 0]);
    assert_eq!(problems("check/mod.rs", "#[cfg(test)] mod tests; use crate::view;").len(), 1);
}

#[test]
fn io_outside_the_driver_is_found() {
    for word in FORBIDDEN {
        assert_eq!(problems("wire/mod.rs", &format!("fn f() {{ let x = {word}::g(); }}")).len(), 1, "{word}");
        assert_eq!(problems("driver/mod.rs", &format!("use {word};")), [""; 0]);
        assert_eq!(problems("cli/mod.rs", &format!("use {word};")), [""; 0]);
    }
    assert_eq!(problems("wire/mod.rs", "use std::{fmt, fs::File, time::{Duration, Instant}};").len(), 2);
    assert_eq!(problems("wire/mod.rs", "#[cfg(test)] mod tests { use std::fs; }").len(), 1);
    assert_eq!(
        problems("wire/mod.rs", "use crate::time::Instant; let mios = HashMapped; // HashMap"),
        [""; 0]
    );
}

#[test]
fn tls_outside_its_own_modules_is_found() {
    assert_eq!(problems("driver/mod.rs", "use rustls::Stream;").len(), 1);
    assert_eq!(problems("https/mod.rs", "use rustls::Stream; use std::fs;"), [""; 0]);
}

#[test]
fn long_files_are_found() {
    assert_eq!(problems("driver/mod.rs", &"\n".repeat(LINES_MAX + 1)).len(), 1);
    assert_eq!(problems("driver/mod.rs", &"\n".repeat(LINES_MAX)), [""; 0]);
}
