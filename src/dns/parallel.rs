//! Threads: several zones are updated at a time, and a signal ends the run at once.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;

use mio::{Events, Interest, Poll, Token, Waker};
use rustix::process::Signal;
use signal_hook_mio::v1_0::Signals;

/// The two events that [`is_signalled`] waits for: a signal, and the end of the work.
const SIGNAL: Token = Token(0);
const DONE: Token = Token(1);

/// Calls `work` for each item on up to `threads` threads, and returns the results in the order of the items. The work
/// begins at the index `first` and wraps around. Each thread takes the next item when it is free, so an item that hangs
/// holds up no other. If no thread can be started, the calling thread does all the work.
pub fn each<T: Sync, R: Send>(
    items: &[T],
    threads: usize,
    first: usize,
    work: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let (taken, results) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    let take_items = || {
        loop {
            let number = taken.fetch_add(1, Ordering::Relaxed);
            if number >= items.len() {
                return;
            }
            let index = (first + number) % items.len();
            let result = work(&items[index]);
            lock(&results).push((index, result));
        }
    };

    thread::scope(|scope| {
        for _ in 1..threads.min(items.len()) {
            let _ = thread::Builder::new().spawn_scoped(scope, take_items);
        }
        take_items();
    });

    let mut results = results.into_inner().unwrap_or_else(PoisonError::into_inner);
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Runs `work`. On a signal, the process ends with the exit code that `interrupted` returns.
pub fn until_signal<R>(work: impl FnOnce() -> R, interrupted: impl FnOnce() -> u8 + Send) -> R {
    // If the watch for signals cannot be set up, the work runs without it.
    let Ok(mut poll) = Poll::new() else { return work() };
    let Ok(waker) = Waker::new(poll.registry(), DONE) else { return work() };

    thread::scope(|scope| {
        let watch = || {
            if is_signalled(&mut poll).unwrap_or(false) {
                std::process::exit(interrupted().into());
            }
        };
        // If the thread cannot be started, a signal still ends the process, only without a message.
        let _ = thread::Builder::new().spawn_scoped(scope, watch);

        let result = work();
        let _ = waker.wake();
        result
    })
}

/// Waits for a signal, or for the end of the work. Returns true if it was a signal.
fn is_signalled(poll: &mut Poll) -> std::io::Result<bool> {
    let mut signals = Signals::new([Signal::HUP, Signal::INT, Signal::TERM].map(Signal::as_raw))?;
    poll.registry().register(&mut signals, SIGNAL, Interest::READABLE)?;

    let mut events = Events::with_capacity(2);
    while poll.poll(&mut events, None).is_err_and(|error| error.kind() == std::io::ErrorKind::Interrupted) {}
    Ok(events.iter().any(|event| event.token() == SIGNAL))
}

/// Locks `mutex`. A panic aborts the process, so no lock is ever poisoned.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
