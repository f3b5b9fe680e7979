//! Answering pings allocates nothing, so it cannot fragment the heap, and a flood cannot grow it.

use crate::pinged::Pinged;

#[test]
fn a_ping_and_its_answer_allocate_nothing() {
    for is_encrypted in [false, true] {
        let mut node = Pinged::new(is_encrypted);
        let answer = node.answer();
        // Type, map, two fields, and what encryption adds.
        assert!((10..60).contains(&answer), "an ack and no news, not {answer} bytes");
        let spent = allocation_counter::measure(|| {
            (0..1_000).for_each(|_| assert_eq!(node.answer(), answer));
        });
        assert_eq!((spent.count_total, spent.bytes_total), (0, 0), "encrypted: {is_encrypted}");
    }
}
