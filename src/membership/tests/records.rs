//! Requests for records: each ends in exactly one result.

use super::*;
use crate::wire::crypt::Key;
use crate::wire::stream::{encode_records, seal};

/// Two joined nodes with a label and a key.
fn pair() -> Net {
    let mut net = Net::new(&[]);
    for (name, n) in [("a", 1), ("b", 2)] {
        net.add(Config {
            label: b"blue".as_slice().into(),
            keys: KeyRing { keys: vec![Key::new(&[7; 16]).expect("a key")] },
            join: vec![Target::Addr(addr(1))],
            ..config(name, addr(n))
        });
    }
    net.run(3 * SECOND);
    net
}

/// Sends a request from a. Returns the stream on which b received it, if it did.
fn ask(net: &mut Net, node: &str) -> Option<StreamId> {
    net.log.clear();
    net.nodes[0].request_records(net.now, node, &[]);
    net.settle();
    net.log.iter().find_map(|entry| match entry {
        (1, Event::RecordsRequested { id, .. }) => Some(*id),
        _ => None,
    })
}

fn answer(net: &mut Net, id: StreamId, answer: &[u8]) {
    net.nodes[1].answer_records(net.now, id, answer);
    net.settle();
}

fn results(net: &Net) -> Vec<(&str, Option<&[u8]>)> {
    let results = net.log.iter().filter_map(|(_, event)| match event {
        Event::RecordsReceived { node, answer, .. } => Some((&**node, answer.as_deref())),
        _ => None,
    });
    results.collect()
}

#[test]
fn a_request_is_answered_once_and_its_stream_is_closed() {
    let mut net = pair();
    for reply in [vec![], vec![2; limits::STREAM_MAX - 100]] {
        let id = ask(&mut net, "b").expect("it arrives");
        answer(&mut net, id, &reply);
        assert!(net.nodes.iter().all(|node| node.streams.deadlines().count() == 0));
        answer(&mut net, id, b"again");
        net.run(15 * SECOND);
        assert!(results(&net) == [("b", Some(&*reply))]);
    }
}

#[test]
fn a_request_that_cannot_be_sent_fails_at_once() {
    let mut net = pair();
    assert_eq!(ask(&mut net, "unknown"), None);
    assert_eq!(results(&net), [("unknown", None)]);
    net.no_streams.push((0, 1));
    ask(&mut net, "b");
    assert_eq!(results(&net), [("b", None)]);
}

#[test]
fn requests_beyond_the_stream_limit_each_get_a_result() {
    let mut net = pair();
    for _ in 0..=limits::STREAMS_MAX {
        net.nodes[0].request_records(net.now, "b", &[]);
    }
    net.run(15 * SECOND);
    assert_eq!(results(&net), [("b", None); limits::STREAMS_MAX + 1]);
}

#[test]
fn an_unanswered_request_fails_after_three_seconds() {
    let mut net = pair();
    let id = ask(&mut net, "b").expect("it arrives");
    net.run(Duration::from_millis(2_999));
    assert_eq!(results(&net), []);
    net.run(Duration::from_millis(1));
    answer(&mut net, id, b"late");
    assert_eq!(results(&net), [("b", None)]);
}

#[test]
fn an_oversized_answer_fails_the_request() {
    let mut net = pair();
    // The requester refuses the first, which is too long only with its header. The second is never sent.
    for len in [limits::STREAM_MAX, limits::STREAM_MAX + 1] {
        let id = ask(&mut net, "b").expect("it arrives");
        answer(&mut net, id, &vec![2; len]);
        assert!(results(&net) == [("b", None)]);
    }
}

#[test]
fn a_request_must_be_encrypted_and_its_payload_is_passed_on() {
    let mut net = pair();
    let sealed = (*net.nodes[0].envelope).clone();
    let plain = Envelope { keys: KeyRing::default(), ..sealed.clone() };
    for (envelope, is_served) in [(sealed, true), (plain, false)] {
        let mut request = Vec::new();
        encode_records(b"history ", &mut request);
        let b = &mut net.nodes[1];
        let id = b.accept_stream(net.now, addr(1)).expect("a free stream");
        b.handle_stream(net.now, id, StreamEvent::Data(&seal(&envelope, true, [0; 12], &request)));
        assert_eq!(
            b.poll_event(),
            is_served.then_some(Event::RecordsRequested { id, request: b"history "[..].into() })
        );
        assert_eq!(b.stream_peer(id).is_some(), is_served);
        assert_eq!(b.counters().bad[wire::Error::NotAuthentic.kind()], u64::from(!is_served));
    }
}
