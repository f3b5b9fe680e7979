//! Takes out of nginx's files what `site_edit.rs` has put in, byte for byte. It only makes the new texts.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use crate::tools::web::servers::adapter::{LineRemoval, SiteEdit};
use crate::tools::web::servers::traces::{Traces, has_line, is_comment};

const LINE: &str = "include /etc/picored-web/nginx.conf;";

/// `None` if there is nothing to take out. A line in another form than picored's own stays, and then so do the pools.
pub fn of(traces: &Traces, web_server: &str) -> Option<LineRemoval> {
    // Several links may lead to one file.
    let paths =
        BTreeSet::from_iter(traces.with_line.iter().map(|path| path.canonicalize().unwrap_or_default()));
    let files = paths.len();
    let edits = Vec::from_iter(paths.into_iter().filter_map(|path| edit(path, web_server)));

    let is_last = edits.len() == files && edits.iter().all(|edit| !has_line(&edit.after));
    let deletions = if is_last { Vec::from_iter(traces.written.iter().cloned()) } else { Vec::new() };
    if edits.is_empty() && deletions.is_empty() {
        return None;
    }
    Some(LineRemoval { web_server: web_server.into(), edits, deletions })
}

fn edit(path: PathBuf, web_server: &str) -> Option<SiteEdit> {
    let before = fs::read_to_string(&path).ok()?;
    let (mut after, mut diff) = (String::new(), String::new());

    for (line, number) in before.split_inclusive('\n').zip(1..) {
        let rest = without_include(line);
        if rest != line {
            diff += &format!("{}, line {number}:\n- {}\n", path.display(), line.trim_end());
            diff.extend(rest.lines().map(|rest| format!("+ {rest}\n")));
        }
        after += &rest;
    }
    (after != before).then(|| SiteEdit {
        web_server: web_server.into(),
        path,
        before,
        after,
        diff,
        obstacle: None,
    })
}

/// The `include` has a line to itself, or was put into one together with a space.
fn without_include(line: &str) -> String {
    if line.trim() == LINE {
        String::new()
    } else if is_comment(line) {
        line.into()
    } else {
        line.replace(&format!(" {LINE}"), "").replace(LINE, "")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::web::servers::traces::HEADING;

    /// Returns the site's file without the line, and whether the pools go too.
    fn taken_out(name: &str, site: &str) -> Option<(String, bool)> {
        let path = std::env::temp_dir().join(format!("picored-removal-{name}-{}", std::process::id()));
        let site = site.replace('@', LINE);
        fs::write(&path, &site).unwrap();

        let mut traces = Traces::default();
        traces.note(&path, &site);
        traces.note("/pools".as_ref(), &format!("{HEADING}.\ninclude /etc/picored-web/nginx-http*.conf;\n"));
        let removal = of(&traces, "nginx");
        fs::remove_file(path).unwrap();

        let LineRemoval { mut edits, deletions, .. } = removal?;
        Some((edits.pop().map_or(site, |edit| edit.after).replace(LINE, "@"), !deletions.is_empty()))
    }

    #[test]
    fn only_the_line_goes_and_a_comment_stays() {
        let site = "server { # é\r\n\t@\r\n\r\n\tlisten 80;\r\n}\n # @\nserver { @listen 81;} server { @ listen 82; }";
        let rest = "server { # é\r\n\r\n\tlisten 80;\r\n}\n # @\nserver {listen 81;} server { listen 82; }";
        assert_eq!(taken_out("all", site), Some((rest.into(), true)));
    }

    #[test]
    fn the_pools_stay_as_long_as_any_line_does() {
        let quoted = "server { include '/etc/picored-web/nginx.conf'; }\n";
        assert_eq!(taken_out("quoted", quoted), None);
        assert_eq!(taken_out("both", &format!("{quoted}@\n")), Some((quoted.into(), false)));
        assert_eq!(taken_out("none", "server { }"), Some(("server { }".into(), true)));
    }
}
