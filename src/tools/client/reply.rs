//! One line of JSON from the daemon's control socket, kept both as text and parsed.

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::failure::Failure;
use crate::driver::os::exit;
use crate::encoding::json;
use crate::tags::is_too_old;

/// One line from the daemon.
#[derive(Debug)]
pub struct Reply {
    /// The text as it was received, which `--json` prints.
    pub line: String,
    /// The same line, parsed. It is always a JSON object.
    pub value: Value,
}

impl Reply {
    pub fn new(line: String) -> Result<Self, Failure> {
        match json::read(&line) {
            Ok(value @ Value::Object(_)) => Ok(Self { line, value }),
            Ok(_) => Err(invalid("not a JSON object")),
            Err(error) => Err(invalid(&error.to_string())),
        }
    }

    /// Rejects a reply that lacks `field`. [`Self::parse`] gives a missing field its default, which may look like
    /// success: a missing `code` would become 0.
    pub fn require(self, field: &str) -> Result<Self, Failure> {
        if self.value[field].is_null() {
            return Err(invalid(&format!("missing field `{field}`")));
        }
        Ok(self)
    }

    /// The message for the operator if this is the status of a daemon that is too old. Its fields would be misread.
    pub fn too_old(&self) -> Option<String> {
        let version = self.value["version"].as_str().filter(|version| is_too_old(version))?;
        Some(format!(
            "the running daemon has version {version}, which is too old for this command; run `picored restart`"
        ))
    }

    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        if let Some(text) = self.too_old() {
            return Err(Failure::new(exit::REFUSED, text));
        }
        json::read(&self.line).map_err(|error| invalid(&error.to_string()))
    }
}

fn invalid(error: &str) -> Failure {
    Failure::new(exit::SYSTEM, format!("invalid answer from the daemon: {error}"))
}
