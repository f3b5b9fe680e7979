//! Compares the output that the manual prints with the real one.

use super::{SERVERS, start_php};
use crate::certificates::moving::wait_for_dns;
use crate::machines::{Net, wait_for};
use crate::recipes::code_blocks;

/// Each line of `printed` is in `said`, in that order. "…" stands for lines that are left out.
#[track_caller]
pub fn shows(printed: &str, said: &str) {
    let said = said.replace("\x1b[32m", "").replace("\x1b[0m", "");
    let mut real = said.lines().map(lasting_words);
    for line in printed.lines().filter(|line| !["", "…"].contains(&line.trim())) {
        assert!(
            real.any(|real| real == lasting_words(line)),
            "this line of the manual was not printed: {line}\n{said}"
        );
    }
}

/// Times, IDs and the server that reports differ from run to run.
fn lasting_words(line: &str) -> Vec<&str> {
    line.split_whitespace().map(|word| if word.contains(char::is_numeric) { "#" } else { word }).collect()
}

pub fn php_stops(net: &Net) {
    let blocks = Vec::from_iter(code_blocks(include_str!("../../../etc/docs/server-down.md")));
    let [mail, status, why, doctor] = blocks.try_into().expect("the test uses every block");
    let [fra1, par1] = ["fra1", "par1"].map(|name| net.at(name));

    // While it stops, PHP-FPM still queues connections, and then resets them. A request that was sent is never repeated.
    par1.run("rm /run/php/php[0-9]*-fpm.sock; kill -QUIT $(cat /run/php/*.pid)");
    wait_for_dns(net, &["fra1", "nyc1"]);
    let mailbox = wait_for("the mail", || {
        let mailboxes = SERVERS.map(|name| net.at(name).code("cat /var/mail/root").1);
        mailboxes.into_iter().find(|mails| mails.contains("was removed"))
    });

    shows(mail, &mailbox);
    shows(status, &fra1.code("picored status").1);
    shows(why, &fra1.code("picored why").1);
    shows(doctor, &par1.code("picored doctor").1);

    start_php(par1);
    wait_for_dns(net, &SERVERS);
}
