//! Compares the manual pages, shell completions and JSON Schema with the code.
//!
//! `UPDATE=1 cargo test --test docs` regenerates the schema and the completions.

mod completions;
mod facts;
mod man;
mod patterns;
#[path = "../e2e/ports.rs"]
mod ports;
mod schema;
mod shells;
#[path = "../e2e/skip.rs"]
mod skip;
mod values;
