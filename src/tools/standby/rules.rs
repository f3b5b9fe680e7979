//! Judges a change of the data: whether it has shrunk, whether it has gone back in time, and whether a former primary
//! has writes that the new one lacks. It does no I/O.
//!
//! A standby compares each new dump with the last one, to notice an accident on the primary before it overwrites good data. A
//! dump's `Index` has three kinds of evidence:
//!
//! - *Pieces*: one for each table, with its digest and number of rows. `lasting_rows` are those with rows that survive a
//!   restart.
//! - *Counters*: sequences and the like, which only rise in normal use. Each has a digest of its table's first row.
//! - *Births*: values, such as times of creation, that change when the database or a table is created anew.
//!
//! For example, the counter of `posts` falls from 900 to 700. If the first row is the same, an old backup was restored, which
//! is `Back`. If it differs, the table may just have been emptied and filled again, which is `Doubtful`.

use super::database::dump::{Counter, Index, Piece};
use super::record::Inherited;
use super::state::{self, SHRINK_MARGIN};

/// The margin of [`has_shrunk`] for a database in normal operation, in rows. It allows for rows that come and go, such
/// as those of sessions.
pub const ROUTINE_ROWS: u64 = 200;

/// How a new dump relates to the one before it.
#[derive(Debug, PartialEq)]
pub enum Direction {
    /// The database has changed as it does in normal use.
    Forward,
    /// These tables were emptied, dropped or created anew. That is often intended, but may also be the restore of an old
    /// backup.
    Doubtful(Vec<String>),
    /// The database is as it was at an earlier time.
    Back,
}

/// The version of a server's data: the term of the primary that it is from, and the serial of a copy in that term.
#[derive(Clone, Copy, Default, PartialEq, PartialOrd)]
pub struct DataVersion {
    pub term: u64,
    pub serial: u64,
}

/// Whether over half of the files or rows are gone, which is more often an accident than the operator's wish. `margin`
/// is a number of them that may go in addition, so that small data can vary. It is subtracted from `before`.
pub fn has_shrunk(before: u64, now: u64, margin: u64) -> bool {
    before > 2 * now + margin
}

/// Judges by the tables and their counters whether the database has gone forward or back between two dumps.
pub fn direction(old: &Index, new: &Index) -> Direction {
    let is_recreated = state::is_recreated(&old.births, &new.births);
    // First the tables that were dropped, emptied or created anew. Then the counters.
    let replaced = old.lasting_rows().filter(|piece| is_replaced(piece, old, new, is_recreated));
    let mut doubted = Vec::from_iter(replaced.map(|piece| piece.name.clone()));

    for (name, before) in &old.counters {
        let now = new.counters.get(name);
        if now.is_some_and(|now| !is_below(now, before)) {
            continue;
        }
        // This counter has fallen or is gone. That is harmless if its table was emptied and filled again, in which case
        // the table has a different first row. But if the first row is the same, or the whole database was created
        // anew, an older state has come back.
        let has_same_start =
            now.is_some_and(|now| now.first_row.is_some() && now.first_row == before.first_row);
        if has_same_start || (is_recreated && now.is_some()) {
            return Direction::Back;
        }
        if !doubted.contains(name) {
            doubted.push(name.clone());
        }
    }

    // A database that was created anew with fewer rows is taken for an old backup, even if no counter shows it.
    if is_recreated && new.row_count() < old.row_count() {
        Direction::Back
    } else if doubted.is_empty() {
        Direction::Forward
    } else {
        Direction::Doubtful(doubted)
    }
}

/// Whether a table of the old dump was dropped, emptied, or created anew with other rows. `is_recreated` is about the whole database.
fn is_replaced(before: &Piece, old: &Index, new: &Index, is_recreated: bool) -> bool {
    let Some(now) = new.piece(&before.name) else { return true };
    let is_new_table =
        is_recreated || old.table_births.get(&before.name) != new.table_births.get(&before.name);
    now.rows == 0 || (is_new_table && !now.has_rows_of(before))
}

/// Whether a counter has gone down by more than the deletion of a few rows could explain.
fn is_below(now: &Counter, before: &Counter) -> bool {
    // With `reuses_numbers`, as for SQLite's row IDs, deleting the newest rows lowers the counter.
    let margin = if now.reuses_numbers { SHRINK_MARGIN } else { 0 };
    now.value.saturating_add(margin) < before.value
}

/// Whether the new primary lacks no write from this server, because it has copied a later version than `own`. That
/// happens if this server was restored from an old snapshot. `inherited` describes the last copy that the new primary
/// got before its promotion.
pub fn is_superseded(own: DataVersion, inherited: &Inherited) -> bool {
    own.term == inherited.term && own.serial < inherited.serial
}

/// The tables here that have changed since the last copy that the new primary got.
pub fn tables_with_later_writes<'a>(own: &'a Index, inherited: &Inherited) -> Vec<&'a str> {
    let is_inherited = |piece: &Piece| {
        inherited
            .pieces
            .get(&piece.name)
            .is_some_and(|known| known == piece.identity() || *known == piece.digest)
    };
    let changed = own.lasting_rows().filter(|piece| !is_inherited(piece));
    changed.map(|piece| &*piece.name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A database with one table.
    fn index(birth: &str, rows: u64, counter: Option<u64>, first_row: &str) -> Index {
        let first_row = (rows > 0).then(|| first_row.into());
        let counter = counter.map(|value| ("t".into(), Counter { value, first_row, reuses_numbers: false }));
        let pieces = vec![Piece { name: "t".into(), rows, digest: rows.to_string(), ..Piece::default() }];
        Index {
            pieces,
            counters: counter.into_iter().collect(),
            births: vec![birth.into()],
            ..Index::default()
        }
    }

    #[test]
    fn only_a_restore_goes_back() {
        let old = index("a", 330, Some(331), "first");
        let doubtful = || Direction::Doubtful(vec!["t".into()]);
        let reborn = |index| Index { table_births: [("t".into(), "later".into())].into(), ..index };
        for (change, new, expected) in [
            ("new rows", index("a", 340, Some(341), "first"), Direction::Forward),
            ("deleted rows", index("a", 200, Some(331), "other"), Direction::Forward),
            ("TRUNCATE", index("a", 0, None, ""), doubtful()),
            ("TRUNCATE, and new rows", index("a", 3, Some(4), "other"), doubtful()),
            ("a fresh dump", index("b", 330, Some(331), "first"), Direction::Forward),
            ("an old dump, and more new rows", index("b", 331, Some(332), "first"), doubtful()),
            ("an old dump of one table", reborn(index("a", 300, Some(331), "first")), doubtful()),
            ("an old volume", index("a", 300, Some(301), "first"), Direction::Back),
            ("an old dump", index("b", 335, Some(301), "other"), Direction::Back),
        ] {
            assert_eq!(direction(&old, &new), expected, "{change}");
        }
        assert_eq!(direction(&index("a", 30, None, ""), &index("a", 0, None, "")), doubtful());
        assert_eq!(direction(&index("a", 330, None, ""), &index("b", 300, None, "")), Direction::Back);
    }

    #[test]
    fn a_few_deleted_rows_lower_a_row_id_without_going_back() {
        let with_row_ids = |rows| {
            let mut index = index("a", rows, Some(rows), "first");
            index.counters.values_mut().for_each(|counter| counter.reuses_numbers = true);
            index
        };
        assert_eq!(direction(&with_row_ids(330), &with_row_ids(325)), Direction::Forward);
        assert_eq!(direction(&with_row_ids(330), &with_row_ids(300)), Direction::Back);
    }
}
