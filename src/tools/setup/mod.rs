//! Sets a server up: `init` writes the file, `check-config` and `doctor` test it, and `install` puts it into effect.

mod advice;
pub mod check_config;
pub mod doctor;
pub mod init;
pub mod install;
pub mod last_run;
pub mod records;
mod unused_keys;
