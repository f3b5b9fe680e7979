//! Loads the configuration and its secrets, and checks their permissions and those of the programs that it names.
//!
//! | File | Job |
//! | --- | --- |
//! | `loading`, `load_error` | Loads the configuration. [`load`] is the main function. |
//! | `own_address` | The current address of the host name in this server's `publish`. |
//! | `reading` | Reads one file, with a limit on its size. |
//! | `programs` | Whether a handler or check can be run, and whether root may run it. |
//! | `scripts` | Which other files a shell script uses. |
//! | `dns_program` | Finds `picored-dns`. |

mod dns_program;
mod load_error;
mod loading;
mod own_address;
mod programs;
mod reading;
mod scripts;

pub use dns_program::{DNS_PROGRAM, PATH, dns_program, own_program, starts_dns_program};
pub use load_error::{LoadError, LoadErrorKind};
pub use loading::load;
pub(crate) use loading::{load_parts, load_parts_from, load_staged};
pub use own_address::{current_address, look_up_host};
pub use programs::{check_program, check_program_folder};
pub use reading::{head_of, host_name, read_bounded, read_config, read_secret, reason};
pub use scripts::words_of;

#[cfg(test)]
mod tests;
