//! Why an attempt to join a server has failed. `status` and the log show the text.

/// Why the lookup of a host name, or the exchange of member lists with a server, has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinError {
    pub text: Box<str>,
    /// The peer took the request, and then hung up or gave a wrong answer. memberlist does that on a wrong label.
    pub is_refusal: bool,
}

impl JoinError {
    pub(in crate::membership) fn new(text: &str) -> Self {
        Self { text: text.into(), is_refusal: false }
    }

    pub(in crate::membership) fn refusal(reason: &str) -> Self {
        Self { text: format!("it is reachable, but {reason}").into(), is_refusal: true }
    }
}
