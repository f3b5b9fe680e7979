//! Has PostgreSQL compute two values for each table.
//!
//! The *checksum* is the number of rows and the sum of their hashes. It is the same on two servers with the same rows, and
//! no row passes through the dump for it. The *fingerprint* is cheaper, and only shows whether this server's table has changed:
//! any insertion, update or deletion changes the number of rows, or the sum of their `xmin`, which is the ID of the transaction
//! that wrote a row.

use std::collections::BTreeMap;

use super::catalog::{self, Relation};
use super::client::{Client, SITE_PATH, literal};
use super::schema::{LARGE_OBJECTS, SEQUENCES};
use crate::tools::standby::database::applied::Fingerprints;

const FINGERPRINT: &str = "pg_catalog.concat(count(*), ' ', COALESCE(sum(xmin::text::bigint), 0))";
/// Writes and runs a query for each table in `$tables`. `$hashes` is `true` if the checksums are wanted too.
///
/// A value is hashed in the form that `concat` prints, because a cast could run a function of the site's. The columns are sorted by
/// name, because a restore may change their order. Rolling back after each table releases the locks on its indexes.
const TABLES: &str = r#"SELECT $path,
        format('SELECT %s, pg_catalog.concat(count(*), '' '', %s), pg_catalog.concat(%s, '' '', %s) FROM %s %s %s', position,
        CASE WHEN $hashes THEN format('COALESCE(sum(hashtextextended(ARRAY[%s]::bigint[]::text COLLATE "C", 0::bigint)), 0)', (
            SELECT string_agg(format('hashtextextended(pg_catalog.concat(%1$I) COLLATE "C", pg_catalog.num_nulls(%1$I)::bigint)', attname),
                ', ' ORDER BY attname)
            FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated <> 'v')) ELSE '0' END,
        c.oid, $fingerprint, CASE WHEN relkind <> 'p' THEN 'ONLY' END, c.oid::regclass,
        (SELECT extcondition[array_position(extconfig, c.oid)] FROM pg_extension WHERE c.oid = ANY (extconfig))),
        'ROLLBACK TO SAVEPOINT measure'
    FROM unnest(ARRAY[$tables]::regclass[]) WITH ORDINALITY listed (id, position) JOIN pg_class c ON c.oid = id ORDER BY position \gexec
"#;
/// The checksum of the large objects. A restore fills their holes with zeros, so zeros at the edges of a page do not count.
const LARGE_OBJECTS_CHECKSUM: &str = r#"SELECT COALESCE(sum(hashtextextended(concat(loid, ' ', pageno, btrim(data, '\x00')) COLLATE "C", 0)), 0)
    FROM pg_largeobject WHERE btrim(data, '\x00') <> ''"#;

pub struct Measure {
    pub checksum: String,
    pub fingerprint: String,
}

/// The statements that measure these pieces within a transaction. They print a line for each one, except for the sequences.
pub fn script(pieces: &[&str], has_checksums: bool) -> String {
    let tables = Vec::from_iter(tables(pieces).map(literal)).join(",");
    let mut script = String::from("SET search_path = ''; SET lc_monetary = 'C'; SAVEPOINT measure;\n");
    script += &TABLES
        .replace("$path", &literal(SITE_PATH))
        .replace("$hashes", &has_checksums.to_string())
        .replace("$fingerprint", &literal(FINGERPRINT))
        .replace("$tables", &tables);

    if pieces.contains(&LARGE_OBJECTS) {
        let checksum = if has_checksums { LARGE_OBJECTS_CHECKSUM } else { "0" };
        script += &format!(
            "SELECT 0, ({checksum}), (SELECT {FINGERPRINT} FROM pg_largeobject) || ' ' || (SELECT {FINGERPRINT} FROM pg_largeobject_metadata);\n"
        );
    }
    script
}

/// Reads what [`script`] has printed for these pieces, and skips other lines.
pub fn parse(pieces: &[&str], printed: &str) -> BTreeMap<String, Measure> {
    let names = Vec::from_iter([LARGE_OBJECTS].into_iter().chain(tables(pieces)));
    let mut measures = BTreeMap::new();
    for line in printed.lines() {
        if let [position, checksum, fingerprint] = line.split('|').collect::<Vec<_>>()[..]
            && let Some(&name) = position.parse().ok().and_then(|position: usize| names.get(position))
        {
            measures
                .insert(name.into(), Measure { checksum: checksum.into(), fingerprint: fingerprint.into() });
        }
    }
    // The sequences get a constant fingerprint, so a change here never causes a load. A sequence that has moved ahead
    // here does no harm, and each load sets all sequences anyway.
    measures.insert(SEQUENCES.into(), Measure { checksum: String::new(), fingerprint: String::new() });
    measures
}

/// The fingerprints of all pieces that this server has.
pub fn fingerprints(client: &Client, relations: &[Relation]) -> Result<Fingerprints, String> {
    let pieces = Vec::from_iter(catalog::pieces(relations).into_iter().chain([LARGE_OBJECTS]));
    let printed = client.query(&format!("BEGIN;\n{}", script(&pieces, false)))?;
    Ok(parse(&pieces, &printed).into_iter().map(|(name, measure)| (name, measure.fingerprint)).collect())
}

fn tables<'a>(pieces: &[&'a str]) -> impl Iterator<Item = &'a str> {
    pieces.iter().copied().filter(|name| ![LARGE_OBJECTS, SEQUENCES].contains(name))
}
