//! Plays a plot, and cuts one that fails down to the steps that matter.

use std::any::Any;
use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

use super::{Cluster, Plot};
use crate::{number_from_environment, say};

thread_local! {
    /// Whether this thread is trying shorter plots, whose failures are not printed.
    static IS_SHRINKING: Cell<bool> = const { Cell::new(false) };
}

impl<C: Cluster> Plot<C> {
    /// Plays the plot. If that fails, it prints a shorter plot with the same failure, unless `STOP` asks for a quick end.
    pub fn play_or_shrink<T>(&self, play: impl Fn(&Self) -> T) -> T {
        if std::env::var_os("TRACE").is_some() {
            println!("{self}");
        }
        panic::catch_unwind(AssertUnwindSafe(|| play(self))).unwrap_or_else(|failure| {
            if number_from_environment("STOP").is_none() {
                let short = self.shrunk(&kind_of(&*failure), &play);
                say(&format!("This plot fails in the same way. Save it in tests/sim/plots/:\n{short}"));
            }
            panic::resume_unwind(failure)
        })
    }

    /// Drops steps, first in large groups and then one by one, while the plot still has this `kind` of failure.
    fn shrunk<T>(&self, kind: &str, play: impl Fn(&Self) -> T) -> Self {
        let mut plot = self.clone();
        let mut group = plot.steps.len().div_ceil(2).max(1);
        loop {
            let count = plot.steps.len();
            // A repair goes before its fault.
            for start in (0..count).step_by(group).rev() {
                let mut shorter = plot.clone();
                shorter.steps.drain(start..plot.steps.len().min(start + group));
                if quietly(|| play(&shorter)).is_err_and(|failure| kind_of(&*failure) == kind) {
                    plot = shorter;
                }
            }
            if group == 1 && plot.steps.len() == count {
                return plot;
            }
            group = group.div_ceil(2);
        }
    }
}

fn quietly<T>(work: impl FnOnce() -> T) -> std::thread::Result<T> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if !IS_SHRINKING.get() {
                usual(panic);
            }
        }));
    });

    IS_SHRINKING.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    IS_SHRINKING.set(false);
    result
}

/// The first words of a failure's message, without the numbers.
fn kind_of(failure: &(dyn Any + Send)) -> String {
    let text =
        failure.downcast_ref::<String>().map(String::as_str).or(failure.downcast_ref::<&str>().copied());
    let first_line = text.and_then(|text| text.lines().next()).unwrap_or_default();
    first_line.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty()).take(10).collect()
}

#[test]
fn only_the_steps_for_the_same_failure_stay() {
    let plot = |steps: &str| format!("servers 2\n{steps}").parse::<Plot<crate::mixes::Mix>>().unwrap();
    let play = |plot: &Plot<_>| {
        let has = |word| plot.to_string().contains(word);
        assert!(!(has("hang") && has("cut")), "a wrong address after {} steps", plot.steps.len());
        assert!(has("cut"), "another failure");
    };
    let long = plot("1s n1 load 0.6\n2s n1 health hang\n3s n2 start\n4s n2 cut\n5s n2 heal");

    let failure = quietly(|| play(&long)).unwrap_err();

    assert_eq!(long.shrunk(&kind_of(&*failure), play), plot("2s n1 health hang\n4s n2 cut"));
}
