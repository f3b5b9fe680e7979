//! Writes options that Traefik lacks as lines of advice: in YAML, in TOML, as flags or as environment variables.
//!
//! Each option is a key with dots and a value, such as `entryPoints.web.allowACMEByPass` and `true`. The items of a list are
//! joined with commas.

/// Lists flags or environment variables under a heading. `section` is where they belong in a compose file: `command` or
/// `environment`. `as_line` formats one option.
pub fn list(
    section: &str,
    options: &[(String, String)],
    as_line: fn(&str, &str) -> String,
    is_in_container: bool,
) -> Vec<String> {
    let (mut lines, indent) = if is_in_container {
        (
            vec!["Give Traefik's service in the compose file these lines:".into(), format!("  {section}:")],
            "    - ",
        )
    } else {
        (vec![format!("Add these options to Traefik's {section}:")], "  ")
    };
    for (key, value) in options {
        lines.push(format!("{indent}{}", as_line(key, value)));
    }
    lines
}

/// Formats an option as a flag, such as `--entrypoints.web.allowacmebypass=true`. The key is put into lower case,
/// except for its second part, which may be a name that the operator has chosen.
pub fn as_flag(key: &str, value: &str) -> String {
    let parts = key
        .split('.')
        .enumerate()
        .map(|(position, part)| if position == 1 { part.into() } else { part.to_lowercase() });
    format!("--{}={value}", Vec::from_iter(parts).join("."))
}

/// Formats an option as an environment variable.
pub fn as_variable(key: &str, value: &str) -> String {
    format!("TRAEFIK_{}={value}", key.to_uppercase().replace('.', "_"))
}

/// Formats the options as nested YAML sections.
pub fn as_yaml(options: &[(String, String)]) -> Vec<String> {
    // `last` has the parts of the previous key.
    let (mut lines, mut last) = (Vec::new(), Vec::new());
    for (key, value) in options {
        let parts = Vec::from_iter(key.split('.'));
        // The sections that this key shares with the previous one are already written.
        let shared = parts.iter().zip(&last).take_while(|(part, earlier)| part == earlier).count();
        for (depth, part) in parts.iter().enumerate().skip(shared) {
            let value =
                if depth + 1 == parts.len() { format!(" {}", literal(key, value)) } else { String::new() };
            lines.push(format!("{}{part}:{value}", "  ".repeat(depth + 1)));
        }
        last = parts;
    }
    lines
}

/// Formats each option as a TOML section with one value.
pub fn as_toml(options: &[(String, String)]) -> Vec<String> {
    let lines = options.iter().flat_map(|(key, value)| {
        let (table, name) = key.rsplit_once('.').unwrap_or_default();
        [format!("  [{table}]"), format!("    {name} = {}", literal(key, value))]
    });
    lines.collect()
}

/// An option's value, written so that it is valid in both YAML and TOML.
fn literal(key: &str, value: &str) -> String {
    match value {
        "true" => value.into(),
        number if key.ends_with("priority") => number.into(),
        // `trustedIPs` is a list. Rust's debug format writes it as `["a", "b"]`, and a text in double quotes.
        list if key.ends_with("IPs") => format!("{:?}", Vec::from_iter(list.split(','))),
        text => format!("{text:?}"),
    }
}
