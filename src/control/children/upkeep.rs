//! The messages between the daemon and the children of `tools/upkeep/`.

use core::fmt;
use core::net::IpAddr;

use crate::safety::changing_address::PeerView;

/// The input of the child that looks for this server's new address. If the child finds one, it prints only that address.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct AddressQuestion {
    /// The address that the daemon uses now.
    pub current: IpAddr,
    pub peers: PeerView,
}

impl AddressQuestion {
    pub fn read(text: &str) -> Option<Self> {
        let (current, peers) = text.split_once(' ')?;
        Some(Self { current: current.parse().ok()?, peers: PeerView::parse(peers)? })
    }
}

impl fmt::Display for AddressQuestion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.current, self.peers.as_str())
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
        for (current, peers) in [("198.51.100.7", PeerView::Lost), ("2001:db8::e", PeerView::Alone)] {
            let question = AddressQuestion { current: current.parse().unwrap(), peers };
            assert_eq!(AddressQuestion::read(&question.to_string()), Some(question));
        }
        let outdated = WebFilesState::Outdated("nginx has refused them".into());
        for state in [WebFilesState::Current, WebFilesState::Updated, WebFilesState::Postponed, outdated] {
            assert_eq!(WebFilesState::read(state.text()), state);
        }
    }
}
