//! A child tells the daemon what its test of the hand-over has found.
