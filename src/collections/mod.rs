//! Collections that keep the binary and its memory small.

pub mod queue;
pub mod sorted_map;

/// Sorts the items, and drops those that repeat.
pub fn sorted_set<T: Ord>(mut items: Vec<T>) -> Vec<T> {
    items.sort_unstable();
    items.dedup();
    items
}

/// An empty buffer for much data. musl maps one of this size on its own, so only its used pages are resident, and none
/// once it is dropped. A buffer that grows would leave used pages behind at each of its sizes.
pub fn long_buffer<T>() -> Vec<T> {
    Vec::with_capacity(128 * 1024 / size_of::<T>() + 1)
}

/// An empty buffer for about `len` bytes that are dropped soon. musl would keep a freed block of a few KiB resident, as
/// long as another one of its size is in use.
pub fn passing_buffer(len: usize) -> Vec<u8> {
    if len > 2 * 1024 { long_buffer() } else { Vec::new() }
}
