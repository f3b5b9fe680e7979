//! Deterministic fuzzing. Each target runs on its seeds, on past failures (`found/TARGET/`) and on mutations of both.
//! `scripts/dev/fuzz` uses the same seeds for a coverage-guided search.

mod play;
mod targets;

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use picored::rng::Rng;
use serde_json::{Value, json};

use play::{Play, RECORDS_STEP, REQUESTS, SETTINGS};

/// Mutations for each target.
const RUNS: usize = 2_000;
/// Bytes that mean something in one of the formats.
const SPECIAL: &[u8] = b"\x00\x07\x09\x0a\x7f\x80\xc0\xda\xdb\xdd\xdf\xff\r\n\"\\{}[],:09-.";

fn folder() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests"))
}

/// Returns valid inputs for a target.
fn seeds(target: &str) -> Vec<Vec<u8>> {
    let texts = |all: &[&str]| all.iter().map(|text| text.as_bytes().to_vec()).collect();
    match target {
        "packet" | "msgpack" => {
            golden(&["messages", "compound", "compress", "crc", "serf_messages", "serf_tags"])
        }
        "stream" => {
            let all = golden(&["serf_push_pull", "capture_streams_plain", "capture_streams_plain_nocomp"]);
            all.into_iter().map(|bytes| [&[0], &bytes[..]].concat()).collect()
        }
        "http" => texts(&[
            "\x01HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nOK",
            "\x12HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nO\r\n1;x=y\r\nK\r\n0\r\nA: b\r\n\r\n",
            "\x23HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 503 No\r\n\r\n",
            "\x31HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n",
        ]),
        "config" => {
            let example =
                fs::read_to_string(folder().join("../etc/picored.json")).expect("it is in the tree");
            texts(&[SETTINGS, &example])
        }
        "state" => {
            let mut node = Play::new(play::config());
            node.rest(std::time::Duration::from_mins(1));
            let alone = std::mem::take(&mut node.stored);
            // Add members that join and fail.
            node.live(&(0..2_000_u32).map(|n| (n * n / 7) as u8).collect::<Vec<_>>());
            let format1 = [
                include_str!("../formats/state/format1.json"),
                include_str!("../formats/state/format1-running.json"),
            ];
            let format2 = format1.map(converted);
            texts(&[&alone, &node.stored, format1[0], format1[1], &format2[0], &format2[1]])
        }
        "request" => texts(&REQUESTS),
        "output" => {
            texts(&["\x00all is well\n", "\x04DISK CRITICAL | a=1\nmore", "\x00192.0.2.1\n2001:db8::1\n"])
        }
        "agent" => {
            let mut rng = Rng::new(1);
            let mut all: Vec<Vec<u8>> =
                (0..8).map(|_| (0..400).map(|_| rng.next_u64() as u8).collect()).collect();
            let answers = record_answers();
            all.extend([
                answers.concat(),
                [&all[0][..], &answers[0]].concat(),
                [&answers[1][..], &all[1]].concat(),
            ]);
            all.extend(answers);
            all
        }
        _ => unreachable!("{target} has no seeds"),
    }
}

/// Returns the state file that a node writes after it has read `format1`.
fn converted(format1: &str) -> String {
    let mut node = Play::with_state(
        play::recorded_config(),
        picored::migrations::state(format1).expect("a released format"),
    );
    node.rest(std::time::Duration::from_secs(10));
    assert!(node.stored.contains(r#""v":2"#), "{}", node.stored);
    node.stored
}

/// Steps for the agent target in which a peer sends a record: after a successful run, and after overlapping runs.
fn record_answers() -> [Vec<u8>; 2] {
    let certain = json!({
        "runs": { "b": { "number": 1, "hash": 1 }, "gone": { "number": 1, "hash": 1 } },
        "published": [["127.0.0.1", "a"], ["127.0.0.2", "b"]], "generation": 1, "certain": true,
    });
    let doubtful = json!({
        "runs": { "a": { "number": 7, "hash": 2 }, "b": { "number": 2, "hash": 1 }, "gone": { "number": 999_999 } },
        "known_below": 2, "published": [["192.0.2.1", ""]], "generation": 7, "doubtful": [["2001:db8::1", "c"]],
    });
    [certain, doubtful].map(|record| {
        let answer = json!([{ "handler": "dns", "kind": "sync one", "app": "web", "record": record }]);
        [&[RECORDS_STEP], format!("{answer}\n").as_bytes()].concat()
    })
}

#[test]
fn the_record_seeds_are_merged_into_the_state_file() {
    for answer in record_answers() {
        let mut node = Play::new(play::config());
        node.live(&answer);
        assert!(node.stored.contains(r#""gone""#), "{}", node.stored);
    }
}

/// Decodes all hexadecimal strings in these test vectors.
fn golden(files: &[&str]) -> Vec<Vec<u8>> {
    fn collect(value: &Value, found: &mut Vec<Vec<u8>>) {
        match value {
            Value::String(text) if text.len() >= 4 && text.len().is_multiple_of(2) => {
                let byte = |at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
                found.extend((0..text.len()).step_by(2).map(byte).collect::<Option<Vec<u8>>>());
            }
            Value::Array(all) => all.iter().for_each(|value| collect(value, found)),
            Value::Object(all) => all.values().for_each(|value| collect(value, found)),
            _ => {}
        }
    }
    let mut found = Vec::new();
    for file in files {
        let path = folder().join(format!("vectors/{file}.json"));
        let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        collect(&serde_json::from_str(&text).expect("it is JSON"), &mut found);
    }
    assert!(found.len() > files.len(), "no bytes in {files:?}");
    found
}

/// Returns the inputs that once broke this target.
fn found(target: &str) -> Vec<Vec<u8>> {
    let files = fs::read_dir(folder().join("fuzz/found").join(target)).into_iter().flatten();
    files.map(|file| fs::read(file.expect("it can be listed").path()).expect("it can be read")).collect()
}

fn mutated(rng: &mut Rng, all: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = all[rng.below(all.len())].clone();
    for _ in 0..=rng.below(6) {
        let at = rng.below(bytes.len() + 1);
        let special = SPECIAL[rng.below(SPECIAL.len())];
        match rng.below(7) {
            0 => bytes.truncate(at),
            1 => bytes.insert(at, special),
            2 => {
                let other = &all[rng.below(all.len())];
                bytes.truncate(at);
                bytes.extend_from_slice(&other[rng.below(other.len() + 1)..]);
            }
            3 => {
                let end = (at + rng.below(64)).min(bytes.len());
                bytes.drain(at..end);
            }
            4 => {
                let end = (at + rng.below(64)).min(bytes.len());
                let again = bytes[at..end].to_vec();
                bytes.splice(at..at, again);
            }
            5 => bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte = special),
            _ => bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= 1 << rng.below(8)),
        }
    }
    bytes
}

fn fuzz(name: &str) {
    let (_, target) = targets::ALL.into_iter().find(|(known, _)| *known == name).expect("a target");
    let mut inputs = seeds(name);
    inputs.extend(found(name));
    let mut rng = Rng::new(1);
    let mutations: Vec<_> = (0..RUNS).map(|_| mutated(&mut rng, &inputs)).collect();
    for input in inputs.iter().chain(&mutations) {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| target(input))) {
            let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("fuzz-{name}"));
            fs::write(&path, input).expect("the target folder can be written");
            println!("{} breaks {name}; after the fix, add it to tests/fuzz/found/{name}/", path.display());
            std::panic::resume_unwind(panic);
        }
    }
}

macro_rules! tests {
    ($($name:ident)*) => {
        $(#[test]
        fn $name() {
            fuzz(stringify!($name));
        })*

        #[test]
        fn all_targets_are_run() {
            assert_eq!(targets::ALL.map(|(name, _)| name), [$(stringify!($name)),*]);
        }
    };
}

tests!(packet stream msgpack http config state request output agent);

/// For `scripts/dev/fuzz`: with FUZZ_SEEDS=FOLDER each target's seeds are written into FOLDER/TARGET.
#[test]
fn every_target_has_seeds() {
    let into = std::env::var_os("FUZZ_SEEDS");
    for (target, _) in targets::ALL {
        let inputs: Vec<_> = seeds(target).into_iter().chain(found(target)).collect();
        assert!(!inputs.is_empty(), "{target}");
        let Some(into) = &into else { continue };
        let folder = Path::new(into).join(target);
        fs::create_dir_all(&folder).expect("FUZZ_SEEDS can be written");
        for (n, input) in inputs.iter().enumerate() {
            fs::write(folder.join(format!("seed-{n}")), input).expect("FUZZ_SEEDS can be written");
        }
    }
}
