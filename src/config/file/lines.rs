//! Finds the line and the column of a position in the file, for error messages.

/// Converts offsets to lines and columns. Ascending offsets need only one pass over the text.
pub struct LineCounter<'a> {
    text: &'a str,
    /// The offset up to which the text has been counted.
    at: usize,
    /// The line and the column of `at`.
    place: (usize, usize),
}

impl<'a> LineCounter<'a> {
    pub fn new(text: &'a str) -> Self {
        Self { text, at: 0, place: (1, 1) }
    }

    /// Returns the line and the column of a byte offset. Both start at 1, and columns count characters.
    pub fn of(&mut self, at: usize) -> (usize, usize) {
        if at < self.at {
            *self = Self::new(self.text);
        }
        // The text between the last offset and this one. If `at` is not a valid offset, it is all the rest.
        let passed = self.text.get(self.at..at).or(self.text.get(self.at..)).unwrap_or_default();
        self.place = passed.chars().fold(self.place, |(line, column), letter| match letter {
            '\n' => (line + 1, 1),
            _ => (line, column + 1),
        });
        self.at += passed.len();
        self.place
    }
}
