//! The output of `check-config --show`: the configuration as JSON, with all defaults filled in and the passwords hidden.

use std::path::Path;

use serde_json::Value;

use super::secrets::stand_in;
use crate::config;
use crate::driver::disk::files;
use crate::limits::CONFIG_FILE_MAX;
use crate::text::passwords;

/// Returns the configuration at `path` as JSON with its defaults, or `None` if it is not valid. `node` is the default
/// for the node's name.
pub fn json(path: &Path, node: &str) -> Option<String> {
    let (text, _) = files::read_bounded(path, CONFIG_FILE_MAX).ok()?;
    // A file of secrets that cannot be read here gets a made-up content, so that parsing can go on.
    let mut read = |secret: &str| files::read_secret(secret).or_else(|_| stand_in(path, secret));
    let values = config::effective_values(&text, node, &mut read)?;
    serde_json::to_string_pretty(&without_passwords(values)).ok()
}

/// Hides the passwords in all strings of the value.
fn without_passwords(value: Value) -> Value {
    match value {
        Value::String(text) => passwords::hidden(&text).into(),
        Value::Array(items) => {
            // A list of strings may be a command line, where a password can follow an option.
            let strings: Option<Vec<_>> = items.iter().map(|item| item.as_str().map(Into::into)).collect();
            match strings {
                Some(argv) => passwords::hidden_arguments(&argv).into(),
                None => items.into_iter().map(without_passwords).collect(),
            }
        }
        Value::Object(mut members) => {
            members.values_mut().for_each(|value| *value = without_passwords(value.take()));
            members.into()
        }
        other => other,
    }
}
