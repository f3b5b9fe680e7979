//! Certificates keep renewing when a site moves from one server to three. Pebble stands in for Let's Encrypt.

mod clients;
pub mod moving;
mod relay;
pub mod web;
