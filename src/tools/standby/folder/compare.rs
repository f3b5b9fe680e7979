//! Compares the listings of a folder. It does no I/O.
//!
//! `source` is the folder on the server that gives the copy, and `own` is the one here. A standby keeps both listings of its last
//! copy, which are the `earlier` ones.

use std::path::PathBuf;

use super::listing::{Item, align};
use super::totals::is_in_cache;

/// The most paths in a list of this file.
pub const PATHS_MAX: usize = 1_000;

/// What a standby finds before rsync runs.
#[derive(Debug, Default, PartialEq)]
pub struct Outlook {
    /// The files that rsync would take for equal by their size and time, although no earlier copy vouches for that. Two files
    /// may have swapped their names, for example.
    pub doubtful: Vec<PathBuf>,
    /// The files that something here has written since the last copy, and that the copy will replace.
    pub own_writes: Vec<PathBuf>,
}

/// Takes the listings `source`, `own`, the earlier `source` and the earlier `own`.
pub fn before_copy(listings: [impl Iterator<Item = Item>; 4]) -> Outlook {
    let mut outlook = Outlook::default();
    for [source, own, earlier_source, earlier_own] in align(listings) {
        let Some(own) = own.filter(Item::is_file) else { continue };
        let is_untouched = |now: &Item, earlier: &Option<Item>| {
            earlier.as_ref().is_some_and(|earlier| now.is_untouched(earlier))
        };

        let list = match source.filter(|source| source.facts == own.facts) {
            Some(source) if is_untouched(&source, &earlier_source) && is_untouched(&own, &earlier_own) => {
                continue;
            }
            Some(_) => &mut outlook.doubtful,
            None if is_in_cache(&own.path)
                || earlier_own.is_some_and(|earlier| earlier.facts == own.facts) =>
            {
                continue;
            }
            None => &mut outlook.own_writes,
        };
        if list.len() < PATHS_MAX {
            list.push(own.path);
        }
    }
    outlook
}

/// A path at which the folder here differs from the source's listing after rsync has run.
pub struct Mismatch {
    pub path: PathBuf,
    pub source: Option<Item>,
    pub own: Option<Item>,
}

pub fn mismatches(listings: [impl Iterator<Item = Item>; 2]) -> impl Iterator<Item = Mismatch> {
    align(listings).filter_map(|[source, own]| {
        let is_equal = source.as_ref().map(|item| &item.facts) == own.as_ref().map(|item| &item.facts);
        let path = source.as_ref().or(own.as_ref()).filter(|_| !is_equal)?.path.clone();
        Some(Mismatch { path, source, own })
    })
}

/// The paths of those mismatches that no change on the source explains. `later_source` was listed after rsync had run.
pub fn unexplained(mismatches: Vec<Mismatch>, later_source: impl Iterator<Item = Item>) -> Vec<PathBuf> {
    let mut later_source = later_source.peekable();
    let mut paths = Vec::new();
    for Mismatch { path, source, .. } in mismatches {
        while later_source.next_if(|item| item.path < path).is_some() {}
        if later_source.next_if(|item| item.path == path) == source {
            paths.push(path);
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// A folder whose files all have the same time, and one of two sizes. Each has its content and its item.
    #[derive(Clone, Default)]
    struct Folder(BTreeMap<PathBuf, (u8, Item)>);

    impl Folder {
        fn write(&mut self, path: PathBuf, content: u8, now: i128) {
            let facts = format!("f{}", content % 2);
            self.0.insert(
                path.clone(),
                (content, Item { path, facts, changed_at: now, inode: now as u64, device: 0 }),
            );
        }

        /// Renaming the folder above a file does not change the file's inode.
        fn swap(&mut self, one: &PathBuf, other: &PathBuf) {
            for (found, path) in [(self.0.remove(one), other), (self.0.remove(other), one)] {
                self.0.extend(
                    found.map(|(content, item)| {
                        (path.clone(), (content, Item { path: path.clone(), ..item }))
                    }),
                );
            }
        }

        fn listing(&self) -> std::vec::IntoIter<Item> {
            Vec::from_iter(self.0.values().map(|(_, item)| item.clone())).into_iter()
        }

        fn contents(&self) -> Vec<(&PathBuf, u8)> {
            self.0.iter().map(|(path, (content, _))| (path, *content)).collect()
        }

        /// Works like rsync, which compares the content only of the `doubtful` files.
        fn copy_from(&mut self, source: &Self, doubtful: &[PathBuf], now: i128) {
            self.0.retain(|path, _| source.0.contains_key(path));
            for (position, (path, (content, item))) in source.0.iter().enumerate() {
                let is_skipped = |(own, own_item): &(u8, Item)| {
                    own_item.facts == item.facts && (own == content || !doubtful.contains(path))
                };
                if !self.0.get(path).is_some_and(is_skipped) {
                    self.write(path.clone(), *content, now + position as i128);
                }
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(120), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn each_copy_makes_the_contents_equal(changes in prop::collection::vec((0..6u8, 0..4u8, 0..4u8), 0..60)) {
            let (mut source, mut own, mut earlier_source, mut earlier_own) = <(Folder, Folder, Folder, Folder)>::default();
            for (step, (kind, one, other)) in changes.into_iter().enumerate() {
                let (now, [path, other_path]) = (10 * step as i128, [one, other].map(|name| PathBuf::from(name.to_string())));
                match kind {
                    0 | 1 => source.write(path, other, now),
                    2 => source.swap(&path, &other_path),
                    3 => own.write(path, other, now),
                    _ => {
                        let outlook = before_copy([&source, &own, &earlier_source, &earlier_own].map(Folder::listing));
                        own.copy_from(&source, &outlook.doubtful, now);
                        prop_assert_eq!(own.contents(), source.contents());
                        prop_assert_eq!(mismatches([source.listing(), own.listing()]).count(), 0);

                        (earlier_source, earlier_own) = (source.clone(), own.clone());
                        prop_assert_eq!(before_copy([&source, &own, &source, &own].map(Folder::listing)), Outlook::default());
                    }
                }
            }
        }
    }

    fn folder(files: &[(&str, u8, i128)]) -> Folder {
        let mut folder = Folder::default();
        for &(path, content, now) in files {
            folder.write(path.into(), content, now);
        }
        folder
    }

    #[test]
    fn what_the_primary_has_changed_is_no_write_of_the_standby() {
        let earlier = folder(&[("deleted", 0, 1), ("edited here", 0, 2), ("edited there", 0, 3)]);
        let source = folder(&[("edited here", 0, 2), ("edited there", 1, 4)]);
        let own = folder(&[
            ("cache/page", 0, 5),
            ("deleted", 0, 1),
            ("edited here", 1, 6),
            ("edited there", 0, 3),
            ("new", 0, 7),
        ]);
        let outlook = before_copy([&source, &own, &earlier, &earlier].map(Folder::listing));
        assert_eq!(outlook.own_writes, ["edited here", "new"].map(PathBuf::from));
    }

    #[test]
    fn a_file_that_has_changed_during_the_copy_is_no_difference() {
        let source = folder(&[("grows", 0, 1), ("missing", 0, 2), ("moved", 0, 3), ("wrong", 0, 4)]);
        let own = folder(&[("extra", 0, 1), ("grows", 1, 2), ("new", 0, 3), ("wrong", 1, 4)]);
        let later = folder(&[("grows", 1, 5), ("missing", 0, 2), ("new", 0, 6), ("wrong", 0, 4)]);
        let found = mismatches([source.listing(), own.listing()]).collect();
        assert_eq!(unexplained(found, later.listing()), ["extra", "missing", "wrong"].map(PathBuf::from));
    }
}
