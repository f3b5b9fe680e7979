//! The `picored` binary: see [`picored::cli`].

fn main() -> std::process::ExitCode {
    picored::cli::main()
}
