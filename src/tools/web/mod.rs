//! The web servers: the files that they include, and the hand-over and the relay for certificates that those files make.

pub mod hand_over;
pub mod includes;
pub mod renewals;
