//! Fills in the templates from which picored's files for the web servers are made. Each kind of web server has its own
//! in `servers/NAME/templates/`. The values are one JSON object, and a *row* is an object in one of its lists.
//!
//! | In a template | Stands for |
//! | --- | --- |
//! | `<<name>>` | A value. It is never read as a template itself. |
//! | `# for NAME` up to `# end` | These lines once for each row of the list NAME, with that row's values |
//! | `# insert FILE` | Another template |

use serde::Serialize;
use serde_json::{Value, json};

/// The first lines of each rendered file.
const HEADING: &str = "# picored's deploy overwrites this file.\n\n";

/// The templates of one kind of web server, each as its name and its text.
#[derive(Clone, Copy)]
pub struct Templates(pub &'static [(&'static str, &'static str)]);

/// Includes these files from the folder `templates` beside the caller's file.
macro_rules! templates {
    ($($name:literal)+) => {
        Templates(&[$(($name, include_str!(concat!("templates/", $name)))),+])
    };
}
pub(crate) use templates;

impl Templates {
    /// Renders a template as a whole file, with picored's heading.
    pub fn file(self, name: &str, values: &Value) -> String {
        [HEADING, &self.render(name, values)].concat()
    }

    /// Renders a template without the heading, as a part of a file.
    pub fn render(self, name: &str, values: &Value) -> String {
        self.fill(self.named(name), &[values])
    }

    /// The text of a template.
    fn named(self, name: &str) -> &'static str {
        let found = self.0.iter().find(|(known, _)| *known == name);
        found.unwrap_or_else(|| panic!("there is no template {name}")).1
    }

    /// Fills in a template's text. A name gets its value from the first of the `scopes` that has it.
    fn fill(self, text: &str, scopes: &[&Value]) -> String {
        let mut filled = String::new();
        let mut lines = text.split_inclusive('\n');

        while let Some(line) = lines.next() {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                // The loop's body is filled in once for each row, with that row as the first scope.
                ["#", "for", list] => {
                    let body: String = lines.by_ref().take_while(|line| !is_end(line)).collect();
                    for row in value(list, scopes).as_array().expect("a loop is over a list") {
                        filled += &self.fill(&body, &[&[row], scopes].concat());
                    }
                }
                // The inserted template gets the indentation of this line.
                ["#", "insert", name] => {
                    let indentation = &line[..line.len() - line.trim_start().len()];
                    filled += &indented(&self.fill(self.named(name), scopes), indentation);
                }
                _ => filled += &fill_line(line, scopes),
            }
        }
        filled
    }
}

fn is_end(line: &str) -> bool {
    line.split_whitespace().eq(["#", "end"])
}

/// Replaces each `<<name>>` in one line. A string is inserted as it is, and any other value as JSON.
fn fill_line(mut line: &str, scopes: &[&Value]) -> String {
    let mut filled = String::new();
    while let Some((before, rest)) = line.split_once("<<")
        && let Some((name, after)) = rest.split_once(">>")
    {
        filled += before;
        match value(name, scopes) {
            Value::String(text) => filled += text,
            number => filled += &number.to_string(),
        }
        line = after;
    }
    filled + line
}

/// The value of `name` in the first of the `scopes` that has it.
fn value<'a>(name: &str, scopes: &[&'a Value]) -> &'a Value {
    let found = scopes.iter().find_map(|scope| scope.get(name));
    found.unwrap_or_else(|| panic!("a template lacks the value {name}"))
}

/// Indents each line that is not blank.
pub fn indented(text: &str, indentation: &str) -> String {
    let lines = text.split_inclusive('\n');
    lines.flat_map(|line| [if line.trim().is_empty() { "" } else { indentation }, line]).collect()
}

/// A list with a row for each item. Each row has the item as its only value, under the key `name`.
pub fn rows(name: &str, items: impl IntoIterator<Item: Serialize>) -> Value {
    items.into_iter().map(|item| json!({ name: item })).collect()
}

/// The rows for the places in a list of addresses. The first has the `number` 1, and 0 places `before` it.
pub fn places(count: usize) -> Vec<Value> {
    (0..count).map(|before| json!({ "before": before, "number": before + 1, "next": before + 2 })).collect()
}

/// A list with one empty row or with none. A `# for` over it works as an `if`.
pub fn only_if(is_wanted: bool) -> Value {
    if is_wanted { json!([{}]) } else { json!([]) }
}

/// Joins two JSON objects. If both have a key, the second one's value is used.
pub fn merged(first: &Value, second: Value) -> Value {
    let members = [first, &second].into_iter().filter_map(Value::as_object).flatten();
    members.map(|(name, value)| (name, value.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_hides_a_common_value_and_no_value_is_read_as_a_template() {
        let values = json!({ "a": "<<b>>", "b": 1, "list": [{ "b": 2 }, {}], "none": [] });
        let text = "<<a>>\n  # for list\n  <<b>><<b>>\n  # end\n# for none\nx\n# end\n# for a reason\n";
        assert_eq!(Templates(&[]).fill(text, &[&values]), "<<b>>\n  22\n  11\n# for a reason\n");
    }
}
