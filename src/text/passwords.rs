//! Hides the passwords that operators write into URLs, arguments and `env`, before a text is shown or logged.

/// Shown instead of a secret.
pub const MASK: &str = "********";

/// Whether a variable, an option or a parameter with this name holds a secret. A name that ends in `file`, such as
/// `TOKEN_FILE`, holds only a path.
pub fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    // Short words count only as a whole word of the name, so that `keyboard` is no secret. Long ones count anywhere.
    let is_word = |word: &str| ["key", "apikey", "pass", "pwd", "pw", "tsig", "auth"].contains(&word);
    let parts = ["password", "passwd", "secret", "token", "authorization"];
    let has_part = parts.iter().any(|part| name.contains(part));
    (has_part || name.split(['_', '-']).any(is_word)) && !name.ends_with("file")
}

/// Hides the password in `scheme://user:password@host`, and the value in `NAME=VALUE` if the name suggests a secret.
pub fn hidden(text: &str) -> String {
    text.split_inclusive([' ', '"', '\n']).map(hidden_in_word).collect()
}

/// Like [`hidden`], for one word, which may end with the space, quote or newline that follows it.
fn hidden_in_word(word: &str) -> String {
    let (word, end) = word.split_at(word.trim_end_matches([' ', '"', '\n']).len());
    let masked = without_password(word);
    let parts = masked.as_deref().unwrap_or(word).split_inclusive(['?', '&']);
    parts.map(hidden_in_parameter).collect::<String>() + end
}

/// The URL with its password hidden, or `None` if it has none.
fn without_password(url: &str) -> Option<String> {
    let after_scheme = url.find("://")? + 3;
    // The first `:`, `/` or `[` after the scheme. Only if it is a colon can a password follow.
    let colon = after_scheme + url[after_scheme..].find([':', '/', '['])?;
    // A password may itself have an `@` or a `/`, so it ends at the last `@`.
    let at = url.rfind('@').filter(|&at| at > colon && url[colon..].starts_with(':'))?;

    // In `https://host:8080/a@b`, the colon begins a port, and the `@` belongs to the path.
    let is_port = url[colon + 1..at].split_once('/').is_some_and(|(port, _)| port.parse::<u16>().is_ok());
    if is_port { None } else { Some(format!("{}{MASK}{}", &url[..=colon], &url[at..])) }
}

/// `NAME=VALUE` with the value hidden, if the name suggests a secret. It may end with the `&` of a query.
fn hidden_in_parameter(part: &str) -> String {
    match part.split_once('=') {
        Some((name, value)) if is_secret(name) && !value.trim_end_matches('&').is_empty() => {
            format!("{name}={MASK}{}", if value.ends_with('&') { "&" } else { "" })
        }
        _ => part.to_owned(),
    }
}

/// A program's arguments with [`hidden`] applied. It also hides the value of an option such as `--password`, and what
/// follows the colon in `-u user:password` or in `-H 'Authorization: …'`.
pub fn hidden_arguments(argv: &[Box<str>]) -> Vec<String> {
    // The previous argument, which may be the option whose value comes next.
    let mut previous = "";
    let mut shown = Vec::new();
    for argument in argv {
        let follows_option = previous.starts_with('-');
        let is_login = ["-u", "-a", "--user", "--proxy-user"].contains(&previous);
        let is_option_or_path = argument.starts_with(['-', '/']);
        let is_secret_value = follows_option && is_secret(previous) && !is_option_or_path;
        let name_and_secret =
            argument.split_once(':').filter(|(name, _)| is_login || (follows_option && is_secret(name)));
        shown.push(match name_and_secret {
            Some((user, _)) => format!("{user}:{MASK}"),
            None if is_secret_value => MASK.into(),
            None => hidden(argument),
        });
        // An option such as `--password=x` has its value already, so the next argument does not belong to it.
        previous = if argument.contains('=') { "" } else { argument };
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_hidden_and_the_rest_stays() {
        for (text, shown) in [
            ("see https://me:s3same@shop.test/health now", "see https://me:********@shop.test/health now"),
            ("\"http://me:p@ss/w@[::1]:80/\" is wrong", "\"http://me:********@[::1]:80/\" is wrong"),
            ("/health?user=me&api_key=abc&x=1", "/health?user=me&api_key=********&x=1"),
            ("--password=abc PGPASSWORD=def", "--password=******** PGPASSWORD=********"),
        ] {
            assert_eq!(hidden(text), shown);
        }
        for text in [
            "https://shop.test:8443/@me",
            "http://[::1]/a@b",
            "me@example.com a=b",
            "DNS_KEY_FILE=/k",
            "ü://ü",
        ] {
            assert_eq!(hidden(text), text);
        }
    }

    #[test]
    fn an_argument_after_a_telling_option_is_hidden() {
        let argv = [
            "curl",
            "-u",
            "me:abc",
            "-H",
            "Authorization: Basic def",
            "--password",
            "ghi",
            "--key",
            "/k",
            "x",
        ];
        let shown = hidden_arguments(&argv.map(Into::into)).join(" ");
        assert_eq!(shown, "curl -u me:******** -H Authorization:******** --password ******** --key /k x");
    }
}
