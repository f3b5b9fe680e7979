//! A plot as a file. Each line is a comment, a setting such as `servers 3`, or a step such as `95s n2 health hang`.
//!
//! The names are those of the search's types, and a value is a word or JSON. A setting without a value is switched on, and one
//! that has its default is left out.

use std::fmt;
use std::str::FromStr;

use serde_json::{Map, Value, json};

use super::{Cluster, Plot, Server, Step};
use crate::millis;

const ALL: &str = "all";

impl<C: Cluster> FromStr for Plot<C> {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (mut settings, mut steps) = (Map::new(), Vec::new());
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            if line.starts_with(|first: char| first.is_ascii_digit()) {
                steps.push(read_step(line).map_err(|why| format!("{line}: {why}"))?);
            } else {
                let (name, value) = read_pair(line);
                settings.insert(name.into(), value.unwrap_or(true.into()));
            }
        }
        steps.sort_by_key(|step| step.at);
        Ok(Self { cluster: serde_json::from_value(settings.into()).map_err(|why| why.to_string())?, steps })
    }
}

fn read_step<Change: serde::de::DeserializeOwned>(line: &str) -> Result<Step<Change>, String> {
    let [at, server, change] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
        return Err("a step has a time, a server and a change".into());
    };
    let at: f64 = at.strip_suffix('s').and_then(|at| at.parse().ok()).ok_or("write the time like 95s")?;
    let change = match read_pair(change) {
        (name, None) => json!(name),
        (name, Some(value)) => json!({ name: value }),
    };
    Ok(Step {
        at: millis((1_000.0 * at).round() as u64),
        server: (server != ALL).then(|| server.to_owned().try_into()).transpose()?,
        change: serde_json::from_value(change).map_err(|why| why.to_string())?,
    })
}

fn read_pair(text: &str) -> (&str, Option<Value>) {
    match text.split_once(' ') {
        Some((name, value)) => (name, Some(serde_json::from_str(value).unwrap_or(value.into()))),
        None => (text, None),
    }
}

impl<C: Cluster> fmt::Display for Plot<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (settings, defaults) = (json!(self.cluster), json!(C::default()));
        for (name, value) in settings.as_object().expect("a struct") {
            match value {
                _ if *value == defaults[name] => {}
                Value::Bool(true) => writeln!(f, "{name}")?,
                _ => writeln!(f, "{name} {}", word(value))?,
            }
        }

        for Step { at, server, change } in &self.steps {
            write!(f, "{}s {} ", at.as_millis() as f64 / 1_000.0, server.map_or(ALL.into(), String::from))?;
            let change = json!(change);
            match change.as_object().and_then(|variant| variant.iter().next()) {
                Some((name, value)) => writeln!(f, "{name} {}", word(value))?,
                None => writeln!(f, "{}", word(&change))?,
            }
        }
        Ok(())
    }
}

fn word(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), String::from)
}

impl From<Server> for String {
    fn from(Server(index): Server) -> Self {
        format!("n{}", index + 1)
    }
}

impl TryFrom<String> for Server {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        let index = name.strip_prefix('n').and_then(|number| number.parse::<usize>().ok()?.checked_sub(1));
        index.map(Self).ok_or(format!("{name} is no server"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{data, mixes, splits, swarm};

    fn assert_reads_back<C: Cluster>(plot: Plot<C>) {
        assert_eq!(plot.to_string().parse(), Ok(plot));
    }

    #[test]
    fn a_printed_plot_reads_back() {
        for seed in 0..300 {
            assert_reads_back(mixes::draw::of_any_kind(seed).plot);
            assert_reads_back(swarm::draw::plot(seed, |_| {}));
            assert_reads_back(splits::draw(seed));
            assert_reads_back(data::search::draw(seed, false));
        }
    }

    #[test]
    fn a_wrong_line_is_named() {
        for (line, error) in [
            ("5s x3 start", "5s x3 start: x3 is no server"),
            ("5 n1 start", "5 n1 start: write the time like 95s"),
            ("5s n1 starts", "5s n1 starts: unknown variant `starts`"),
            ("standby", "unknown field `standby`"),
        ] {
            let said = format!("# A comment.\nservers 2\n{line}").parse::<Plot<mixes::Mix>>().unwrap_err();
            assert!(said.starts_with(error), "{said}");
        }
    }
}
