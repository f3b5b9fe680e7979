//! Output queues that release their memory after a burst.

use std::collections::VecDeque;

/// The largest capacity that an empty queue keeps, in elements.
const KEPT: usize = 32;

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
