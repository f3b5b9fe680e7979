//! Adds picored's line to the operator's own `server` blocks of nginx. It only makes the new texts.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use super::directives::{Directive, Place};
use super::plan::Plan;
use super::web_servers::WebServers;

const LINE: &str = "include /etc/picored-web/nginx.conf;";
/// How many lines a diff shows after the new one.
const CONTEXT: usize = 2;

/// One file with the line in each block that needs it.
pub struct SiteEdit {
    /// Without links, so that the one in `sites-enabled` stays a link.
    pub path: PathBuf,
    pub before: String,
    pub after: String,
    pub diff: String,
    /// A block would lose the `error_page` of the `http` block.
    pub hides_pages: bool,
}

impl SiteEdit {
    /// Leaves out a file that is not UTF-8, because its positions are unsure.
    pub fn all(plan: &Plan) -> Vec<Self> {
        let names = plan.sites.iter().flat_map(|site| site.names.iter().chain(&site.aliases));
        let web_servers = WebServers::read();
        let blocks = web_servers.lacking_line(&Vec::from_iter(names.map(String::as_str)));

        let hides_pages = blocks.iter().any(|block| web_servers.inherits_error_pages(block));
        Self::of(&blocks).into_iter().map(|edit| Self { hides_pages, ..edit }).collect()
    }

    fn of(blocks: &[&Directive]) -> Vec<Self> {
        let mut places: BTreeMap<PathBuf, Vec<usize>> = BTreeMap::new();
        for Place { file, bytes_left } in blocks.iter().filter_map(|block| block.place.as_ref()) {
            places.entry(file.canonicalize().unwrap_or_default()).or_default().push(*bytes_left);
        }
        places.into_iter().filter_map(|(path, ends)| Self::new(path, ends)).collect()
    }

    fn new(path: PathBuf, mut bytes_left: Vec<usize>) -> Option<Self> {
        let before = fs::read_to_string(&path).ok()?;
        // A file may be included twice.
        bytes_left.sort_by(|a, b| b.cmp(a));
        bytes_left.dedup();

        let (mut after, mut diff, mut copied) = (String::new(), String::new(), 0);
        for left in bytes_left {
            let (head, rest) = before.split_at_checked(before.len().checked_sub(left)?)?;
            head.strip_suffix('{')?;
            let (skipped, addition) = addition(rest);

            after += &before[copied..head.len() + skipped];
            after += &addition;
            copied = head.len() + skipped;

            diff += &format!("{}, line {}:\n", path.display(), head.lines().count());
            diff += &format!("  {}\n+ {}\n", head.lines().next_back()?, addition.trim_end());
            diff.extend(rest[skipped..].lines().take(CONTEXT).map(|line| format!("  {line}\n")));
        }
        after += &before[copied..];
        Some(Self { path, before, after, diff, hides_pages: false })
    }
}

/// How many bytes of a block to pass over, and the text to insert there. It takes the indentation and the line ending.
fn addition(block: &str) -> (usize, String) {
    let mut lines = block.split_inclusive('\n');
    let first = lines.next().unwrap_or_default();
    if !first.trim().is_empty() && !first.trim().starts_with('#') {
        return (0, format!(" {LINE}"));
    }

    let next = lines.find(|line| !line.trim().is_empty()).unwrap_or_default();
    let indentation = &next[..next.len() - next.trim_start().len()];
    let ending = if first.ends_with("\r\n") { "\r\n" } else { "\n" };
    (first.len(), format!("{indentation}{LINE}{ending}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_goes_first_into_each_block_of_the_site_and_the_rest_stays() {
        let file = "http { # é server {\n\
                    server { # the site\r\n\r\nLINE\tserver_name www.a.test A.test;\r\n}\r\n\
                    server { server_name b.test; }\n\
                    server { server_name a.test; include /etc/picored-acme/nginx.conf; }\n\
                    server {INLINE if ($host = a.test) { return 301; } server_name a.test; }\n}";
        let path = std::env::temp_dir().join(format!("picored-edit-{}", std::process::id()));
        let before = file.replace("INLINE", "").replace("LINE", "");
        fs::write(&path, &before).unwrap();

        let edits = SiteEdit::of(&WebServers::at(&path, "/none".as_ref()).lacking_line(&["a.test"]));
        fs::remove_file(path).unwrap();

        let [edit] = &edits[..] else { panic!("there is one file") };
        let expected = file.replace("{INLINE", "{ @").replace("\r\nLINE", "\t@\r\n\r\n").replace('@', LINE);
        assert_eq!((&edit.before, &edit.after), (&before, &expected));
    }
}
