//! What the adapters in `../servers` make their files with: the templates' language, and the values that all need.

pub mod hand_over;
pub mod relay;
pub mod template;
