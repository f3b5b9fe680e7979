//! One fault at any one request of a failover costs one run at most, and makes no site of the account wait.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{io, thread};

use super::clouds::{NAME, set};
use super::powerdns::with_pdns;
use super::stage::Run;
use super::zones::{ALL, with_zones};
use crate::support::Folder;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Status(u16, &'static str),
    Reset,
    /// The API does its work, and then the connection is reset.
    LostAnswer,
    Hang,
}

/// How many requests pass before the fault.
type Planned = Arc<Mutex<Option<(usize, Fault)>>>;

#[test]
fn at_each_cloud() {
    with_zones(&ALL, &["example.test"], |mock, shell| {
        let run = |port, set: &str| {
            let url = format!("http://127.0.0.1:{port}/{}", mock.cloud.path);
            mock.run(shell, set).env(&format!("{}_URL", mock.cloud.settings), &url)
        };
        try_each_fault(mock.port, run, || mock.published() == set(&["A 192.0.2.1"]));
    });
}

#[test]
fn at_powerdns() {
    with_pdns(|pdns, shell| {
        let run =
            |port, set: &str| pdns.run(shell, set).env("POWERDNS_URL", &format!("http://127.0.0.1:{port}"));
        try_each_fault(pdns.api, run, || pdns.records("A") == ["192.0.2.1"]);
    });
}

fn try_each_fault(api: u16, run: impl Fn(u16, &str) -> Run, is_right: impl Fn() -> bool) {
    let mut faults = vec![Fault::Reset, Fault::LostAnswer, Fault::Hang];
    for status in [500, 501, 502, 503, 504, 520] {
        faults.extend(["", "Retry-After: 120\r\n"].map(|header| Fault::Status(status, header)));
    }
    let planned = Planned::default();
    let port = start_gateway(api, planned.clone());

    for fault in faults {
        for passing in 0.. {
            run(api, "192.0.2.1 192.0.2.2").ends_with(0);
            let memory = Folder::public();
            let failover = || {
                run(port, "192.0.2.1")
                    .without_zone(NAME)
                    .env("TMPDIR", &memory.path.display().to_string())
                    .env("PICORED_REASON", "change")
                    .env("PICORED_SHARE", "1/1")
                    .env("PICORED_REMOVE", "192.0.2.2")
            };

            *planned.lock().unwrap() = Some((passing, fault));
            let first = failover().env("DNS_TIMEOUT", if fault == Fault::Hang { "2" } else { "60" }).ends();
            let was_met = planned.lock().unwrap().take().is_none();

            if first.keeps_quiet_about("PICORED_RETRY_AFTER").code != 0 {
                assert_eq!(first.code, 75, "{fault:?} after {passing}: {}", first.output);
                failover().ends_with(0);
            }
            assert!(is_right(), "{fault:?} after {passing}: {}", first.output);
            if !was_met && first.code == 0 {
                assert!(passing >= 3, "a failover looks up, reads and writes");
                break;
            }
        }
    }
}

fn start_gateway(api: u16, planned: Planned) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let planned = planned.clone();
            thread::spawn(move || serve(client, api, &planned));
        }
    });
    port
}

/// Serves one request.
fn serve(mut client: TcpStream, api: u16, planned: &Planned) -> io::Result<()> {
    let request = read_message(&client)?;
    let forward = || {
        let mut upstream = TcpStream::connect(("127.0.0.1", api))?;
        upstream.write_all(&request)?;
        read_message(&upstream)
    };

    match next_fault(planned) {
        None => client.write_all(&forward()?),
        Some(Fault::Status(status, header)) => {
            write!(
                client,
                "HTTP/1.1 {status} Error\r\n{header}Connection: close\r\nContent-Length: 2\r\n\r\n{{}}"
            )
        }
        Some(Fault::Hang) => client.read(&mut [0]).map(drop),
        Some(fault) => {
            if fault == Fault::LostAnswer {
                forward()?;
            }
            Ok(rustix::net::sockopt::set_socket_linger(&client, Some(Duration::ZERO))?)
        }
    }
}

fn next_fault(planned: &Planned) -> Option<Fault> {
    let mut planned = planned.lock().unwrap();
    let (passing, fault) = planned.take()?;
    *planned = passing.checked_sub(1).map(|passing| (passing, fault));
    (passing == 0).then_some(fault)
}

/// Reads a request or a reply, and makes it the connection's last.
fn read_message(stream: &TcpStream) -> io::Result<Vec<u8>> {
    let mut reader = BufReader::new(stream);
    let (mut head, mut length) = (String::new(), 0);
    for line in (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()) {
        if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length: ") {
            length = value.parse().expect("a number");
        }
        head += &(line + "\r\n");
    }

    let mut message = (head + "Connection: close\r\n\r\n").into_bytes();
    reader.take(length).read_to_end(&mut message)?;
    Ok(message)
}
