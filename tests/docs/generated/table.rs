//! Reads a table that is written in Markdown: headings, each followed by a list of fields and by text.

use crate::facts::read;

/// A heading and what follows it.
pub struct Row {
    pub name: String,
    fields: Vec<Field>,
    pub text: String,
    /// The `###` rows under a `##` row.
    pub rows: Vec<Row>,
}

/// `- NAME QUALIFIER...: VALUE`. Indented lines continue the value.
pub struct Field {
    name: String,
    pub qualifiers: Vec<String>,
    pub value: String,
}

/// Returns the `##` rows of a file. `known` are the names that fields may have.
pub fn rows(path: &str, known: &[&str]) -> Vec<Row> {
    let group = |text: &str| {
        let mut rows = text.split("\n### ").map(|text| Row::parse(text, known));
        let head = rows.next().expect("split returns a first part");
        Row { rows: rows.collect(), ..head }
    };
    read(path).split("\n## ").skip(1).map(group).collect()
}

impl Row {
    fn parse(text: &str, known: &[&str]) -> Self {
        let (head, text) = text.split_once("\n\n").unwrap_or((text, ""));
        let mut lines = head.trim_end().split("\n- ");
        let name = lines.next().unwrap_or_default();
        let field = |line: &str| {
            let (label, value) = line.split_once(':').unwrap_or_else(|| panic!("{name}: no colon in {line}"));
            let mut words = label.split(' ').map(str::to_owned);
            let field = words.next().unwrap_or_default();
            assert!(known.contains(&&*field), "{name}: {field} is not one of {known:?}");
            Field { name: field, qualifiers: words.collect(), value: value.trim().into() }
        };
        Self {
            name: name.into(),
            fields: lines.map(field).collect(),
            text: text.trim().into(),
            rows: Vec::new(),
        }
    }

    pub fn all(&self, name: &str) -> impl Iterator<Item = &Field> {
        self.fields.iter().filter(move |field| field.name == name)
    }

    /// The value of the field without qualifiers.
    pub fn value(&self, name: &str) -> Option<&str> {
        self.all(name).find(|field| field.qualifiers.is_empty()).map(|field| &*field.value)
    }

    pub fn required(&self, name: &str) -> &str {
        self.value(name).unwrap_or_else(|| panic!("{} has no {name}", self.name))
    }

    pub fn words(&self, name: &str) -> Vec<&str> {
        self.value(name).unwrap_or_default().split_whitespace().collect()
    }
}
