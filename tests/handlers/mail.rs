//! Tests the mail handler with a real msmtp and a mock mail server.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Command;
use std::sync::{Arc, Mutex};

use picored::check::AppState;
use picored::delivery::{EventKind, Role};

use crate::files::{may_mount, wrapped};
use crate::outages::{LENGTHS, NOT_SECONDS, OUTAGE, TITLES, grouped};
use crate::support::{Folder, Shell, code, executable, shells, skip, text, which};

/// A mail server with a configurable reply to one command. Its threads end with the test process.
pub struct MailServer {
    pub port: u16,
    got: Arc<Mutex<Vec<String>>>,
}

impl MailServer {
    pub fn mails(&self) -> Vec<String> {
        self.got.lock().expect("no panic").iter().map(|mail| mail.replace('\r', "")).collect()
    }

    pub fn start(command: &'static str, answer: &'static str) -> MailServer {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let got = Arc::new(Mutex::new(Vec::new()));
        let server = MailServer { port, got: Arc::clone(&got) };
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                drop(serve(&stream, command, answer, &got));
            }
        });
        server
    }
}

/// SMTP as far as msmtp speaks it.
fn serve(
    mut stream: &TcpStream,
    command: &str,
    answer: &str,
    got: &Mutex<Vec<String>>,
) -> std::io::Result<()> {
    let mut lines = BufReader::new(stream).split(b'\n');
    stream.write_all(b"220 mail.example.com ESMTP\r\n")?;
    while let Some(line) = lines.next() {
        let line = String::from_utf8_lossy(&line?).trim_end().to_uppercase();
        let word = line.split(' ').next().unwrap_or_default();
        if word == command {
            stream.write_all(format!("{answer}\r\n").as_bytes())?;
            continue;
        }
        match word {
            "EHLO" => stream.write_all(b"250-mail.example.com\r\n250-8BITMIME\r\n250 AUTH PLAIN\r\n")?,
            "DATA" => {
                stream.write_all(b"354 go on\r\n")?;
                let mut mail = Vec::new();
                for line in lines.by_ref() {
                    let line = line?;
                    if line == b".\r" {
                        break;
                    }
                    mail.extend([&line[..], b"\n"].concat());
                }
                got.lock().expect("no panic").push(String::from_utf8(mail).expect("UTF-8"));
                stream.write_all(b"250 taken\r\n")?;
            }
            "QUIT" => return stream.write_all(b"221 bye\r\n"),
            "AUTH" => stream.write_all(b"235 welcome\r\n")?,
            _ => stream.write_all(b"250 OK\r\n")?,
        }
    }
    Ok(())
}

/// Makes msmtp the `sendmail` in `home`, as Debian's msmtp-mta does.
pub fn set_up_msmtp(home: &Folder, settings: &str) {
    let file = home.write(".msmtprc", settings);
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).expect("own file");
    if !home.path.join("sendmail").exists() {
        symlink(which("msmtp").expect("asked for before"), home.path.join("sendmail")).expect("a link");
    }
}

fn handler(shell: &Shell, home: &Folder, settings: &str) -> Command {
    set_up_msmtp(home, settings);
    let mut command = shell.handler("mail");
    command.arg("ops@example.com").env("HOME", &home.path);
    command.env("PATH", format!("{}:{}", home.path.display(), shell.path()));
    command.env("PICORED_EVENT", "app-down").env("PICORED_APP", "web").env("PICORED_NODE", "nyc1");
    command
}

pub fn settings(port: u16) -> String {
    format!(
        "account default\nhost 127.0.0.1\nport {port}\nfrom picored@example.com\nauth plain\nuser picored\npassword secret\ntls off\n"
    )
}

/// Returns whether msmtp is installed, and reports a skipped test if not.
pub fn can_mail() -> bool {
    which("msmtp").is_some() || {
        skip("msmtp is not installed (Debian's package msmtp)");
        false
    }
}

#[test]
fn a_mail_server_that_refuses_is_tried_again() {
    if !can_mail() {
        return;
    }
    for shell in shells() {
        let home = Folder::public();
        for (command, answer) in [
            ("AUTH", "454 4.7.0 Temporary authentication failure"),
            ("AUTH", "535 5.7.8 Authentication credentials invalid"),
            ("MAIL", "452 4.3.1 Insufficient system storage"),
            ("RCPT", "451 4.7.1 Greylisting in action"),
            ("RCPT", "550 5.1.1 No such user"),
            ("EHLO", "421 4.3.2 Service not available"),
        ] {
            let server = MailServer::start(command, answer);
            let output = handler(&shell, &home, &settings(server.port)).output().expect("the shell starts");
            let said = text(&output);
            assert_eq!(code(&output), 75, "{command} {answer}: {said}");
            assert!(said.contains("picored will retry"), "{said}");
        }
        let dry = |settings: &str| {
            let mut handler = handler(&shell, &home, settings);
            code(&handler.env("PICORED_DRY_RUN", "1").output().expect("the shell starts"))
        };
        let server = MailServer::start("DATA", "550 this is no dry run");
        assert_eq!([dry(&settings(server.port)), dry(&settings(1)), dry("")], [0, 75, 75]);
        assert_eq!(dry(&settings(server.port).replace("from picored@example.com", "")), 75, "no sender");
        // The program that provides the password fails.
        let later = settings(1).replace("password secret", "passwordeval false");
        let output = handler(&shell, &home, &later).output().expect("the shell starts");
        assert_eq!(code(&output), 75, "{}", text(&output));
        // No server listens.
        let output = handler(&shell, &home, &settings(1)).output().expect("the shell starts");
        assert_eq!(code(&output), 75, "{}", text(&output));
    }
}

/// Runs `handler` with a full /tmp and /var. The script, `home` and the tools of `shell` may be there, so they are
/// copied to /mnt.
pub fn on_a_full_disk(shell: &Shell, home: &Folder, handler: &Command) -> Command {
    let script = r#"set -e
        mount -t tmpfs none /mnt
        cp -a "$HOME/." /mnt
        case $TOOLS in /tmp/*) cp -an "${TOOLS%%:*}/." /mnt ;; esac
        for word; do
            shift
            case $word in */etc/handlers/*) cp "$word" /mnt/handler; word=/mnt/handler ;; esac
            set -- "$@" "$word"
        done
        export HOME=/mnt PATH=/mnt:$PATH
        for folder in /tmp /var; do
            mount -t tmpfs -o size=4k none $folder
            head -c 4096 /dev/zero >$folder/logs
        done
        exec "$@""#;
    let mut command = wrapped(&["unshare", "-m"], script, handler);
    command.env("HOME", &home.path).env("TOOLS", shell.path());
    command
}

#[test]
fn a_full_disk_does_not_stop_the_mail() {
    if !may_mount() {
        return skip("no mounts of one's own here (root and unshare are needed)");
    }
    if !can_mail() {
        return;
    }
    for shell in shells() {
        let home = Folder::public();
        let server = MailServer::start("NOTHING", "");
        let handler = handler(&shell, &home, &settings(server.port));

        let output = on_a_full_disk(&shell, &home, &handler).output().expect("the shell starts");
        assert_eq!(code(&output), 0, "{}", text(&output));
        let mails = server.mails();
        assert!(mails[0].contains("Subject: picored: app-down web nyc1"), "{mails:?}");
    }
}

#[test]
fn every_sendmail_failure_is_retried() {
    for shell in shells() {
        for exit in [1, 2, 64, 65, 67, 68, 69, 70, 71, 73, 74, 75, 76, 77, 78, 100, 111, 126, 127] {
            let folder = Folder::public();
            executable(&folder.path.join("sendmail"), &format!("#!/bin/sh\ncat >/dev/null; exit {exit}\n"));
            let mut handler = shell.handler("mail");
            handler.arg("root").env("PATH", format!("{}:{}", folder.path.display(), shell.path()));
            let output = handler.output().expect("the shell starts");
            assert_eq!(code(&output), 75, "{exit}: {}", text(&output));
        }
        // A missing sendmail is permanent: the operator must install one.
        let none = shell.only(&[]);
        for dry in ["", "1"] {
            let mut handler = shell.handler("mail");
            let output = handler.arg("root").env("PATH", &none.path).env("PICORED_DRY_RUN", dry).output();
            let output = output.expect("the shell");
            assert!(code(&output) == 78 && text(&output).contains("apt-get install"), "{}", text(&output));
        }
    }
}

#[test]
fn text_arrives_unchanged_and_truncation_is_marked() {
    if !can_mail() {
        return;
    }
    for shell in shells() {
        let home = Folder::public();
        let server = MailServer::start("NOTHING", "");
        let mail = |node: &str, nodes: &str| {
            let mut handler = handler(&shell, &home, &settings(server.port));
            let output = handler.env("PICORED_NODE", node).env("PICORED_UP_NODES", nodes).output();
            let output = output.expect("the shell starts");
            assert_eq!(code(&output), 0, "{}", text(&output));
            server.got.lock().expect("no panic").pop().expect("a mail")
        };
        let name = "fr\u{e0} \u{1f600}  \"q\" \\n $HOME `id` %s & =?utf-8?Q?x?=";
        let got = mail(name, ".");
        assert!(got.contains(&format!("\r\nnode:       {name}\r\n")), "{got}");
        assert!(got.contains("\r\nup now:     .\r\n"), "{got}");
        assert_eq!(subject(&got), format!("picored: app-down web {name}"));

        // A list that exceeds the line limit arrives complete.
        let nodes: Vec<String> = (100..500).map(|n| format!("server-{n}")).collect();
        let got = mail("a\nBcc: x@y.z\r\n.\r\n", &nodes.join(" "));
        assert!(got.lines().all(|line| line.len() < 990), "{got}");
        assert!(nodes.iter().all(|node| got.split_whitespace().any(|word| word == node)), "{got}");
        assert!(!got.lines().any(|line| line.starts_with("Bcc") || line.starts_with('.')), "{got}");

        let got = mail(&"\u{e9}".repeat(5000), &"x".repeat(9000));
        assert!(got.lines().all(|line| line.len() < 990) && got.contains("x [cut]\r\n"), "{got}");
        let subject = subject(&got);
        assert!(subject.ends_with("\u{e9}...") && subject.len() <= 72, "{subject}");
        assert!(got.split("\r\n\r\n").next().is_some_and(|head| head.is_ascii()), "{got}");
    }
}

/// Returns the mail that `sendmail` gets about web on nyc1 during the [`OUTAGE`], with `changes` to the environment.
fn outage_mail(shell: &Shell, changes: &[(&str, &str)]) -> String {
    let folder = Folder::public();
    executable(&folder.path.join("sendmail"), "#!/bin/sh\ncat\n");
    let mut handler = shell.handler("mail");
    handler.arg("root").env("PATH", format!("{}:{}", folder.path.display(), shell.path()));
    handler.env("PICORED_EVENT", "app-down").env("PICORED_APP", "web").env("PICORED_NODE", "nyc1");
    handler.env("PICORED_UP_ADDRS", "192.0.2.1").envs(OUTAGE).envs(changes.iter().copied());
    let output = handler.output().expect("the shell starts");
    assert!(code(&output) == 0 && output.stderr.is_empty(), "{}: {}", shell.name, text(&output));
    String::from_utf8(output.stdout).expect("no character is split")
}

#[track_caller]
fn assert_lines(mail: &str, lines: &[&str]) {
    for wanted in lines {
        assert!(mail.lines().any(|line| line == *wanted), "no line {wanted:?} in:\n{mail}");
    }
}

#[test]
fn every_recovery_reads_as_one() {
    for kind in EventKind::ALL {
        let mail = outage_mail(&shells()[0], &[("PICORED_EVENT", kind.as_str())]);
        let is_recovery = matches!(kind.role(), Role::Recovery(_)) && kind.state() == AppState::Up;
        assert_eq!(mail.contains("\nwas: "), is_recovery, "{mail}");
    }
}

#[test]
fn a_mail_says_why_since_when_and_what_is_published() {
    for shell in shells() {
        let alarm = [
            "Subject: picored: app-down web nyc1: 3/3 failed: connection refused",
            "why:        3/3 failed: connection refused",
            "since:      2023-11-14 22:13:20 UTC",
            "so far:     2s",
            "published:  mail: none; web: fra1 par1",
            "addresses:  192.0.2.1",
        ];
        assert_lines(&outage_mail(&shell, &[]), &alarm);

        let mail = outage_mail(&shell, &[("PICORED_EVENT", "app-up"), ("PICORED_DOWN_FOR", "93600")]);
        let recovery = [
            "was:        3/3 failed: connection refused",
            "began:      2023-11-14 22:13:20 UTC",
            "lasted:     1d 2h",
        ];
        assert_lines(&mail, &recovery);

        // A new server has had no outage, and its event names no app.
        let joined = [
            ("PICORED_EVENT", "node-joined"),
            ("PICORED_APP", ""),
            ("PICORED_WHY", ""),
            ("PICORED_DOWN_FOR", ""),
        ];
        let mail = outage_mail(&shell, &joined);
        let subject = "Subject: picored: node-joined nyc1";
        assert_lines(
            &mail,
            &[subject, "since:      2023-11-14 22:13:20 UTC", "published:  mail: none; web: fra1 par1"],
        );
        assert!(!mail.contains("was:") && !mail.contains("lasted:"), "{mail}");
    }
}

#[test]
fn the_subject_says_how_long_the_outage_has_lasted() {
    for shell in shells() {
        for (event, reminder, secs, said) in LENGTHS {
            let changes = [
                ("PICORED_EVENT", event),
                ("PICORED_REMINDER", reminder),
                ("PICORED_DOWN_FOR", secs),
                ("PICORED_WHY", "cause"),
                ("PICORED_PUBLISHED", ""),
            ];
            assert_lines(
                &outage_mail(&shell, &changes),
                &[&format!("Subject: picored: {event} web nyc1{said}")],
            );
        }
    }
}

#[test]
fn the_subject_is_short_and_the_text_has_the_rest() {
    for shell in shells() {
        for (changes, title, rest) in TITLES {
            let mail = outage_mail(&shell, changes);
            let (head, text) = mail.split_once("\n\n").expect("a text");
            assert_lines(head, &[&format!("Subject: {title}")]);
            assert!(title.len() <= 72 && text.contains(rest), "{mail}");
        }
        let (summary, text) = grouped();
        let mail = outage_mail(&shell, &[("PICORED_SUMMARY", summary), ("PICORED_TEXT", &text)]);
        assert_lines(&mail, &[&format!("Subject: picored: {summary}")]);
        assert!(mail.contains(&format!("8bit\n\n{text}\n")), "{mail}");
    }
}

#[test]
fn the_next_steps_end_the_mail_and_are_not_repeated() {
    let steps = ("PICORED_NEXT_STEPS", "Run this.\nRun that.");
    let text = ("PICORED_TEXT", "par1 is down\nnext step: Run this.\nnext step: Run that.");
    for shell in shells() {
        for changes in [&[steps][..], &[steps, text, ("PICORED_SUMMARY", "par1 is down")]] {
            let mail = outage_mail(&shell, changes);
            assert!(mail.ends_with(" UTC\nnext step:  Run this.\nnext step:  Run that.\n"), "{mail}");
            assert_eq!(mail.matches("Run this.").count(), 1, "{mail}");
        }
    }
}

#[test]
fn a_malformed_time_is_left_out() {
    for shell in shells() {
        for bad in NOT_SECONDS {
            let changes = [("PICORED_EVENT", "app-up"), ("PICORED_SINCE", bad), ("PICORED_DOWN_FOR", bad)];
            let mail = outage_mail(&shell, &changes);
            assert!(mail.contains("\nSubject: picored: app-up web nyc1, was: 3/3"), "{bad:?}: {mail}");
            assert!(
                !["since:", "began:", "lasted:"].iter().any(|label| mail.contains(label)),
                "{bad:?}: {mail}"
            );
        }
    }
}

#[test]
fn a_cause_stays_text_and_only_the_subject_shortens_it() {
    for shell in shells() {
        let mail = |text: &str| outage_mail(&shell, &[("PICORED_WHY", text), ("PICORED_PUBLISHED", text)]);
        let decoded = |mail: &str| subject(&mail.replace('\n', "\r\n"));

        let got = mail("a\r\nBcc: x@y.z\n\n\u{1b}[1m \"\u{e0}\" \\n `id` %s =?utf-8?Q?x?=");
        let shown = "a  Bcc: x@y.z   [1m \"\u{e0}\" \\n `id` %s =?utf-8?Q?x?=";
        assert_eq!(decoded(&got), format!("picored: app-down web nyc1: {}...", &shown[..41]));
        assert_lines(&got, &[&format!("why:        {shown}"), &format!("published:  {shown}")]);

        let long = "\u{20ac}".repeat(60);
        let (got, short) = (mail(&long), "\u{20ac}".repeat(13) + "...");
        assert_eq!(decoded(&got), format!("picored: app-down web nyc1: {short}"));
        assert_lines(&got, &[&format!("why:        {long}"), &format!("published:  {long}")]);
    }
}

/// Decodes the subject (RFC 2047, Q encoding).
fn subject(mail: &str) -> String {
    let rest = mail.split_once("Subject: ").expect("a subject").1;
    let header = rest.split_once("\r\nAuto-Submitted:").expect("one more header").0;
    let mut bytes = Vec::new();
    for word in header.split("\r\n ") {
        assert!(word.len() <= 75, "{word}");
        let text = word.strip_circumfix("=?utf-8?Q?", "?=");
        let mut text = text.expect("an encoded word").bytes();
        while let Some(byte) = text.next() {
            bytes.push(match byte {
                b'_' => b' ',
                b'=' => {
                    let hex = [text.next(), text.next()].map(|digit| digit.expect("two digits") as char);
                    u8::from_str_radix(&hex.iter().collect::<String>(), 16).expect("hexadecimal")
                }
                byte => byte,
            });
        }
    }
    String::from_utf8(bytes).expect("no character is split")
}
