//! Non-blocking reads and writes, and a bounded buffer for what could not be written yet.

use std::io::{self, Read, Write};

/// Bytes that wait until the other side takes them.
#[derive(Default)]
pub struct Unsent {
    bytes: Vec<u8>,
    /// How many of `bytes` are already written.
    sent: usize,
}

impl Unsent {
    /// The number of bytes that are not written yet.
    pub fn waiting(&self) -> usize {
        self.bytes.len() - self.sent
    }

    /// Appends `parts`. Fails with `StorageFull` if more than `max` bytes would be waiting.
    pub fn push(&mut self, parts: &[&[u8]], max: usize) -> io::Result<()> {
        let added: usize = parts.iter().map(|part| part.len()).sum();
        if self.waiting() + added > max {
            return Err(io::ErrorKind::StorageFull.into());
        }
        // Drop the sent bytes first. Otherwise a reader that never catches up would make the buffer grow for ever.
        self.bytes.drain(..self.sent);
        self.sent = 0;
        parts.iter().for_each(|part| self.bytes.extend_from_slice(part));
        Ok(())
    }

    /// Writes without blocking. Returns true if the buffer is now empty.
    pub fn write_to(&mut self, to: &mut impl Write) -> io::Result<bool> {
        let done = write_some(to, &self.bytes, &mut self.sent)?;
        if done {
            *self = Self::default(); // frees the buffer, which may be large
        }
        Ok(done)
    }
}

impl From<Vec<u8>> for Unsent {
    fn from(bytes: Vec<u8>) -> Self {
        Self { bytes, sent: 0 }
    }
}

/// Writes `bytes` from the offset `sent` without blocking, and advances the offset. Returns true at the end.
pub fn write_some(to: &mut impl Write, bytes: &[u8], sent: &mut usize) -> io::Result<bool> {
    while let Some(rest) = bytes.get(*sent..).filter(|rest| !rest.is_empty()) {
        match to.write(rest) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(n) => *sent += n,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

/// Reads without blocking. Returns `None` if nothing has arrived yet, and an empty slice at the end of the input.
pub fn read_some<'a>(from: &mut impl Read, buffer: &'a mut [u8]) -> io::Result<Option<&'a [u8]>> {
    loop {
        match from.read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
            count => return Ok(buffer.get(..count?)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Accepts `room` bytes and then would block.
    struct Slow {
        room: usize,
        got: Vec<u8>,
    }

    impl Write for Slow {
        fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
            let n = buf.len().min(self.room);
            if n == 0 {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            self.room -= n;
            self.got.extend_from_slice(buf.get(..n).unwrap_or_default());
            Ok(n)
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_slow_reader_gets_all_bytes_in_order() {
        let (mut unsent, mut slow) = (Unsent::default(), Slow { room: 0, got: Vec::new() });
        for part in [&b"one "[..], b"two ", b"three"] {
            unsent.push(&[part], 100).unwrap();
            slow.room = 3;
            assert!(!unsent.write_to(&mut slow).unwrap());
        }
        slow.room = 100;
        assert!(unsent.write_to(&mut slow).unwrap() && unsent.waiting() == 0);
        assert_eq!(slow.got, b"one two three");
    }

    #[test]
    fn a_reader_that_is_slow_but_never_idle_cannot_make_it_grow() {
        let (mut unsent, mut slow) = (Unsent::default(), Slow { room: 0, got: Vec::new() });
        for _ in 0..1_000 {
            unsent.push(&[&[b'x'; 100]], 250).unwrap();
            slow.room = 100.min(unsent.waiting() - 1);
            assert!(!unsent.write_to(&mut slow).unwrap());
            assert!(unsent.bytes.len() <= 500, "{}", unsent.bytes.len());
        }
        assert_eq!(unsent.push(&[&[b'x'; 250]], 250).unwrap_err().kind(), io::ErrorKind::StorageFull);
    }

    #[test]
    fn a_writer_that_takes_nothing_is_an_error_and_no_endless_loop() {
        let mut nothing: &mut [u8] = &mut [];
        let mut unsent = Unsent::from(b"x".to_vec());
        assert_eq!(unsent.write_to(&mut nothing).unwrap_err().kind(), io::ErrorKind::WriteZero);
    }
}
