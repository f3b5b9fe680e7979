//! Packets a second on one core, as `divan` measures them, with what is allocated on the way.

#[path = "../../pinged.rs"]
mod pinged;

use divan::counter::ItemsCount;
use divan::{AllocProfiler, Bencher};
use pinged::Pinged;

#[global_allocator]
static ALLOCATIONS: AllocProfiler = AllocProfiler::system();

fn main() {
    divan::main();
}

/// Read, decrypt, handle, answer, encrypt.
#[divan::bench(args = ["plain", "encrypted"], min_time = 2)]
fn ping_and_answer(bencher: Bencher<'_, '_>, how: &str) {
    let mut node = Pinged::new(how == "encrypted");
    bencher.counter(ItemsCount::new(1_usize)).bench_local(move || node.answer());
}
