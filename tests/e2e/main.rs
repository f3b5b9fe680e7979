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
mod peers;
mod persons;
mod state;
mod telling;
mod typed;
mod web;
