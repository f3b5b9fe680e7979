//! End-to-end tests of the real binary, with real processes and loopback sockets.

#[path = "../support/mod.rs"]
mod support;

mod addresses;
mod bad_input;
mod bad_programs;
mod bounded;
mod cli;
mod cluster;
mod contract;
mod dates;
mod disks;
mod doctor;
mod host;
mod init_again;
mod keys;
mod leaks;
mod logs;
mod long_tags;
mod operator_commands;
mod parsers;
mod peers;
mod reporting;
mod serf_scripts;
mod state;
mod typed;
mod web;
