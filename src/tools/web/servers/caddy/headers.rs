//! Finds the response headers that the operator's Caddyfile sets, which picored's files for Caddy must take into account.
//!
//! `header X-Frame-Options DENY` sets one, and `header { … }` sets one in each line of its block.

use std::collections::BTreeSet;

use crate::tools::web::servers::adapter::is_header_name;
use crate::tools::web::servers::directives::Directive;

/// The words that [`names`] leaves out. `defer` and `match` are keywords of a `header` block, and only look like names.
/// `Set-Cookie` may rightly occur several times in a response.
const LEFT_OUT: [&str; 3] = ["Defer", "Match", "Set-Cookie"];

/// The names of the headers that any `header` directive in the Caddyfile sets.
pub fn names(tree: &Directive) -> BTreeSet<String> {
    let mut words = Vec::new();
    for header in tree.find("header") {
        // The name is the first argument, unless that is a matcher such as `@api`, `/path` or `*`.
        words.extend(
            [header.word(1), header.word(2)].into_iter().find(|word| !word.starts_with(['@', '/', '*'])),
        );
        words.extend(header.block.iter().map(|field| field.word(0)));
    }
    // `+Name` adds a value to a header, and a name may end with a colon.
    let names = words.into_iter().map(|word| word.trim_start_matches('+').trim_end_matches(':'));
    let names = names.filter(|name| is_header_name(name)).map(as_in_go);
    names.filter(|name| !LEFT_OUT.contains(&name.as_str())).collect()
}

/// A header's name as Go spells it, such as `X-Xss-Protection`. picored's files use the name in Caddy's placeholders,
/// which need this spelling.
fn as_in_go(name: &str) -> String {
    let parts = name.split_inclusive('-').map(|part| part[..1].to_uppercase() + &part[1..].to_lowercase());
    parts.collect()
}
