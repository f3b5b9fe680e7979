//! The reasons why a write may still reach the old primary during a promotion, and what the operator can do about each.
//!
//! After the freeze, the primary waits for the requests that began earlier, which is called the *drain*. These
//! obstacles keep the drain from ending safely.

use core::fmt;
use core::net::IpAddr;
use std::io;

use crate::driver::disk::files;

/// A reason why a write may still arrive. The variants go from the least to the most serious, and the most serious one is
/// reported.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DrainObstacle {
    /// A TCP connection of this client has a request under way.
    Request(IpAddr),
    /// A TCP connection of this client has survived our attempt to close it, and is not idle.
    Unclosed(IpAddr),
    /// Some datagrams were not seen, so HTTP/3 may not have been idle.
    MissedDatagrams,
    /// This client still uses an HTTP/3 connection from before the freeze.
    Http3(IpAddr),
    /// The process that takes the connections to this port was not found.
    HiddenServer { port: u16 },
    /// The kernel does not show the connections, for this reason.
    Unreadable(String),
}

impl DrainObstacle {
    /// Whether closing the TCP connections removes this obstacle.
    pub fn ends_by_closing(&self) -> bool {
        matches!(self, Self::Request(_))
    }

    /// The obstacle as a message for the operator, with what to do next.
    pub fn with_advice(&self) -> String {
        let advice = match self {
            Self::Request(_) | Self::Unclosed(_) | Self::MissedDatagrams | Self::Http3(_) => {
                "Run `picored maint on` there, and try again when its visitors have left"
            }
            Self::HiddenServer { .. } | Self::Unreadable(_) => {
                "Run `picored maint on` there, and let the uploads finish before you force the promotion"
            }
        };
        format!("{self}. {advice}")
    }
}

impl From<io::Error> for DrainObstacle {
    fn from(error: io::Error) -> Self {
        Self::Unreadable(files::reason(&error).to_string())
    }
}

impl fmt::Display for DrainObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Request(client) => write!(f, "a request from {client} is still under way"),
            Self::Unclosed(client) => {
                write!(
                    f,
                    "{client} may still be uploading, and the kernel does not let picored close that connection"
                )
            }
            Self::MissedDatagrams => {
                write!(f, "there is too much UDP traffic to tell whether HTTP/3 uploads have ended")
            }
            Self::Http3(client) => write!(f, "{client} may still be uploading over HTTP/3"),
            Self::HiddenServer { port } => {
                write!(
                    f,
                    "picored cannot find the program that serves port {port}, so it cannot wait for uploads"
                )
            }
            Self::Unreadable(why) => {
                write!(
                    f,
                    "picored cannot list the web server's connections ({why}), so it cannot wait for uploads"
                )
            }
        }
    }
}
