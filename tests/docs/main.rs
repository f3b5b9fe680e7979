//! Compares the manual pages, shell completions and JSON Schema with the code.
//!
//! `UPDATE=1 cargo test --test docs generated` writes the generated files.

#[path = "../support/mod.rs"]
mod support;

mod facts;
mod generated;
mod man;
mod readme;
mod shells;
mod values;
