//! Takes picored's line out of nginx's files, and the directives that depend on it. A file to which picored has added the
//! line becomes exactly as it was before. This module only makes the new texts, and writes nothing.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use crate::tools::web::servers::adapter::{LineRemoval, SiteEdit};
use crate::tools::web::servers::traces::{NAMED_LOCATION, Traces, has_line};

/// The files that picored's line may include: the one for the hand-over, and the one for the relay alone.
const INCLUDED_FILES: [&str; 2] = ["/etc/picored-web/nginx.conf", "/etc/picored-acme/nginx.conf"];

/// Decides whether a directive is to be removed, given its words without quotes.
type IsUnwanted = fn(&[&str]) -> bool;

/// The changes that take picored's line out, or `None` if there are none. `traces` lists the files that mention
/// picored.
///
/// It first tries to remove only the lines. A line that is written in an unknown form stays. The operator's error pages
/// that lead to picored, and the files that picored has added, are then still needed. So those are removed only if no
/// line is left.
pub fn of(traces: &Traces, web_server: &str) -> Option<LineRemoval> {
    let with_line = real_paths(&traces.with_line);
    let mut edits = edit_all(&with_line, is_line, web_server);
    let mut deletions = Vec::new();

    let is_every_line_gone =
        edits.len() == with_line.len() && edits.iter().all(|edit| !has_line(&edit.after));
    if is_every_line_gone {
        // Start again, and also edit the files that have an error page which leads to picored.
        let paths = &with_line | &real_paths(&traces.with_named_location);
        edits = edit_all(&paths, is_line_or_needs_it, web_server);
        deletions.extend(traces.written.iter().cloned());
    }
    if edits.is_empty() && deletions.is_empty() {
        return None;
    }
    Some(LineRemoval { web_server: web_server.into(), edits, deletions })
}

/// Resolves the links in the paths, so that a file with several links is edited once.
fn real_paths(paths: &BTreeSet<PathBuf>) -> BTreeSet<PathBuf> {
    paths.iter().map(|path| path.canonicalize().unwrap_or_default()).collect()
}

/// Whether a directive is picored's line.
fn is_line(words: &[&str]) -> bool {
    matches!(words, ["include", file] if INCLUDED_FILES.contains(file))
}

/// Whether a directive is picored's line, or an `error_page` that leads to picored's location. Without the line, nginx
/// accepts such a page, but answers 500 once the application fails.
fn is_line_or_needs_it(words: &[&str]) -> bool {
    is_line(words) || matches!(words, ["error_page", .., NAMED_LOCATION])
}

fn edit_all(paths: &BTreeSet<PathBuf>, is_unwanted: IsUnwanted, web_server: &str) -> Vec<SiteEdit> {
    paths.iter().filter_map(|path| edit(path.clone(), is_unwanted, web_server)).collect()
}

/// Removes the unwanted directives from one file's text. `None` if the file cannot be read, or has none of them.
fn edit(path: PathBuf, is_unwanted: IsUnwanted, web_server: &str) -> Option<SiteEdit> {
    let before = fs::read_to_string(&path).ok()?;
    let (mut after, mut diff) = (String::new(), String::new());

    for (line, number) in before.split_inclusive('\n').zip(1..) {
        let rest = without(line, is_unwanted);
        if rest != line {
            diff += &format!("{}, line {number}:\n- {}\n", path.display(), line.trim_end());
            diff.extend(rest.lines().map(|rest| format!("+ {rest}\n")));
        }
        after += &rest;
    }
    if after == before {
        return None;
    }
    Some(SiteEdit { web_server: web_server.into(), path, before, after, diff, obstacle: None })
}

/// One line of a file without the unwanted directives. One space before each goes too, because picored has added that
/// with its line. A line that becomes blank is dropped.
fn without(line: &str, is_unwanted: IsUnwanted) -> String {
    let (code, comment) = line.split_at(line.find('#').unwrap_or(line.len()));
    let mut rest = String::new();

    for piece in code.split_inclusive([';', '{', '}']) {
        let words = piece.strip_suffix(';').unwrap_or_default().split_whitespace();
        if is_unwanted(&Vec::from_iter(words.map(|word| word.trim_matches(['"', '\''])))) {
            let space = &piece[..piece.len() - piece.trim_start().len()];
            rest += space.trim_suffix(' ');
        } else {
            rest += piece;
        }
    }
    rest += comment;

    if rest != line && rest.trim().is_empty() { String::new() } else { rest }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::web::servers::traces::HEADING;

    const LINE: &str = "include /etc/picored-web/nginx.conf;";

    /// Returns the site's file without the line, and whether the pools go too.
    fn taken_out(name: &str, site: &str) -> Option<(String, bool)> {
        let path = std::env::temp_dir().join(format!("picored-removal-{name}-{}", std::process::id()));
        let site = site.replace('$', LINE);
        fs::write(&path, &site).unwrap();

        let mut traces = Traces::default();
        traces.note(&path, &site);
        traces.note("/pools".as_ref(), &format!("{HEADING}.\ninclude /etc/picored-web/nginx-http*.conf;\n"));
        let removal = of(&traces, "nginx");
        fs::remove_file(path).unwrap();

        let LineRemoval { mut edits, deletions, .. } = removal?;
        Some((edits.pop().map_or(site, |edit| edit.after).replace(LINE, "$"), !deletions.is_empty()))
    }

    #[test]
    fn only_the_line_goes_and_a_comment_stays() {
        let site = "server { # é\r\n\t$\r\n\r\n\tlisten 80;\r\n}\n # $\nserver { $listen 81;} server { $ listen 82; }";
        let rest = "server { # é\r\n\r\n\tlisten 80;\r\n}\n # $\nserver {listen 81;} server { listen 82; }";
        assert_eq!(taken_out("all", site), Some((rest.into(), true)));
    }

    #[test]
    fn a_line_that_was_written_by_hand_goes_too() {
        let site = "server { include  '/etc/picored-web/nginx.conf' ; # ours\n include \"/etc/picored-acme/nginx.conf\";\n}";
        assert_eq!(taken_out("by-hand", site), Some(("server { # ours\n}".into(), true)));
    }

    #[test]
    fn an_error_page_that_leads_to_picored_goes_with_the_last_line() {
        let site = "$\nlocation / {\n error_page 502 504 = @picored;\n error_page 404 @picored2; }";
        assert_eq!(
            taken_out("page", site),
            Some(("location / {\n error_page 404 @picored2; }".into(), true))
        );
    }

    #[test]
    fn the_pools_and_error_pages_stay_as_long_as_any_line_does() {
        let unknown = "server { include /etc/picored-web/nginx.con[f]; error_page 502 = @picored; }\n";
        assert_eq!(taken_out("unknown", unknown), None);
        assert_eq!(taken_out("both", &format!("{unknown}$\n")), Some((unknown.into(), false)));
        assert_eq!(taken_out("none", "server { }"), Some(("server { }".into(), true)));
    }
}
