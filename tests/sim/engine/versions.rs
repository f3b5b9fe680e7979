//! Plays nodes of version 0.3. They run today's code behind a translator, which shows them under the old version, and hides
//! the tags that 0.3 does not know. The tests with real programs run the released binary.

use picored::agent::VERSION;
use picored::wire::crypt::{Key, KeyRing};
use picored::wire::packet::{Builder, Envelope, open};
use picored::wire::stream::{Reader, seal};

use crate::engine::world::World;

/// Version 0.3, padded with zeros to the length of the current version.
const OLD_VERSION: &str = "0.3.0000".split_at(VERSION.len()).0;
/// Swapped in both directions, so that relayed tags arrive as they were sent. Both texts of a pair have the same length.
const SWAPS: [[&str; 2]; 4] =
    [[VERSION, OLD_VERSION], ["t.long", "t.LONG"], ["w.f.", "w.F."], ["w.q.", "w.Q."]];

impl World {
    pub fn translate_packet(&self, from: usize, to: usize, bytes: &[u8]) -> Vec<u8> {
        let mut bytes = bytes.to_vec();
        if let Some(envelope) = self.envelope_between(from, to) {
            let mut builder = Builder::default();
            let copied = open(&envelope, &mut bytes, &mut Vec::new(), &mut |message| {
                builder.push(&swapped(message.expect("a node wrote it").to_bytes()));
            });
            copied.expect("a node wrote it");
            bytes.clear();
            builder.finish(&envelope, [0; 12], false, &mut bytes);
        }
        bytes
    }

    pub fn translate_stream(&self, from: usize, to: usize, is_request: bool, bytes: Vec<u8>) -> Vec<u8> {
        let Some(envelope) = self.envelope_between(from, to) else { return bytes };
        let message =
            Reader::new(is_request).feed(&envelope, &bytes).ok().flatten().expect("a node wrote it");
        seal(&envelope, is_request, [0; 12], &swapped(message.bytes))
    }

    /// `None` if the two have the same version.
    fn envelope_between(&self, from: usize, to: usize) -> Option<Envelope> {
        ((from < self.settings.old_nodes) != (to < self.settings.old_nodes)).then(|| {
            let keys =
                self.settings.key.iter().map(|bytes| Key::new(bytes).expect("16 bytes are a key")).collect();
            Envelope { keys: KeyRing { keys }, ..Envelope::default() }
        })
    }
}

fn swapped(mut bytes: Vec<u8>) -> Vec<u8> {
    for at in 0..bytes.len() {
        for [new, old] in SWAPS {
            let (new, old) = (new.as_bytes(), old.as_bytes());
            if let Some(window) = bytes.get_mut(at..at + new.len())
                && window[0] == new[0]
                && (window == new || window == old)
            {
                window.copy_from_slice(if window == new { old } else { new });
            }
        }
    }
    bytes
}
