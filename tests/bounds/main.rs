//! What must stay bounded: allocations, work for large input, and child processes that misbehave.
//!
//! `children` counts this process's descriptors and children, so no other test here may have any.

mod allocations;
mod children;
mod growth;
mod pinged;
