//! Compares the manual pages, shell completions and JSON Schema with the code.
//!
//! `UPDATE=1 cargo test --test docs` regenerates the schema and the completions.

#[path = "../support/mod.rs"]
mod support;

mod completions;
mod facts;
mod man;
mod patterns;
mod readme;
mod schema;
mod shells;
mod values;
