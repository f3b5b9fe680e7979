//! Writes metrics in Prometheus's text format.
//!
//! A *metric* has a name, a line of help and the names of its labels. Each of its *series* is one line with values for those
//! labels and a number, such as `picored_app_up{app="web"} 1`.

use serde_json::Value;

use crate::encoding::json;

/// One line of a metric.
pub struct Series<'a> {
    label_values: Vec<&'a str>,
    /// `None` leaves the line out.
    number: Option<Value>,
}

impl<'a> Series<'a> {
    pub fn new(label_values: Vec<&'a str>, number: Option<impl Into<Value>>) -> Self {
        Self { label_values, number: number.map(Into::into) }
    }

    /// A series whose number is 1 for true and 0 for false.
    pub fn flag(label_values: Vec<&'a str>, is_set: bool) -> Self {
        Self::new(label_values, Some(u8::from(is_set)))
    }
}

/// The text so far.
#[derive(Default)]
pub struct Metrics(pub String);

impl Metrics {
    /// Adds a metric without labels.
    pub fn one(&mut self, name: &str, help: &str, value: Option<u64>) {
        self.add(name, help, &[], vec![Series::new(Vec::new(), value)]);
    }

    /// Adds a metric with its `HELP` and `TYPE` lines. It is left out entirely if no series has a number.
    pub fn add(&mut self, name: &str, help: &str, labels: &[&str], all_series: Vec<Series<'_>>) {
        if all_series.iter().all(|series| series.number.is_none()) {
            return;
        }
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        self.0 += &format!("# HELP picored_{name} {help}\n# TYPE picored_{name} {kind}\n");

        for Series { label_values, number } in all_series {
            let Some(number) = number else { continue };
            self.0 +=
                &format!("picored_{name}{} {}\n", labels_text(labels, &label_values), json::text(&number));
        }
    }
}

/// The labels in braces, or nothing if there are none. The values are names, which cannot contain a quote, a backslash or a
/// newline, so nothing needs an escape.
fn labels_text(labels: &[&str], values: &[&str]) -> String {
    let pairs: Vec<String> =
        labels.iter().zip(values).map(|(label, value)| format!("{label}=\"{value}\"")).collect();
    if pairs.is_empty() { String::new() } else { format!("{{{}}}", pairs.join(",")) }
}
