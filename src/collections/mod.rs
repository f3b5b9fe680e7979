//! Collections that keep the binary and its memory small.

pub mod queue;
pub mod sorted_map;

/// Sorts the items, and removes duplicates.
pub fn sorted_set<T: Ord>(mut items: Vec<T>) -> Vec<T> {
    items.sort_unstable();
    items.dedup();
    items
}

/// Returns an empty buffer for a large amount of data, with a capacity of just over 128 KiB.
///
/// The allocator of musl, the C library, gives a block of this size its own memory mapping. Only the pages that are
/// written to take memory, and all are returned when the buffer is dropped. A buffer that starts small and grows would
/// instead leave used heap pages behind at each size that it passes through.
pub fn long_buffer<T>() -> Vec<T> {
    Vec::with_capacity(128 * 1024 / size_of::<T>() + 1)
}

/// Returns an empty list with room for `len` elements that will stay for long.
///
/// Above 4 KiB it is a [`long_buffer`]. An ordinary block would share its pages with short-lived buffers of a similar
/// size, and keep musl from returning those.
pub fn lasting_list<T>(len: usize) -> Vec<T> {
    if len * size_of::<T>() > 4 * 1024 { long_buffer() } else { Vec::with_capacity(len) }
}

/// Returns an empty buffer for about `len` bytes that are needed only briefly.
///
/// Above 2 KiB it is a [`long_buffer`], whose memory is returned when it is dropped. An ordinary block of a few KiB
/// might not be returned: musl keeps it as long as another block of that size is in use.
pub fn passing_buffer(len: usize) -> Vec<u8> {
    if len > 2 * 1024 { long_buffer() } else { Vec::new() }
}
