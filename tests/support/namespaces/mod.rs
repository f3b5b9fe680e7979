//! Networks of namespaces, with picored, Serf and memberlist as their members.

pub mod bare;
pub mod net;
pub mod peer;
pub mod picored;
pub mod results;
pub mod serf;
