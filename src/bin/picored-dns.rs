//! Cargo makes no links, so it builds this name of `picored` as a program of its own.

fn main() -> std::process::ExitCode {
    picored::dns::main().into()
}
