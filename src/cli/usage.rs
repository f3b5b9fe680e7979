//! Puts the text of `--help` together. Each command's text is in `help.txt`, which is generated from `commands.md`.

/// The help for one command.
pub struct Help {
    pub name: &'static str,
    pub arguments: &'static str,
    pub summary: &'static str,
    /// The details, including the exit codes.
    pub text: &'static str,
}

/// The text that begins a command in `help.txt`. The command's name, arguments and summary follow, with tabs
/// between them, and then its text.
pub const SEPARATOR: &str = "\n\n### ";

/// The help of all commands, each after a [`SEPARATOR`]. The part before the first command lists the groups for the
/// overview. Each of its lines has a group's title, a tab, and the names of the group's commands.
const HELP: &str = include_str!("help.txt");

/// The end of every help text.
const GLOBAL: &str = "Options of every command:
  -c, --config FILE  the configuration (default: /etc/picored.json)
      --socket PATH  the control socket (default: from the configuration)
  -h, --help         show help
      --version      show the version
";

/// Returns the help for one command or for the whole program.
pub fn help(command: Option<Help>) -> String {
    if let Some(Help { name, arguments, summary, text }) = command {
        let line = format!("picored [-c FILE] {name} {arguments}");
        return format!("usage: {}\n\n{name}: {summary}.\n\n{text}\n\n{GLOBAL}", line.trim_end());
    }
    let mut list = String::new();
    let group_lines = HELP.split(SEPARATOR).take(1).flat_map(str::lines);
    for (title, names) in group_lines.filter_map(|line| line.split_once('\t')) {
        let own = names.split(' ').filter_map(|name| commands().find(|help| help.name == name));
        list += &format!("{title}:\n");
        list.extend(own.map(|help| format!("  {:<13} {}\n", help.name, help.summary)));
        list.push('\n');
    }
    format!(
        "picored keeps DNS records pointing at the servers that are up.\n\n\
         usage: picored [-c FILE] COMMAND\n\n{list}Run `picored COMMAND --help` for details.\n\n{GLOBAL}"
    )
}

/// The help of each command, in the order of `help.txt`.
pub fn commands() -> impl Iterator<Item = Help> {
    HELP.trim_end().split(SEPARATOR).skip(1).filter_map(|entry| {
        let mut parts = entry.splitn(4, ['\t', '\n']);
        let mut next = || parts.next();
        Some(Help { name: next()?, arguments: next()?, summary: next()?, text: next()? })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_help_fits_the_screen_and_names_exit_codes() {
        for text in commands().map(|command| help(Some(command))).chain([help(None)]) {
            assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
            assert!(text.contains("--config FILE"));
            let option = text.lines().find(|line| line.starts_with('-'));
            assert_eq!(option, None, "options are indented");
        }
        assert!(commands().all(|command| help(None).contains(&format!("\n  {} ", command.name))));
        assert!(commands().all(|command| command.text.contains("Exit codes: ")));
    }
}
