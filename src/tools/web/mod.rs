//! The web servers: the files that they include, and the hand-over that those files make.

pub mod hand_over;
pub mod includes;
