//! What the DNS handler prints, and its exit code.
//!
//! After a success, the last line says what has changed. After a failure, it has four parts: the causes, the names that
//! they affect, advice, and the changes that were made. The causes come first, because an alert may show only the
//! line's beginning.

mod changes;
mod failures;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::sync::Mutex;

use crate::delivery::RETRY_AFTER;
use crate::text::cut;

use crate::dns::environment::Environment;
use crate::dns::error::{Error, Result};
use crate::dns::parallel::lock;
use crate::dns::profile::Profile;
use crate::dns::records::{Record, normal, words};
pub use failures::joined;

/// The longest line that lists the changes name by name. Beyond that, names with the same change are grouped.
const CHANGES_MAX: usize = 1_000;
/// The longest message that is printed in full, because picored keeps only the end of a long output. A longer message
/// is cut to its beginning and its end.
const MESSAGE_MAX: usize = 3_000;
/// The bytes that are kept of the beginning of a longer message.
const HEAD: usize = 1_500;
/// The bytes that are kept of the end of a longer message.
const TAIL: usize = 1_000;
/// The shortest token that is hidden in messages. A shorter one could match an ordinary word.
const SECRET_MIN: usize = 12;

/// Collects the changes and prints the result. The zones' threads update it after each write, so that it is complete
/// even if a signal ends the run.
pub struct RunReport {
    /// The handler's name, such as `hetzner`.
    handler: &'static str,
    /// The API token, so that a message which contains it can be hidden.
    token: String,
    is_dry_run: bool,
    /// Set if a daemon has started the run. A line with [`RETRY_AFTER`] asks it to repeat the run later.
    can_postpone: bool,
    /// The names of `DNS_NAME`, in its order.
    names: Vec<String>,
    /// The description of each name's changes.
    changes: Mutex<BTreeMap<String, String>>,
    /// The same for the writes that were sent, but not answered.
    uncertain: Mutex<BTreeMap<String, String>>,
    /// For each name whose failover is slow, the TTL that is to blame.
    slow: Mutex<BTreeMap<String, String>>,
    /// The lines that were printed before the last one.
    notes: Mutex<BTreeSet<String>>,
}

/// The result of a successful run.
pub enum RunOutcome {
    /// The records were compared with the wanted ones, and corrected if they differed.
    Compared,
    /// The run had no change to publish, and skipped the comparison to save requests under the provider's rate limit.
    NotCompared,
}

impl RunReport {
    pub fn new(profile: &Profile, environment: &Environment) -> Self {
        let mut names = Vec::new();
        for name in environment.list("DNS_NAME").into_iter().map(normal) {
            if !names.contains(&name) {
                names.push(name);
            }
        }

        Self {
            handler: profile.name,
            token: environment.get(profile.token_setting).unwrap_or_default().into(),
            is_dry_run: environment.is_on("PICORED_DRY_RUN"),
            can_postpone: environment.get("PICORED_SHARE").is_some(),
            names,
            changes: Mutex::default(),
            uncertain: Mutex::default(),
            slow: Mutex::default(),
            notes: Mutex::default(),
        }
    }

    /// Prints a line that is not the last, unless it was printed before.
    pub fn note(&self, text: &str) {
        if lock(&self.notes).insert(text.into()) {
            let _ = writeln!(io::stdout(), "{}", self.one_line(text));
        }
    }

    /// Notes the TTL that makes the failover of `name` slow, or that there is none. The last line warns of it, because
    /// the log, `doctor` and deploy show only that line.
    pub fn handle_slow_ttl(&self, name: &str, ttl: Option<String>) {
        let mut slow = lock(&self.slow);
        slow.remove(name);
        slow.extend(ttl.map(|ttl| (name.into(), ttl)));
    }

    /// Notes how the records of `name` have changed since they were first read.
    pub fn handle_records(&self, name: &str, before: &[Record], after: &[Record]) {
        let text = changes::difference(name, before, after, self.is_dry_run);
        lock(&self.changes).insert(name.into(), text);
    }

    /// Notes how a write would change the records of `name`, if it has arrived.
    pub fn handle_uncertain(&self, name: &str, before: &[Record], after: &[Record]) {
        let is_dry_run = true; // for the wording
        lock(&self.uncertain).insert(name.into(), changes::difference(name, before, after, is_dry_run));
    }

    /// Prints the last line. Returns the exit code.
    pub fn finish(&self, result: Result<RunOutcome>) -> u8 {
        let (changes, names) = (self.changes_text(&self.changes), words(&self.names));
        let mut line = match result {
            Err(error) => return self.fail(&error, &changes),
            Ok(RunOutcome::NotCompared) => format!("not compared, to keep requests for a failover: {names}"),
            Ok(RunOutcome::Compared) if changes.is_empty() => {
                format!("unchanged: {names} already up to date")
            }
            Ok(RunOutcome::Compared) => changes,
        };
        for (names, ttl) in grouped(&Vec::from_iter(lock(&self.slow).iter())) {
            add_sentence(&mut line, &format!("Failover of {names} is slow with {ttl}"));
        }
        let _ = writeln!(io::stdout(), "{line}");
        0
    }

    /// The wait after which the daemon is asked to repeat the run. `None` if `error` names no wait, or the run was
    /// started by hand.
    pub fn postponement(&self, error: &Error) -> Option<Duration> {
        error.retry_after.filter(|_| self.can_postpone)
    }

    /// Prints the last line of a failed run to standard error. Returns the exit code.
    fn fail(&self, error: &Error, changes: &str) -> u8 {
        let mut message = error.message.clone();
        if self.is_dry_run && error.retry_after.is_some() {
            message.insert_str(0, "not tested yet: ");
        }
        for advice in &error.advice {
            add_sentence(&mut message, advice);
        }
        let uncertain = self.changes_text(&self.uncertain);
        if !uncertain.is_empty() {
            add_sentence(&mut message, &format!("The server may have applied this: {uncertain}"));
        }
        if !changes.is_empty() {
            let label = if self.is_dry_run { "" } else { "Changes already made: " };
            add_sentence(&mut message, &format!("{label}{changes}"));
        }

        if let Some(wait) = self.postponement(error) {
            let _ = writeln!(io::stderr(), "{RETRY_AFTER}{}", wait.as_secs_f64().ceil());
        }
        let _ = writeln!(io::stderr(), "{} handler: {}", self.handler, self.one_line(&message));
        error.exit_code()
    }

    /// The changes of all names in one line. It is empty if nothing has changed.
    fn changes_text(&self, changes: &Mutex<BTreeMap<String, String>>) -> String {
        let changes = lock(changes);
        let mut changes: Vec<(&String, &String)> =
            changes.iter().filter(|(_, text)| !text.is_empty()).collect();
        let position = |name: &str| self.names.iter().position(|known| known == name);
        // Keep the order of `DNS_NAME`. With `DNS_FOLLOW_WWW`, `example.com` may have changed in place of
        // `www.example.com`, and then takes its position.
        changes.sort_by_key(|(name, _)| position(name).or_else(|| position(&format!("www.{name}"))));

        let each: Vec<String> = changes.iter().map(|(name, text)| format!("{name}: {text}")).collect();
        let line = each.join("; ");
        if line.len() <= CHANGES_MAX {
            return line;
        }
        Vec::from_iter(grouped(&changes).map(|(names, text)| format!("{names}: {text}"))).join("; ")
    }

    /// Turns `text` into one line of limited length. If it contains the API token, the whole text is withheld. That can
    /// happen because some servers and proxies echo the request in their error.
    pub fn one_line(&self, text: &str) -> String {
        if self.token.len() >= SECRET_MIN && text.contains(&self.token) {
            return "the message is hidden because it contains the key".into();
        }
        let line = words(text.split(|c: char| c == ' ' || c.is_control()).filter(|word| !word.is_empty()));
        if line.len() <= MESSAGE_MAX {
            return line;
        }
        // `cut` returns at most that many bytes of the beginning, and never splits a character.
        let tail_start = cut(&line, line.len() - TAIL).len();
        format!("{} [...] {}", cut(&line, HEAD), &line[tail_start..])
    }
}

fn add_sentence(text: &mut String, sentence: &str) {
    *text += if text.ends_with(['.', '?']) { " " } else { ". " };
    *text += sentence;
}

/// Groups pairs of a name and a text by their text. Each result has the names, joined with spaces, and their common
/// text.
fn grouped<'a>(texts: &[(&'a String, &'a String)]) -> impl Iterator<Item = (String, &'a String)> {
    let mut groups: Vec<(Vec<&String>, &String)> = Vec::new();
    for &(name, text) in texts {
        match groups.iter_mut().find(|(_, known)| *known == text) {
            Some((names, _)) => names.push(name),
            None => groups.push((vec![name], text)),
        }
    }
    groups.into_iter().map(|(names, text)| (words(names), text))
}
