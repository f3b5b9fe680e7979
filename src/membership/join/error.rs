//! Why an attempt to join a server has failed. `status` and the log show the text.

/// Why the lookup of a host name, or the exchange of member lists with a server, has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinError {
    /// The reason, worded for the operator.
    pub text: Box<str>,
    /// The peer took the request, and then hung up or gave a wrong answer. memberlist does that if the request has a wrong
    /// label, the prefix that keeps the traffic of different clusters apart.
    pub is_refusal: bool,
}

impl JoinError {
    /// An error that is not a refusal, such as a timeout or a failed lookup.
    pub(in crate::membership) fn new(text: &str) -> Self {
        Self { text: text.into(), is_refusal: false }
    }

    /// The error for a peer that got the request, but gave no usable answer.
    pub(in crate::membership) fn refusal(reason: &str) -> Self {
        Self { text: format!("it is reachable, but {reason}").into(), is_refusal: true }
    }
}
