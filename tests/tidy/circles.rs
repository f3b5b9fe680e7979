//! No files may use each other in a circle. A file may use what its parent modules define, as with `impl Agent`.

use std::collections::{BTreeMap, BTreeSet};

use crate::tokens::{paths, tokens, without_tests};

/// A module's path below the crate.
type Module = Vec<String>;
/// The tokens of each module's file, without its tests.
type Tree = BTreeMap<Module, Vec<String>>;
type Uses = BTreeMap<Module, BTreeSet<Module>>;

/// Describes one circle of files, if there is any. `files` has the modules and their source.
pub fn circle(files: &[(Module, String)]) -> Option<String> {
    find_circle(uses(files))
}

/// The same for the folders directly in `module`, each taken as a whole.
pub fn circle_of_folders(files: &[(Module, String)], module: &str) -> Option<String> {
    let folder = |path: &Module| path.get(..2).filter(|start| start[0] == module).map(<[_]>::to_vec);
    let mut folders = Uses::new();
    for (file, used) in uses(files) {
        let Some(from) = folder(&file) else { continue };
        folders
            .entry(from.clone())
            .or_default()
            .extend(used.iter().filter_map(folder).filter(|to| *to != from));
    }
    find_circle(folders)
}

fn uses(files: &[(Module, String)]) -> Uses {
    let tree: Tree =
        files.iter().map(|(module, text)| (module.clone(), without_tests(&tokens(text)))).collect();
    tree.keys().map(|from| (from.clone(), used_by(&tree, from))).collect()
}

fn find_circle(mut uses: Uses) -> Option<String> {
    // What remains without the files that use nothing leads into a circle.
    while let Some((end, _)) = uses.iter().find(|(_, used)| used.iter().all(|to| !uses.contains_key(to))) {
        uses.remove(&end.clone());
    }
    let mut walk = vec![uses.keys().next()?];
    loop {
        let next = uses[*walk.last()?].iter().find(|to| uses.contains_key(*to))?;
        let again = walk.iter().position(|seen| *seen == next);
        walk.push(next);
        if let Some(start) = again {
            return Some(
                walk[start..].iter().map(|module| module.join("::")).collect::<Vec<_>>().join(" uses "),
            );
        }
    }
}

fn used_by(tree: &Tree, from: &Module) -> BTreeSet<Module> {
    let used = paths(&tree[from]).into_iter().filter_map(|path| defined_in(tree, from, &path));
    used.filter(|to| !from.starts_with(to)).collect()
}

/// The module that defines what `path` means in `from`. It follows re-exports.
fn defined_in(tree: &Tree, from: &Module, path: &[String]) -> Option<Module> {
    let mut module = from.clone();
    for (index, part) in path.iter().enumerate().filter(|_| path.len() > 1) {
        let child = [&module[..], core::slice::from_ref(part)].concat();
        match part.as_str() {
            "crate" => module.clear(),
            "super" => drop(module.pop()),
            "self" => {}
            _ if tree.contains_key(&child) => module = child,
            _ if index == 0 => return None,
            _ => {
                let import =
                    imports(tree.get(&module)?).into_iter().find(|import| import.last() == Some(part));
                return import.map_or(Some(module.clone()), |import| defined_in(tree, &module, &import));
            }
        }
    }
    Some(module)
}

fn imports(code: &[String]) -> Vec<Vec<String>> {
    let statements = code.split(|token| token == "use").skip(1);
    statements.flat_map(|rest| paths(rest.split(|token| token == ";").next().unwrap_or_default())).collect()
}

#[test]
fn circles_are_found_through_re_exports_but_not_through_parents() {
    let circle_with = |second: &str| {
        let files =
            [("a", "mod b; mod c; use b::B; struct A;"), ("a b", "use super::c::C;"), ("a c", second)];
        circle(&files.map(|(module, text)| (module.split(' ').map(Into::into).collect(), text.into())))
    };
    for bad in ["use super::b::B;", "use crate::a::{A, B};", "fn f() { super::b::f() }"] {
        assert_eq!(circle_with(bad).as_deref(), Some("a::b uses a::c uses a::b"), "{bad}");
    }
    for good in ["use super::A;", "// use super::b::B;", "#[cfg(test)] mod tests { use super::b::B; }"] {
        assert_eq!(circle_with(good), None, "{good}");
    }
}

#[test]
fn folders_can_form_a_circle_although_their_files_do_not() {
    let files = [
        ("a", ""),
        ("a b", ""),
        ("a c", ""),
        ("a b x", "use crate::a::c::C;"),
        ("a c y", "use crate::a::b::B;"),
    ];
    let files = files.map(|(module, text)| (module.split(' ').map(Into::into).collect(), text.into()));
    assert_eq!(circle(&files), None);
    assert_eq!(circle_of_folders(&files, "a").as_deref(), Some("a::b uses a::c uses a::b"));
    assert_eq!(circle_of_folders(&files[..4], "a"), None);
}
