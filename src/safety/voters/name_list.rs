//! Sorted lists of node names, and the set operations on them. A list may be shared, and is cloned only when it changes.

use std::rc::Rc;

/// Sorted names. The lists of voting, live and seen nodes are usually equal and then share one allocation.
pub(super) type Names = Rc<Vec<Rc<str>>>;

/// The index of `name`, or else the index at which it belongs.
fn place(names: &[Rc<str>], name: &str) -> Result<usize, usize> {
    names.binary_search_by(|other| (**other).cmp(name))
}

pub(super) fn has(names: &[Rc<str>], name: &str) -> bool {
    place(names, name).is_ok()
}

/// Returns the `names` that are not in `others`. Both lists must be sorted. This runs on every change, so it walks
/// through both lists just once.
pub(super) fn without<'a>(
    names: &'a [Rc<str>],
    others: impl IntoIterator<Item = &'a Rc<str>>,
) -> impl Iterator<Item = &'a Rc<str>> {
    let mut others = others.into_iter().peekable();
    names.iter().filter(move |&name| {
        // Skip the others that sort before `name`. Equal names usually share a pointer, and then need no comparison of
        // their text.
        while others.next_if(|other| !Rc::ptr_eq(name, other) && ***other < **name).is_some() {}
        others.next_if_eq(&name).is_none()
    })
}

/// Adds `name` unless the list has it. `shared` is an existing allocation of that name, if there is one.
pub(super) fn insert(names: &mut Names, name: &str, shared: Option<&Rc<str>>) {
    if let Err(at) = place(names, name) {
        Rc::make_mut(names).insert(at, shared.cloned().unwrap_or_else(|| name.into()));
    }
}

pub(super) fn remove(names: &mut Names, name: &str) {
    if let Ok(at) = place(names, name) {
        Rc::make_mut(names).remove(at);
    }
}
