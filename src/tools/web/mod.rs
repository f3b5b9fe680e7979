//! The web servers: the files that they include, and the hand-over and the relay for certificates. See `README.md`.

pub mod facts;
pub mod hand_over;
pub mod includes;
pub mod marks;
mod names;
pub mod render;
pub mod renewals;
pub mod report;
mod request;
pub mod servers;
pub mod update;
