//! The messages between the daemon and the children of `tools/upkeep/`.

use core::fmt;
use core::net::IpAddr;

use crate::encoding::names::names;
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

names! {
    /// The output of a child that keeps the web server's marks or files current. After a failure, it prints the reason instead.
    pub enum UpkeepResult {
        /// Nothing has changed that would make a test of the hand-over end differently.
        Current = "current",
        Updated = "updated",
        /// A set-up is running, or the daemon has not answered. The child must run again.
        Postponed = "postponed",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_question_reads_back() {
        for (current, peers) in [("198.51.100.7", PeerView::Lost), ("2001:db8::e", PeerView::Alone)] {
            let question = AddressQuestion { current: current.parse().unwrap(), peers };
            assert_eq!(AddressQuestion::read(&question.to_string()), Some(question));
        }
    }
}
