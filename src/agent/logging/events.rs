//! Events, their formats for the log and the control socket, and the list of recent events.

use core::time::Duration;

use serde::Serializer;

use crate::agent::logging::names::EventName;
use crate::collections::long_buffer;
use crate::control::Level;
use crate::limits::{EVENTS_MAX, REASON_MAX};
use crate::text::{cut, printable, push_field, rfc3339};
use crate::time::{Date, Instant};
use crate::wire::lzw;

/// The longest message of an event, in bytes.
pub const TEXT_MAX: usize = 2 * REASON_MAX;
/// The driver reads the monotonic clock and the date one after the other. So a difference below this is jitter, and
/// does not mean that the date was set.
const SAME_DATE: Duration = Duration::from_millis(250);

/// Converts instants to Unix time, once the driver has reported the date.
#[derive(Clone, Copy, Debug, Default)]
pub struct WallClock(Option<Date>);

impl WallClock {
    /// Records the Unix time at `now`. Returns true if the date is new or has jumped.
    pub fn set(&mut self, now: Instant, unix: Duration) -> bool {
        let is_known = self.unix(now).is_some_and(|known| known.abs_diff(unix) < SAME_DATE);
        if !is_known {
            self.0 = Some(Date::new(now, unix));
        }
        !is_known
    }
    /// Returns the date for the state file, or 1970 while it is unknown.
    pub fn date(&self, now: Instant) -> Date {
        self.0.unwrap_or(Date::new(now, Duration::ZERO))
    }
    /// Returns the Unix time of `at`, or `None` while the date is unknown.
    pub fn unix(&self, at: Instant) -> Option<Duration> {
        self.0.map(|date| date.unix(at))
    }
    /// Returns the Unix time of `at` in seconds, or 0 while the date is unknown.
    pub fn unix_secs(&self, at: Instant) -> u64 {
        self.unix(at).unwrap_or_default().as_secs()
    }
}

/// Something that an operator may want to know. Text from peers is stored as it came and escaped on output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub at: Instant,
    pub level: Level,
    pub kind: EventName,
    /// The pairs that the log shows as `key=value`.
    pub fields: Vec<(&'static str, Box<str>)>,
    /// A sentence without a full stop.
    pub text: Box<str>,
}

impl Event {
    pub fn new(at: Instant, level: Level, kind: impl Into<EventName>, text: impl AsRef<str>) -> Self {
        Self { at, level, kind: kind.into(), fields: Vec::new(), text: cut(text.as_ref(), TEXT_MAX).into() }
    }

    pub fn info(at: Instant, kind: impl Into<EventName>, text: impl AsRef<str>) -> Self {
        Self::new(at, Level::Info, kind, text)
    }

    pub fn warn(at: Instant, kind: impl Into<EventName>, text: impl AsRef<str>) -> Self {
        Self::new(at, Level::Warn, kind, text)
    }

    /// Adds a field. The key must not be `time`, `level`, `event` or `message`.
    pub fn with(mut self, key: &'static str, value: &str) -> Self {
        self.fields.push((key, cut(value, REASON_MAX).into()));
        self
    }

    /// Formats the event as `event=node-failed node=nyc1 from=par1: nyc1 failed`. The logger adds level and date.
    pub fn log_line(&self) -> String {
        let head = log_head(self.kind, &mut self.fields.iter().map(|(key, value)| (*key, &**value)));
        format!("{head}: {}", printable(&self.text))
    }

    /// The JSON line of the control socket ([`crate::control::EventLine`]).
    pub fn json_line(&self, wall: WallClock) -> String {
        let mut texts = Vec::new();
        self.pack(&mut texts).json_line(&texts, wall)
    }

    /// Splits the event for compact storage. Appends its keys and values to `texts`, with the message as the last pair,
    /// and returns the rest of the event.
    fn pack(&self, texts: &mut Vec<u8>) -> EventHead {
        let start = texts.len();
        let fields = self.fields.iter().map(|(key, value)| (*key, value));
        for (key, value) in fields.chain([("message", &self.text)]) {
            // The empty third part puts a separator after the value too.
            texts.extend([key.as_bytes(), value.as_bytes(), &[]].join(&SEPARATOR));
        }
        EventHead { at: self.at, level: self.level, kind: self.kind, len: (texts.len() - start) as u32 }
    }
}

/// An event without its texts, which take `len` bytes.
struct EventHead {
    at: Instant,
    level: Level,
    kind: EventName,
    len: u32,
}

/// The byte that ends each key and value in the packed texts. UTF-8 never has it.
const SEPARATOR: u8 = 0xFF;

impl EventHead {
    /// The JSON line of the event whose packed keys and values are `texts`.
    fn json_line(&self, texts: &[u8], wall: WallClock) -> String {
        let time = wall.unix(self.at).map(rfc3339).unwrap_or_default();
        let mut fields =
            vec![("time", &*time), ("level", self.level.as_str()), ("event", self.kind.as_str())];
        let mut texts = texts.split(|&byte| byte == SEPARATOR).flat_map(core::str::from_utf8);
        while let Some(field) = texts.next().zip(texts.next()) {
            fields.push(field);
        }
        let mut line = Vec::new();
        let _ = serde_json::Serializer::new(&mut line).collect_map(fields);
        String::from_utf8(line).unwrap_or_default()
    }
}

/// The start of every line in the log, such as `event=node-failed node=nyc1`.
pub fn log_head(name: EventName, fields: &mut dyn Iterator<Item = (&str, &str)>) -> String {
    let mut head = String::new();
    push_field(&mut head, "event", name.as_str());
    fields.for_each(|(key, value)| push_field(&mut head, key, value));
    head
}

/// The last [`EVENTS_MAX`] events. One failover of many sites fills the list, so their texts are compressed.
#[derive(Default)]
pub struct RecentEvents {
    /// The events without their texts, oldest first.
    heads: Vec<EventHead>,
    /// The texts of the older events, oldest first. Each block has those of [`BLOCK`] events, compressed together.
    blocks: Vec<Box<[u8]>>,
    /// The texts of the newest events, which do not fill a block yet.
    texts: Vec<u8>,
}

/// The number of events whose texts are compressed together.
const BLOCK: usize = 16;

impl RecentEvents {
    pub fn push(&mut self, event: Event) {
        self.heads.push(event.pack(&mut self.texts));
        if self.heads.len().is_multiple_of(BLOCK) {
            self.blocks.push(lzw::deflate(&self.texts)[..].into());
            self.texts = Vec::new();
        }
        // Old events can only be dropped a whole block at a time.
        if self.heads.len() == EVENTS_MAX + BLOCK {
            self.heads.drain(..BLOCK);
            self.blocks.remove(0);
            self.heads.shrink_to(EVENTS_MAX + BLOCK);
        }
    }

    /// The JSON lines of the newest `n`, oldest first.
    pub fn newest(&self, n: usize, wall: WallClock) -> Vec<String> {
        // Unpack all texts into one buffer.
        let mut all = long_buffer();
        for block in &self.blocks {
            lzw::inflate(lzw::Input::Apart(block), &mut all, usize::MAX).expect("`push` has compressed it");
        }
        all.extend_from_slice(&self.texts);
        // Each head says how many bytes of that buffer are its own.
        let (mut lines, mut rest) = (Vec::new(), &all[..]);
        for (index, head) in self.heads.iter().enumerate() {
            let texts = rest.split_off(..head.len as usize).unwrap_or_default();
            if self.heads.len() - index <= n.min(EVENTS_MAX) {
                lines.push(head.json_line(texts, wall));
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(text: &str) -> Event {
        Event::new(
            Instant::ZERO + Duration::from_millis(1_500),
            Level::Warn,
            crate::delivery::EventKind::NodeFailed,
            text,
        )
    }

    #[test]
    fn a_line_for_the_log_has_fields_and_a_sentence() {
        let line = event("nyc1 failed").with("node", "nyc1").with("from", "par1").log_line();
        assert_eq!(line, "event=node-failed node=nyc1 from=par1: nyc1 failed");
    }

    #[test]
    fn a_hostile_name_cannot_forge_a_line() {
        let name = "x\n2026 ERROR event=forged\x1b[31m";
        let line = event(&format!("{name} failed")).with("node", name).log_line();
        assert!(!line.contains(['\n', '\x1b']), "{line}");
        assert!(line.starts_with("event=node-failed node=\"x\\n2026 ERROR"), "{line}");
    }

    #[test]
    fn a_json_line_is_dated_as_soon_as_the_date_is_known() {
        let mut wall = WallClock::default();
        let event = event("nyc1 failed").with("node", "nyc1");
        assert!(event.json_line(wall).starts_with(r#"{"time":"","level":"warn""#));
        wall.set(Instant::ZERO + Duration::from_secs(10), Duration::from_secs(110));
        assert_eq!(
            event.json_line(wall),
            r#"{"time":"1970-01-01T00:01:41.500Z","level":"warn","event":"node-failed","node":"nyc1","message":"nyc1 failed"}"#
        );
        let read: crate::control::EventLine = serde_json::from_str(&event.json_line(wall)).unwrap();
        assert_eq!((read.event.as_str(), read.message.as_str()), ("node-failed", "nyc1 failed"));
    }

    #[test]
    fn the_ring_forgets_the_oldest() {
        let mut ring = RecentEvents::default();
        for n in 0..EVENTS_MAX + 45 {
            ring.push(event(&n.to_string()));
        }
        let text = |line: String| serde_json::from_str::<serde_json::Value>(&line).unwrap()["message"].take();
        let texts = |n| Vec::from_iter(ring.newest(n, WallClock::default()).into_iter().map(text));
        assert_eq!(texts(usize::MAX).len(), EVENTS_MAX);
        assert_eq!(texts(usize::MAX)[0], "45");
        let newest = texts(2);
        assert_eq!(newest, [(EVENTS_MAX + 43).to_string(), (EVENTS_MAX + 44).to_string()]);
    }
}
