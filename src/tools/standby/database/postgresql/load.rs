//! Loads a dump from the primary into this standby's PostgreSQL, in one transaction. `transaction.rs` has the SQL.
//!
//! A dump has a *piece* with the rows of each table, and the schema as a list of pg_dump's *entries*. `own` are the entries of
//! this server. `applied` has notes on earlier loads, and a table's *fingerprint* changes with its rows here. Together they show
//! which pieces need no load.
//!
//! If the schemas differ, the same transaction runs a *migration*, which drops the objects that differ and creates them anew.
//! If PostgreSQL refuses a load, further attempts try the [`Remedies`].

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::thread;

use super::catalog::{self, Relation};
use super::client::{Client, ScriptError};
use super::measure;
use super::migration::{self, Migration};
use super::schema::{LARGE_OBJECTS, SEQUENCES, Schema};
use super::stale::Extent;
use super::transaction::LoadTransaction;
use crate::tools::standby::database::applied::Fingerprints;
use crate::tools::standby::database::dump::Piece;
use crate::tools::standby::database::interface::{HELD_BACK_MAX, Load, LoadReport};
use crate::tools::standby::docker;

/// How often a load is tried while other sessions are in its way.
const ATTEMPTS_MAX: u32 = 10;
/// The pause between two such attempts.
const PAUSE: Duration = Duration::from_secs(1);
/// The error code for a row that violates a `CHECK` constraint.
const CHECK_VIOLATION: &str = "23514";

/// Makes the database's schema and rows equal to the dump.
pub fn run(client: &Client, schema: &Schema, mut load: Load<'_>) -> Result<LoadReport, String> {
    let relations = catalog::relations(client)?;
    let result = run_on(client, schema, &relations, &mut load);
    if result.is_err() && relations.is_empty() {
        // That load had no transaction, and so no second attempt. It has left some tables.
        return run_on(client, schema, &catalog::relations(client)?, &mut load);
    }
    result
}

fn run_on(
    client: &Client,
    schema: &Schema,
    relations: &[Relation],
    load: &mut Load<'_>,
) -> Result<LoadReport, String> {
    let Load { dump, ref mut applied, make_room, .. } = *load;
    // Nothing is to do if neither side has changed since the last load.
    let fingerprints = measure::fingerprints(client, relations)?;
    let own = catalog::entries(client, &schema.client_encoding)?;
    let has_schema = applied.has_schema(&schema.entries, &own);
    if has_schema && dump.index.data().all(|piece| applied.has(piece, &fingerprints)) {
        return Ok(LoadReport::default());
    }

    // `matches` pairs our entries with the equal ones in the dump.
    let matches = applied.matches(&schema.entries, &own);
    let mut remedies = Remedies::default();
    let (work, printed) = loop {
        let migration = if remedies.rebuilds {
            migration::plan(&schema.entries, &own, &matches, Extent::AllTables)
        } else if has_schema {
            Migration::default()
        } else {
            migration::plan(&schema.entries, &own, &matches, Extent::Differences)
        };
        let dropped = relations.iter().filter(|relation| migration.dropped_relations.contains(&relation.oid));
        let dropped = BTreeSet::from_iter(dropped.map(|relation| &*relation.piece));

        let mut pieces = Vec::from_iter(dump.index.data().filter(|piece| {
            let differs = piece.name == SEQUENCES || !applied.has(piece, &fingerprints);
            dropped.contains(&*piece.name) || (differs && !remedies.held_back.contains_key(&piece.name))
        }));
        // Small tables come first, so that the application here has little time to change the same rows.
        pieces.sort_by_key(|piece| piece.bytes);
        let work =
            LoadTransaction { dump, schema, relations, migration, pieces, is_relaxed: remedies.is_relaxed };

        make_room(&data_folder(client)?, work.bytes_needed())?;
        match commit(client, &work) {
            Ok(printed) => break (work, printed),
            Err(refusal) => {
                let piece = work.last_piece(&refusal.printed).map(|piece| &*piece.name);
                let culprit = piece.filter(|name| !dropped.contains(name));
                if !work.is_atomic()
                    || !could_other_plan_succeed(&refusal)
                    || !remedies.advance(&refusal, culprit)
                {
                    return Err(with_remedy(refusal));
                }
            }
        }
    };

    let (proved, mut differences) = judge(schema, &work.pieces, &printed);
    for piece in dump.index.data().filter(|piece| !work.names().contains(&&*piece.name)) {
        differences.extend(remedies.held_back.get(&piece.name).map(|why| format!("{} ({why})", piece.name)));
    }
    applied.pieces.retain(|name, _| !work.names().contains(&&**name));
    applied.note_rows(dump, proved);
    if !has_schema || remedies.rebuilds {
        applied.note_schema(&schema.entries, &catalog::entries(client, &schema.client_encoding)?);
    }

    // `VACUUM` lets the next load reuse the space of the old rows. If it fails, only that space is lost.
    let vacuum = String::from_iter(work.tables().map(|table| format!("VACUUM (ANALYZE) {table};\n")));
    let _ = client.query(&format!("{}{vacuum}", schema.search_path()));
    Ok(LoadReport { has_changed: true, differences, lacks: Vec::new() })
}

/// What a load tries after PostgreSQL has refused it, in this order.
#[derive(Default, Debug, PartialEq)]
struct Remedies {
    /// It suspends the `CHECK` constraints that old rows may violate.
    is_relaxed: bool,
    /// It creates all tables anew.
    rebuilds: bool,
    /// Set once a rebuild has been tried.
    has_rebuilt: bool,
    /// The table whose rows were refused before the rebuild, with the error.
    suspect: Option<(String, String)>,
    /// It leaves these tables as they are. Each has the error that its rows have caused.
    held_back: BTreeMap<String, String>,
}

impl Remedies {
    /// Chooses the next remedy, and returns whether there is one. `culprit` is the table whose rows were refused, if it can stay
    /// as it is.
    fn advance(&mut self, refusal: &ScriptError, culprit: Option<&str>) -> bool {
        let suspect = culprit.map(|name| (name.to_owned(), refusal.text.clone()));
        if refusal.code.as_deref() == Some(CHECK_VIOLATION) && !self.is_relaxed {
            self.is_relaxed = true;
            return true;
        }
        if !self.has_rebuilt {
            self.suspect = suspect;
            self.has_rebuilt = true;
            self.rebuilds = true;
            return true;
        }

        let next = if self.rebuilds { self.suspect.take() } else { suspect };
        self.rebuilds = false;
        let Some((name, why)) = next.filter(|_| self.held_back.len() < HELD_BACK_MAX) else { return false };
        self.held_back.insert(name, why).is_none()
    }
}

/// Compares what the load has measured with the dump. Returns the fingerprints of the equal pieces, and the names of the others.
fn judge(schema: &Schema, pieces: &[&Piece], printed: &str) -> (Fingerprints, Vec<String>) {
    let mut measures = measure::parse(&Vec::from_iter(pieces.iter().map(|piece| &*piece.name)), printed);
    let (mut proved, mut differences) = (Fingerprints::new(), Vec::new());
    for piece in pieces {
        let measure = measures.remove(&piece.name).filter(|measure| match &*piece.name {
            LARGE_OBJECTS => schema.large_objects.as_ref().is_none_or(|wanted| *wanted == measure.checksum),
            _ => piece.is_proved_by(&measure.checksum),
        });
        match measure {
            Some(measure) => _ = proved.insert(piece.name.clone(), measure.fingerprint),
            None => differences.push(piece.name.clone()),
        }
    }
    (proved, differences)
}

/// Runs the transaction, and repeats it while it fails only because of other sessions. Returns what it has printed.
fn commit(client: &Client, work: &LoadTransaction<'_>) -> Result<String, ScriptError> {
    let mut attempts = 1;
    loop {
        match client.run(&|out| work.write(out)) {
            Err(refusal) if is_about_locks(&refusal) && work.is_atomic() && attempts < ATTEMPTS_MAX => {
                thread::sleep(PAUSE)
            }
            // A session here may have just used the same key.
            Err(refusal) if refusal.code.as_deref() == Some("23505") && work.is_atomic() && attempts == 1 => {
            }
            result => return result,
        }
        attempts += 1;
    }
}

/// A folder of the host on the disk that has the database.
fn data_folder(client: &Client) -> Result<PathBuf, String> {
    let folder = PathBuf::from(catalog::settings(client)?.data_folder);
    match &client.container {
        Some(container) => docker::disk_of(container, &folder),
        None => Ok(folder),
    }
}

/// Whether the error is a lock's timeout, a deadlock or a concurrent update. The codes are those of PostgreSQL's appendix A.
fn is_about_locks(refusal: &ScriptError) -> bool {
    matches!(refusal.code.as_deref(), Some("55P03" | "40P01" | "40001"))
}

/// Whether rebuilding all tables could succeed after this error. It cannot if the cause lies outside the statements: a
/// lock, the connection, a lack of resources or the system.
fn could_other_plan_succeed(refusal: &ScriptError) -> bool {
    // The classes are connection errors (08), lack of resources (53), intervention by an operator (57) and system errors
    // (58).
    let is_external = |code: &String| ["08", "53", "57", "58"].iter().any(|class| code.starts_with(class));
    !is_about_locks(refusal) && refusal.code.as_ref().is_some_and(|code| !is_external(code))
}

/// The error's text, with advice for the operator if the cause is a known one.
fn with_remedy(refusal: ScriptError) -> String {
    let remedy = match refusal.code.as_deref() {
        _ if is_about_locks(&refusal) => "; a program here keeps a transaction open",
        // Out of memory, which includes a full table of locks.
        Some("53200") => "; raise max_locks_per_transaction here, and restart PostgreSQL",
        // A missing file or an unsupported feature, which is how a missing extension shows.
        Some("58P01" | "0A000") => "; install the primary's extensions here",
        _ => "",
    };
    refusal.text + remedy
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives the remedies one refusal after another. Returns what each next attempt would do.
    fn attempts(refusals: &[(&str, Option<&str>)]) -> Vec<String> {
        let mut remedies = Remedies::default();
        let mut attempts = Vec::new();
        for &(code, culprit) in refusals {
            let refusal =
                ScriptError { code: Some(code.into()), text: String::new(), printed: String::new() };
            attempts.push(match remedies.advance(&refusal, culprit) {
                false => "none".into(),
                true if remedies.rebuilds => "rebuild".into(),
                true => format!("without {:?}", Vec::from_iter(remedies.held_back.keys())),
            });
        }
        attempts
    }

    #[test]
    fn a_table_is_held_back_only_when_nothing_else_helps() {
        let refusals =
            [(CHECK_VIOLATION, Some("a")), ("22001", Some("a")), ("22001", None), ("22001", Some("b"))];
        assert_eq!(
            attempts(&refusals),
            ["without []", "rebuild", r#"without ["a"]"#, r#"without ["a", "b"]"#]
        );
    }

    #[test]
    fn an_error_outside_the_rows_ends_the_load_after_a_rebuild() {
        assert_eq!(attempts(&[("42883", None), ("42883", None)]), ["rebuild", "none"]);
    }
}
