//! Types at a command through a real terminal.

use std::time::Duration;

use crate::machines::{Machine, wait_up_to};

/// `dialogue` has each question, and the answer to it. Returns the screen of a command that has succeeded.
pub fn converse(machine: &Machine, command: &str, dialogue: &[(&str, &str)]) -> String {
    machine.write("/tmp/command", command);
    machine.run(
        "cd; rm -f /tmp/keys; mkfifo /tmp/keys; : >/tmp/screen
         { script -qfec 'sh /tmp/command' /dev/null; echo \"[ended $?]\"; } <>/tmp/keys >>/tmp/screen 2>&1 &",
    );

    let mut read = 0;
    for (question, answer) in dialogue {
        read = wait_for_text(machine, read, question).len();
        machine.run(&format!("echo '{answer}' >/tmp/keys"));
    }
    wait_for_text(machine, read, "[ended 0]")
}

fn wait_for_text(machine: &Machine, start: usize, text: &str) -> String {
    let mut shown = start;
    wait_up_to(Duration::from_mins(4), text, || {
        let screen = machine.run("cat /tmp/screen").replace('\r', "");
        print!("{}", &screen[shown..]);
        shown = screen.len();

        let has_text = screen[start..].contains(text);
        assert!(has_text || !screen.contains("[ended "), "it has ended without {text:?}");
        has_text.then_some(screen)
    })
}
