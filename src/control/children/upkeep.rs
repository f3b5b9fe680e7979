//! The messages between the daemon and the children of `tools/upkeep/`.

use core::fmt;
use core::net::IpAddr;

/// The input of the child that looks for this server's new address. If the child finds one, it prints only that address.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct AddressQuestion {
    /// The address that the daemon uses now.
    pub current: IpAddr,
    /// Set if another server runs, and so can test a new address before it is published.
    pub has_peers: bool,
}

const ALONE: &str = " alone";

impl AddressQuestion {
    pub fn read(text: &str) -> Option<Self> {
        let current = text.trim_end_matches(ALONE).parse().ok()?;
        Some(Self { current, has_peers: !text.ends_with(ALONE) })
    }
}

impl fmt::Display for AddressQuestion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.current, if self.has_peers { "" } else { ALONE })
    }
}

/// The output of the child that keeps picored's files for the web server current.
#[derive(Clone, Debug, PartialEq)]
pub enum WebFilesState {
    /// Nothing had to change, or picored does not update the files by itself.
    Current,
    /// The files have changed, and the web server has loaded them.
    Updated,
    /// An install or a deploy is running, so nothing was tried.
    Postponed,
    /// The files are out of date. The text says why they were not updated.
    Outdated(String),
}

impl WebFilesState {
    /// Any text that is not one of the three words explains a failure.
    pub fn read(text: &str) -> Self {
        match text.trim_end() {
            "" => Self::Current,
            "updated" => Self::Updated,
            "postponed" => Self::Postponed,
            why => Self::Outdated(why.into()),
        }
    }

    pub fn text(&self) -> &str {
        match self {
            Self::Current => "",
            Self::Updated => "updated",
            Self::Postponed => "postponed",
            Self::Outdated(why) => why,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_messages_read_back() {
        for (current, has_peers) in [("198.51.100.7", true), ("2001:db8::e", false)] {
            let question = AddressQuestion { current: current.parse().unwrap(), has_peers };
            assert_eq!(AddressQuestion::read(&question.to_string()), Some(question));
        }
        let outdated = WebFilesState::Outdated("nginx has refused them".into());
        for state in [WebFilesState::Current, WebFilesState::Updated, WebFilesState::Postponed, outdated] {
            assert_eq!(WebFilesState::read(state.text()), state);
        }
    }
}
