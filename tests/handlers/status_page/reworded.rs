//! The command line, the script and the page work whatever the daemon says to people.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::Command;
use std::thread;

use serde_json::json;

use super::site::{Cluster, SOON, Site};
use crate::support::{executable, picored, run, text, wait_for};

const REWORD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/reword.awk");

/// Returns a picored that reaches the first node through a socket that rewords the replies.
fn reworded(cluster: &Cluster) -> String {
    let [socket, program] = ["reworded.sock", "reworded"].map(|name| cluster.folder.file(name));
    let listener = UnixListener::bind(&socket).expect("own folder");
    let real = cluster.nodes[0].folder.file("picored.sock");
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let mut request = String::new();
            BufReader::new(&client).read_line(&mut request).expect("a request");
            let mut daemon = UnixStream::connect(&real).expect("the daemon listens");
            daemon.write_all(request.as_bytes()).expect("the daemon reads");
            let mut awk = Command::new("awk");
            awk.args(["-f", REWORD]).stdin(OwnedFd::from(daemon)).stdout(OwnedFd::from(client));
            awk.status().expect("awk starts");
        }
    });
    executable(
        &program,
        &format!("#!/bin/sh\nexec '{}' --socket '{}' \"$@\"\n", picored(), socket.display()),
    );
    program.display().to_string()
}

#[test]
fn states_and_figures_are_right_with_every_message_reworded() {
    // Only the addresses of the first two nodes have a listener.
    let first = TcpListener::bind("127.0.0.1:0").expect("a port on loopback");
    let port = first.local_addr().expect("it is bound").port();
    let _second = TcpListener::bind(("127.0.0.2", port)).expect("the same port");
    let mut cluster = Cluster::start_with(3, |index, config| {
        config["publish"] = json!([format!("127.0.0.{}", index + 1)]);
        config["safety"] = json!({ "settle": "3s", "witness": [format!("tcp://127.0.0.1:{port}")] });
        config["apps"]["web"]["verify"] = json!(format!("tcp://{{addr}}:{port}"));
        config["apps"]["web"]["outside"] = json!("3s");
        config["apps"]["weekly"] = json!({ "checks": "always_up", "publish_max": 1, "prefer": ["fra1"] });
    });
    let Some(mut site) = Site::start(&cluster.folder) else { return };
    let program = reworded(&cluster);
    let picored = |words: &str| run(Command::new(&program).args(words.split(' ')));
    let write_status =
        |cluster: &Cluster| assert_eq!(text(&cluster.run_script(Command::new("sh"), &program)), "");

    cluster.wait_for_why(2, "the others cannot reach");
    cluster.wait_for_states("up|up|unreachable|up|up|up", write_status);
    assert_eq!(site.open(), "Degraded");
    assert_eq!(site.browser.text(".row .state"), "up|up|unreachable|up|up|up");
    let texts = site.browser.text(".address p");
    assert!(texts.starts_with("~UNREACHABLE_") && texts.contains("|chosen|~UP__BACKUP"), "{texts}");

    wait_for("the witness", SOON, || cluster.nodes[0].status()["witness"] == "1/1");
    assert!(picored("status --prometheus").1.contains("\npicored_witnesses_answering 1\n"));
    assert_eq!(["status", "holds weekly", "why none"].map(|words| picored(words).0), [1, 0, 1]);

    cluster.nodes[1].kill();
    cluster.wait_for_why(1, "its public address answers");
    cluster.wait_for_states("up|up|unreachable|up|failed|up", write_status);
}
