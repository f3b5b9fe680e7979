//! Output queues that release their memory after a burst.

use std::collections::VecDeque;

use super::long_buffer;

/// The largest capacity that an empty queue keeps, in elements.
const KEPT: usize = 32;

/// Appends an element. A burst moves to a [`long_buffer`], so that it leaves no used pages behind in the heap.
pub fn push<T>(queue: &mut VecDeque<T>, element: T) {
    if queue.len() == KEPT && queue.capacity() == KEPT {
        let mut long = VecDeque::from(long_buffer());
        long.append(queue);
        *queue = long;
    }
    queue.push_back(element);
}

/// Pops the first element, and shrinks the queue once it is empty.
pub fn pop<T>(queue: &mut VecDeque<T>) -> Option<T> {
    let first = queue.pop_front();
    if queue.is_empty() && queue.capacity() > KEPT {
        *queue = VecDeque::new();
    }
    first
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_moves_once_and_keeps_its_order() {
        let mut queue = VecDeque::new();
        (0..=KEPT).for_each(|n| push(&mut queue, n));
        assert_eq!(queue.capacity(), long_buffer::<usize>().capacity());
        assert!(queue.into_iter().eq(0..=KEPT));
    }

    #[test]
    fn memory_is_released_after_a_burst() {
        let mut queue: VecDeque<usize> = (0..1_000).collect();
        assert!((0..1_000).all(|n| pop(&mut queue) == Some(n)));
        assert!(queue.capacity() <= KEPT);
        queue.push_back(7);
        let before = queue.capacity();
        assert_eq!((pop(&mut queue), pop(&mut queue)), (Some(7), None));
        assert_eq!(queue.capacity(), before, "what is small stays: it is wanted again at once");
    }
}
