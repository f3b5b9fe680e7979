//! Adds picored's line to the operator's own `server` blocks of nginx. It only makes the new texts.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use super::flaws::inherits_error_pages;
use crate::tools::web::servers::adapter::{SiteEdit, WebInstance};
use crate::tools::web::servers::directives::{BlockStart, Directive};

/// picored's line.
const LINE: &str = "include /etc/picored-web/nginx.conf;";
/// How many lines a diff shows after the new one.
const CONTEXT: usize = 2;

/// The reason not to add the line to a block that inherits error pages from `http`.
const HIDES_PAGES: &str = "picored's line would hide the error_page of nginx's http block. Repeat that in the site's server blocks.";

/// Where and how picored's line goes into a block.
struct Insertion {
    /// The number of bytes between the opening brace and the new text.
    offset: usize,
    /// The text to insert.
    text: String,
}

/// The edits that add picored's line to the blocks for these host names, one for each file. A file that is not UTF-8 is
/// left out, because the positions in it are unreliable.
pub fn all(http: &Directive, names: &[&str], instance: &WebInstance) -> Vec<SiteEdit> {
    let mut blocks = lacking_line(http, names);
    blocks.retain(|block| gets_visitors(block, instance));
    let hides_pages = blocks.iter().any(|block| inherits_error_pages(http, block));
    let obstacle = if hides_pages { Some(HIDES_PAGES) } else { None };

    // Group the blocks by their file. A block's position is the number of bytes between its opening brace and the
    // file's end.
    let mut starts: BTreeMap<PathBuf, Vec<usize>> = BTreeMap::new();
    for BlockStart { file, bytes_left } in blocks.iter().filter_map(|block| block.start.as_ref()) {
        starts.entry(file.canonicalize().unwrap_or_default()).or_default().push(*bytes_left);
    }
    let edits = starts.into_iter().filter_map(|(path, bytes_left)| edit(path, bytes_left));
    edits.map(|edit| SiteEdit { web_server: instance.name.clone(), obstacle, ..edit }).collect()
}

/// The `server` blocks that have one of the host names, and include no file of picored's.
fn lacking_line<'a>(http: &'a Directive, names: &[&str]) -> Vec<&'a Directive> {
    let mut servers = http.children("server");
    servers.retain(|server| has_any_name(server, names) && !server.has("/etc/picored-"));
    servers
}

/// Whether the block's `server_name` has one of the host names.
fn has_any_name(server: &Directive, names: &[&str]) -> bool {
    let words = server.children("server_name").into_iter().flat_map(|list| &list.words[1..]);
    words
        .map(|word| word.trim_matches(['"', '\'', '.']).to_ascii_lowercase())
        .any(|word| names.contains(&&*word))
}

/// Whether visitors arrive at this block directly.
///
/// With a hosting control panel, the block for port 443 may pass each request on to an inner block. The inner block
/// must not get the line. A request that another server has handed over would reach it from this machine, and be
/// refused as forged.
fn gets_visitors(server: &Directive, instance: &WebInstance) -> bool {
    let listens = server.children("listen");
    listens.is_empty() || listens.iter().any(|listen| is_for_visitors(listen, instance))
}

/// Whether visitors arrive at the socket of this `listen` directive.
fn is_for_visitors(listen: &Directive, instance: &WebInstance) -> bool {
    let socket = listen.word(1).trim_matches(['"', '\'']);
    let port = socket.rsplit(':').next().and_then(|port| port.parse().ok()).unwrap_or(80);
    let is_local = ["127.", "localhost", "[::1]", "unix:"].iter().any(|start| socket.starts_with(start));

    // The site's own port counts even at a local address, because a tunnel on this machine brings visitors there.
    let is_sites_port = port == 443 || Some(port) == instance.port;
    // In a container, plain HTTP may have any port.
    let may_be_plain_http = port == 80 || instance.place.is_container();
    is_sites_port || (may_be_plain_http && !is_local)
}

/// Adds the line to one file. `bytes_left` has the start of each block, counted from the file's end.
fn edit(path: PathBuf, mut bytes_left: Vec<usize>) -> Option<SiteEdit> {
    let before = fs::read_to_string(&path).ok()?;
    // Put the blocks into the order of the file. A block is listed twice if its file is included twice.
    bytes_left.sort_by(|a, b| b.cmp(a));
    bytes_left.dedup();

    // `copied` is the number of bytes of `before` that are in `after` already.
    let (mut after, mut diff, mut copied) = (String::new(), String::new(), 0);
    for left in bytes_left {
        let (head, rest) = before.split_at_checked(before.len().checked_sub(left)?)?;
        // The position must follow an opening brace. Otherwise the file is not as it was when it was parsed.
        if !head.ends_with('{') {
            return None;
        }
        let Insertion { offset, text } = insertion(rest);

        after += &before[copied..head.len() + offset];
        after += &text;
        copied = head.len() + offset;

        diff += &format!("{}, line {}:\n", path.display(), head.lines().count());
        diff += &format!("  {}\n+ {}\n", head.lines().next_back()?, text.trim_end());
        diff.extend(rest[offset..].lines().take(CONTEXT).map(|line| format!("  {line}\n")));
    }
    after += &before[copied..];
    Some(SiteEdit { web_server: String::new(), path, before, after, diff, obstacle: None })
}

/// Places the line first in a block, with the block's indentation and line ending. `block` is the text after the opening
/// brace.
fn insertion(block: &str) -> Insertion {
    let mut lines = block.split_inclusive('\n');
    let first = lines.next().unwrap_or_default();
    // If a directive follows the brace on the same line, picored's line goes there too.
    if !first.trim().is_empty() && !first.trim().starts_with('#') {
        return Insertion { offset: 0, text: format!(" {LINE}") };
    }

    let next = lines.find(|line| !line.trim().is_empty()).unwrap_or_default();
    let indentation = &next[..next.len() - next.trim_start().len()];
    let ending = if first.ends_with("\r\n") { "\r\n" } else { "\n" };
    Insertion { offset: first.len(), text: format!("{indentation}{LINE}{ending}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::host::place::Place;
    use crate::tools::web::servers::directives::Syntax;
    use crate::tools::web::servers::reading::ConfigReading;

    #[test]
    fn the_line_goes_first_into_each_block_of_the_site_and_the_rest_stays() {
        let file = "http { # é server {\n\
                    server { # the site\r\n\r\nLINE\tserver_name www.a.test A.test;\r\n}\r\n\
                    server { server_name b.test; }\n\
                    server { server_name a.test; listen 8080; listen [::]:8080; listen 127.0.0.1:80; listen unix:/s; }\n\
                    server {INLINE server_name a.test; listen 127.0.0.1:443 ssl; }\n\
                    server {INLINE server_name a.test; listen 192.0.2.1; }\n\
                    server { server_name a.test; include /etc/picored-acme/nginx.conf; }\n\
                    server {INLINE if ($host = a.test) { return 301; } server_name a.test; }\n}";
        let path = std::env::temp_dir().join(format!("picored-edit-{}", std::process::id()));
        let before = file.replace("INLINE", "").replace("LINE", "");
        fs::write(&path, &before).unwrap();

        let tree = Directive::read(&mut ConfigReading::new(&Place::Host), &path, Syntax::Nginx);
        let edits = all(&tree.block[0], &["a.test"], &WebInstance::default());
        fs::remove_file(path).unwrap();

        let [edit] = &edits[..] else { panic!("there is one file") };
        let expected = file.replace("{INLINE", "{ @").replace("\r\nLINE", "\t@\r\n\r\n").replace('@', LINE);
        assert_eq!((&edit.before, &edit.after), (&before, &expected));
    }
}
