//! Collections that keep the binary and its memory small.

pub mod queue;
pub mod sorted_map;

/// Sorts the items, and removes duplicates.
pub fn sorted_set<T: Ord>(mut items: Vec<T>) -> Vec<T> {
    items.sort_unstable();
    items.dedup();
    items
}

/// Returns an empty buffer for a large amount of data. musl gives a block of this size its own mapping, so only the
/// used pages are resident, and none once it is dropped. A buffer that grows would leave used pages behind at each of
/// its sizes.
pub fn long_buffer<T>() -> Vec<T> {
    Vec::with_capacity(128 * 1024 / size_of::<T>() + 1)
}

/// Returns an empty, short-lived buffer for about `len` bytes. Above 2 KiB it is a [`long_buffer`], because musl would
/// keep a freed block of a few KiB resident as long as another block of that size is in use.
pub fn passing_buffer(len: usize) -> Vec<u8> {
    if len > 2 * 1024 { long_buffer() } else { Vec::new() }
}
