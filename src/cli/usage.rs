//! Puts the text of `--help` together. `commands.md` has that of each command.

use super::syntax::{COMMANDS, Help};

const GLOBAL: &str = "Options of every command:
  -c, --config FILE  the configuration (default: /etc/picored.json)
      --socket PATH  the control socket (default: from the configuration)
  -h, --help         show help
      --version      show the version
";

/// Returns the help for one command or for the whole program.
pub fn help(command: Option<&Help>) -> String {
    if let Some(Help { name, arguments, summary, text }) = command {
        let line = format!("picored [-c FILE] {name} {arguments}");
        return format!("usage: {}\n\n{name}: {summary}.\n\n{text}\n\n{GLOBAL}", line.trim_end());
    }
    let list: String =
        COMMANDS.iter().map(|help| format!("  {:<13} {}\n", help.name, help.summary)).collect();
    format!(
        "picored keeps DNS records pointing at the servers that are up.\n\n\
         usage: picored [-c FILE] COMMAND\n\n{list}\nRun `picored COMMAND --help` for details.\n\n{GLOBAL}"
    )
}

pub fn command(name: &str) -> Option<&'static Help> {
    COMMANDS.iter().find(|help| help.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_help_fits_the_screen_and_names_exit_codes() {
        for text in COMMANDS.iter().map(|command| help(Some(command))).chain([help(None)]) {
            assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
            assert!(text.contains("--config FILE"));
            let option = text.lines().find(|line| line.starts_with('-'));
            assert_eq!(option, None, "options are indented");
        }
        assert!(COMMANDS.iter().all(|command| command.text.contains("Exit codes: ")));
    }
}
