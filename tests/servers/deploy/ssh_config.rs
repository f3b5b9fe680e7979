//! Where `ssh SERVER` works, deploy works: with questions at the terminal, and a configuration made for typing.

use std::time::Duration;

use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::site::{ADDRESSES, FILTER, NODES, THREE, dns, init, with_bind};

const CONFIG: &str = "Include hosts/*
Host *
  LogLevel DEBUG2
  RequestTTY force
  RemoteCommand tmux attach
  LocalForward 8099 127.0.0.1:80
  ExitOnForwardFailure yes
  ControlMaster auto
  ControlPath ~/.ssh/%C
  ControlPersist 10m
";
/// No alias is a server's name.
const HOSTS: &str = "Host frankfurt
  HostName=203.0.113.10
  Port 2222
  User root
Host gate
  HostName 203.0.113.10
  Port 2222
  User root
  RemoteCommand none
  ControlMaster no
Host new-york
  HostName 192.0.2.5
  User root
  ProxyJump gate
";
const ADD_USER: &str = "mkdir -p /home /etc/sudoers.d; useradd -m -N -s /bin/sh operator1";
const DEPLOY: &str = "/home/operator1/picored/scripts/deploy picored.json";

/// The operator is an ordinary user, and his key has a passphrase. fra1 has another port, and is nyc1's jump host. par1
/// takes only his own name with a password, and its host key is new to him.
fn furnished() -> Option<Net> {
    Net::new(&["sudo", "script"])?;
    let net = with_bind(THREE, "")?;
    let desk = net.at("desk");
    init(desk, "http://www.example.com:8080/", NODES);

    net.at("fra1").run("pkill -x sshd; /usr/sbin/sshd -p 2222");
    net.at("par1").run(&format!(
        "{ADD_USER}; usermod -p $(openssl passwd -6 'pass word') operator1; rm ~/.ssh/authorized_keys
        echo 'operator1 ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/operator1"
    ));
    wait_for("sshd", || desk.try_run("ssh -p 2222 203.0.113.10 true && ssh 192.0.2.5 true").then_some(()));
    net.at("nyc1").run(&format!("{FILTER} ip saddr 198.18.0.1 tcp dport 22 reject"));

    desk.write("~/.ssh/config", CONFIG);
    desk.write("~/.ssh/hosts/servers", HOSTS);
    desk.run(&format!(
        "set -e; {ADD_USER}; cd; ssh-keygen -q -p -P '' -N open-sesame -f .ssh/id_ed25519
        cp -r .ssh picored.json dns.env ~operator1; ln -s /srv/picored ~operator1; chown -hR operator1 ~operator1"
    ));
    Some(net)
}

#[test]
fn each_question_is_asked_once_and_a_dry_run_does_not_disturb_a_deploy() {
    let Some(net) = furnished() else { return };
    let desk = net.at("desk");

    let (code, said) = desk.code(&format!("setsid -w su - operator1 -c '{DEPLOY}'"));
    assert!(code == 1 && said.contains("ssh-add"), "{said}");

    desk.run(&format!(
        "cd; mkfifo typed; : >said
        su - operator1 -c \"script -qec '{DEPLOY}; echo exit \\$?' /dev/null\" <>typed >said 2>&1 &"
    ));
    let said = answer_up_to_the_plan(desk);
    assert_eq!(said.matches("Enter passphrase").count(), 2, "the first answer was wrong: {said}");
    assert!(!said.contains("open-sesame") && !said.contains("pass word"), "{said}");

    let (code, said) = desk.code(
        "cd; ssh-keygen -q -p -P open-sesame -N '' -f .ssh/id_ed25519
        /srv/picored/scripts/deploy --dry-run --skip par1 picored.json",
    );
    assert!(code == 1 && said.contains("another deploy is running"), "{said}");

    let (code, said) =
        desk.code("cd; echo n | /srv/picored/scripts/deploy --uninstall --skip par1 picored.json");
    assert!(code == 1 && said.contains("another deploy is running"), "{said}");

    desk.run("echo y >~/typed");
    let end = wait_up_to(Duration::from_mins(5), "the end", || {
        Some(desk.run("cat ~/said")).filter(|said| said.contains("\nexit "))
    });
    assert!(end.contains("\nexit 0") && dns(desk) == ADDRESSES, "{end}");
}

/// The servers' questions come in any order.
fn answer_up_to_the_plan(desk: &Machine) -> String {
    let mut answered = 0;
    loop {
        let said = wait_for("a question", || {
            let said = desk.run("cat ~/said");
            assert!(!said.contains("\nexit "), "{said}");
            let asks = [": ", "? ", "[y/N] "].iter().any(|end| said.ends_with(end));
            (asks && said.len() > answered).then_some(said)
        });
        answered = said.len();

        let answer = match said.lines().next_back().unwrap_or_default() {
            question if question.contains("Go live?") => return said,
            question if question.contains("yes/no") => "yes",
            question if question.contains("password") => "pass word",
            _ if said.matches("Enter passphrase").count() == 1 => "wrong",
            _ => "open-sesame",
        };
        desk.run(&format!("echo '{answer}' >~/typed"));
    }
}
