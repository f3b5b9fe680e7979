//! End-to-end tests of the real binary, with real processes and loopback sockets.

mod addresses;
mod bad_input;
mod bad_programs;
mod bounded;
mod cli;
mod cluster;
mod contract;
mod daemon;
mod dates;
mod disks;
mod host;
mod leaks;
mod logs;
mod operator_commands;
mod peers;
mod reporting;
mod state;
mod typed;
mod web;
