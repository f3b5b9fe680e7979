//! The `main` of `picored-https`, which makes one HTTPS request for the daemon.
//!
//! In the static build, `picored-https` is only a hard link to `picored`, which chooses its job by the name that it is
//! called by. Cargo cannot create such links, so for `cargo build` this file makes it a separate program.

fn main() -> std::process::ExitCode {
    picored::https::main().into()
}
