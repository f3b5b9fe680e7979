//! Tests that build packets and open them again.

use super::*;
use crate::limits::{
    INFLATED_PARTS_MAX, MESSAGES_PER_PACKET_MAX, NESTING_MAX, PACKET_IN_MAX, PACKET_OUT_MAX,
};
use crate::wire::crypt::Key;
use crate::wire::{COMPOUND, CRC, Message, lzw};

fn opened(envelope: &Envelope, packet: &[u8]) -> (Result<(), Error>, Vec<Result<usize, Error>>) {
    let (mut seen, mut scratch) = (Vec::new(), Vec::new());
    let result = open(envelope, &mut packet.to_vec(), &mut scratch, &mut |message| {
        seen.push(message.map(|message| match message {
            Message::User(payload) => payload.len(),
            _ => usize::MAX,
        }));
    });
    assert!(scratch.capacity() <= PACKET_IN_MAX);
    (result, seen)
}

fn plain() -> Envelope {
    Envelope { compress_from: usize::MAX, ..Envelope::default() }
}

fn sealed() -> Envelope {
    Envelope {
        label: b"blue".as_slice().into(),
        keys: KeyRing { keys: vec![Key::new(&[1; 16]).unwrap()] },
        ..plain()
    }
}

fn built(envelope: &Envelope, parts: &[&[u8]]) -> Vec<u8> {
    let (mut builder, mut out) = (Builder::default(), Vec::new());
    parts.iter().for_each(|part| builder.push(part));
    builder.finish(envelope, [7; 12], true, &mut out);
    out
}

fn compressed(body: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    lzw::write(body, &mut out);
    out
}

#[test]
fn a_full_packet_has_exactly_the_maximum_length() {
    for envelope in [plain(), sealed()] {
        for parts in 1..4 {
            let (mut builder, mut out) = (Builder::default(), Vec::new());
            (1..parts).for_each(|_| builder.push(b"\x08x"));
            builder.push(&vec![8; builder.room(&envelope)]);
            builder.finish(&envelope, [0; 12], true, &mut out);
            assert_eq!(out.len(), PACKET_OUT_MAX);
            assert_eq!(builder.room(&envelope), 0);
            assert_eq!(opened(&envelope, &out).1.len(), parts);
        }
    }
}

#[test]
fn nothing_goes_out_that_crashes_old_peers() {
    let mut builder = Builder::default();
    builder.push(b"");
    assert!(builder.is_empty());
    let mut out = b"old".to_vec();
    builder.finish(&Envelope::default(), [0; 12], true, &mut out);
    assert!(out.is_empty());
    (0..200).for_each(|_| builder.push(b"\x08"));
    assert_eq!(builder.room(&plain()), 0);
    builder.finish(&plain(), [0; 12], false, &mut out);
    assert_eq!(out[..2], [COMPOUND, 127]);
}

#[test]
fn compression_is_used_only_above_the_threshold_and_if_it_helps() {
    let text = [b"\x08".as_slice(), &[b'a'; 400]].concat();
    let mut rng = crate::rng::Rng::new(1);
    let noise: Vec<u8> = (0..400).map(|_| rng.next_u64() as u8).collect();
    let noise = [b"\x08".as_slice(), &noise].concat();
    let from = |compress_from| Envelope { compress_from, ..plain() };
    assert!(built(&from(401), &[&text]).len() < 100);
    assert_eq!(built(&from(402), &[&text]).len(), 401 + CRC_HEAD);
    assert_eq!(built(&from(0), &[&noise]).len(), 401 + CRC_HEAD);
    assert_eq!(opened(&plain(), &built(&from(0), &[&text])), (Ok(()), vec![Ok(400)]));
}

#[test]
fn a_compressed_form_of_equal_length_is_not_used() {
    let envelope = Envelope { compress_from: 0, ..Envelope::default() };
    let mut equal = 0;
    for (period, len) in (2..60).flat_map(|period| (2..200).map(move |len| (period, len))) {
        let body: Vec<u8> = (0..len).map(|i| 8 + i % period).collect();
        let (mut builder, mut out) = (Builder::default(), Vec::new());
        builder.push(&body);
        builder.finish(&envelope, [0; 12], false, &mut out);
        let compressed = compressed(&body);
        equal += usize::from(compressed.len() == body.len());
        assert_eq!(out, if compressed.len() < body.len() { compressed } else { body });
    }
    assert!(equal > 0);
}

#[test]
fn each_error_has_its_kind() {
    let (ours, packet) = (sealed(), built(&sealed(), &[b"\x08hello"]));
    let error = |envelope: &Envelope, packet: &[u8]| opened(envelope, packet).0.unwrap_err();
    let other_label = Envelope { label: b"red".as_slice().into(), ..sealed() };
    let other_key = Envelope { keys: KeyRing { keys: vec![Key::new(&[2; 16]).unwrap()] }, ..sealed() };
    let no_label = Envelope { label: Box::default(), ..sealed() };
    assert_eq!(opened(&ours, &packet), (Ok(()), vec![Ok(5)]));
    assert_eq!(error(&other_label, &packet), Error::WrongLabel);
    let same_length = Envelope { label: b"grey".as_slice().into(), ..sealed() };
    assert_eq!(error(&same_length, &packet), Error::WrongLabel);
    assert_eq!(error(&no_label, &packet), Error::WrongLabel);
    assert_eq!(error(&ours, &packet[6..]), Error::WrongLabel);
    assert_eq!(error(&other_key, &packet), Error::NotAuthentic);
    assert_eq!(error(&no_label, b"\x08plain text"), Error::NotAuthentic);
    assert_eq!(error(&ours, &packet[..5]), Error::Truncated);
    assert_eq!(error(&ours, &[]), Error::Truncated);
    assert_eq!(error(&plain(), &[CRC, 0, 0]), Error::Truncated);
    assert_eq!(error(&plain(), &[CRC, 0, 0, 0, 1, 8]), Error::Checksum);
    assert_eq!(error(&plain(), &[13, 0x80]), Error::Unsupported(13));
    assert_eq!(error(&plain(), &vec![8; PACKET_IN_MAX + 1]), Error::TooLong);
}

#[test]
fn a_bomb_is_too_long_and_leaves_a_bounded_scratch() {
    let bomb = compressed(&vec![8; PACKET_IN_MAX + 1]);
    assert_eq!(opened(&plain(), &bomb), (Err(Error::TooLong), vec![]));
    let large = compressed(&vec![8; PACKET_IN_MAX]);
    assert_eq!(opened(&plain(), &large).0, Ok(()));
}

#[test]
fn three_wrappers_are_opened_and_a_fourth_is_too_deep() {
    let mut packet = b"\x08x".to_vec();
    for depth in 0..=NESTING_MAX + 1 {
        let expected = if depth > NESTING_MAX { Err(Error::TooDeep) } else { Ok(()) };
        assert_eq!(opened(&plain(), &packet).0, expected, "{depth} wrappers");
        packet = compressed(&packet);
    }
}

#[test]
fn messages_and_inflations_are_limited_over_all_wrappers_together() {
    let many = built(&plain(), &[b"\x08".as_slice(); 127]);
    let many = built(&plain(), &[&many[CRC_HEAD..]; 10]);
    let (result, seen) = opened(&plain(), &many);
    assert_eq!(result, Err(Error::TooLong));
    assert!(seen.len() <= MESSAGES_PER_PACKET_MAX + NESTING_MAX);
    let small = compressed(b"\x08x");
    let (_, seen) = opened(&plain(), &built(&plain(), &[small.as_slice(); 20]));
    assert_eq!(seen.iter().filter(|one| one.is_ok()).count(), INFLATED_PARTS_MAX);
}

#[test]
fn sending_the_same_again_allocates_nothing() {
    let (mut builder, mut out) = (Builder::default(), Vec::new());
    let mut sizes = Vec::new();
    for _ in 0..3 {
        builder.clear();
        builder.push_message(&Message::Nack { seq: 70_000 });
        builder.push(b"\x08x");
        builder.finish(&sealed(), [0; 12], true, &mut out);
        sizes.push((builder.bytes.capacity(), builder.lengths.capacity(), out.capacity()));
    }
    assert_eq!(sizes[1], sizes[2]);
}
