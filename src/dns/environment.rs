//! The environment variables of `picored-dns`: the operator's settings, and the `PICORED_*` variables from the daemon.

use std::collections::BTreeMap;

pub struct Environment(BTreeMap<String, String>);

impl Environment {
    pub fn of_process() -> Self {
        let text = |value: std::ffi::OsString| value.to_string_lossy().into_owned();
        Self(std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect())
    }

    #[cfg(test)]
    pub fn of(pairs: &[(&str, &str)]) -> Self {
        Self(pairs.iter().map(|&(name, value)| (name.into(), value.into())).collect())
    }

    /// The value of a variable. An empty variable counts as unset.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.even_if_empty(name).filter(|value| !value.is_empty())
    }

    /// The value of a variable. Unlike [`Environment::get`], this tells an empty variable from an unset one.
    pub fn even_if_empty(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The words of a variable, which are separated by white space.
    pub fn list(&self, name: &str) -> Vec<&str> {
        self.get(name).unwrap_or_default().split_ascii_whitespace().collect()
    }

    /// Whether the variable is `1`.
    pub fn is_on(&self, name: &str) -> bool {
        self.get(name) == Some("1")
    }
}
