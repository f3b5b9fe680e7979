//! Chooses where to define the *pools*, the connections to other servers that nginx keeps open for the hand-over.
//!
//! They must stand in the `http` block, which picored's line in a `server` block cannot reach. So they get a file of their own, in
//! a folder such as `conf.d` that the `http` block includes.

use std::path::{Path, PathBuf};

use crate::tools::web::facts::FOLDER;
use crate::tools::web::servers::directives::Directive;

/// The path for the file with the pools. `folder` is the one that has nginx's main file.
///
/// It is `None` if nginx lacks picored's line, if it has the pools already, or if the `http` block includes no suitable
/// folder.
pub fn pools_file(http: &Directive, folder: &Path) -> Option<PathBuf> {
    let includes = http.children("include");
    let has_line = http.has(FOLDER);
    let has_pools = includes.iter().any(|one| one.mentions(FOLDER));
    if !has_line || has_pools {
        return None;
    }

    // Look for an include such as `conf.d/*.conf` or `conf.d/*`, whose folder's name ends in `.d`.
    let patterns = includes.iter().map(|one| one.word(1).trim_end_matches(".conf"));
    let included =
        patterns.filter_map(|pattern| pattern.strip_suffix("/*")).find(|name| name.ends_with(".d"))?;
    Some(folder.join(included).join("picored.conf"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::host::place::Place;
    use crate::tools::web::servers::directives::Syntax;
    use crate::tools::web::servers::reading::ConfigReading;

    #[test]
    fn the_pools_go_into_a_folder_of_the_http_block_once_nginx_has_the_line() {
        let file = std::env::temp_dir().join(format!("picored-pools-{}", std::process::id()));
        for (http, expected) in [
            (
                "include sites/*; include conf.d/*.conf; server { LINE }",
                Some("/etc/nginx/conf.d/picored.conf"),
            ),
            ("include conf.d/*.conf; server { }", None),
            ("server { LINE include default.d/*.conf; }", None),
            ("include conf.d/*.conf; include /etc/picored-web/nginx-http.conf; server { LINE }", None),
        ] {
            std::fs::write(&file, http.replace("LINE", "include /etc/picored-web/nginx.conf;")).unwrap();
            let http = Directive::read(&mut ConfigReading::new(&Place::Host), &file, Syntax::Nginx);
            assert_eq!(pools_file(&http, "/etc/nginx".as_ref()), expected.map(PathBuf::from));
        }
        std::fs::remove_file(file).unwrap();
    }
}
