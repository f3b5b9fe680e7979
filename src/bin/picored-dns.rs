//! The `main` of `picored-dns`, the handler for the DNS providers' APIs.
//!
//! In the static build, `picored-dns` is only a hard link to `picored`, which chooses its job by the name that it is
//! called by. Cargo cannot create such links, so for `cargo build` this file makes it a separate program.

fn main() -> std::process::ExitCode {
    picored::dns::main().into()
}
