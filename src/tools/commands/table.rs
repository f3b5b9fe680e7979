//! Tables that fit 80 columns, with colour where it is wanted.

pub use super::tone::Tone;
use crate::control::Word;
use crate::encoding::names::Named;
use crate::text::{columns, visible, width};

/// The width of the screen in columns.
pub const WIDTH: usize = 80;
/// The number of spaces between two columns.
const GAP: usize = 2;
/// No column is made narrower than this to make room.
const COLUMN_MIN: usize = 8;

/// One cell of a table. Its text has the control characters escaped.
struct Cell {
    text: String,
    tone: Tone,
}

/// Rows of cells under a header.
pub struct Table {
    /// The number of cells in a row.
    columns: usize,
    /// All cells, row by row, beginning with the header.
    cells: Vec<Cell>,
}

impl Table {
    pub fn new(header: &[&str]) -> Self {
        let mut table = Self { columns: header.len().max(1), cells: Vec::new() };
        table.row(header);
        table
    }

    /// Adds the next cell, without a colour. A new row begins once a row has as many cells as the header.
    pub fn cell(&mut self, text: &str) {
        self.toned(text, Tone::Plain);
    }

    /// Adds several cells without a colour. They need not fill a row.
    pub fn row(&mut self, texts: &[&str]) {
        texts.iter().for_each(|text| self.cell(text));
    }

    /// Adds a cell with a state from the daemon's reply, such as `up`, in the colour of that state.
    pub fn word<T: Named + Into<Tone>>(&mut self, word: &Word<T>) {
        self.toned(word, word.into());
    }

    /// Adds the next cell, in the colour of `tone`.
    pub fn toned(&mut self, text: &str, tone: Tone) {
        self.cells.push(Cell { text: visible(text).into_owned(), tone });
    }

    /// Wraps the cells so that the table fits [`WIDTH`].
    pub fn render(&self, colour: bool) -> String {
        let widths = self.widths();
        let mut out = String::new();
        for row in self.cells.chunks(self.columns) {
            render_row(&mut out, row, &widths, colour);
        }
        out
    }

    /// The width of each column. The widest columns are narrowed until the table fits. Words, such as addresses, are
    /// broken only as a last resort.
    fn widths(&self) -> Vec<usize> {
        // For each column: the width of its widest cell, and that of its longest word, below which it should not shrink.
        let (mut widths, mut minimums) = (vec![0; self.columns], vec![COLUMN_MIN; self.columns]);
        for row in self.cells.chunks(self.columns) {
            for ((width, minimum), cell) in widths.iter_mut().zip(&mut minimums).zip(row) {
                *width = columns(&cell.text).max(*width);
                *minimum = cell.text.split(' ').map(columns).fold(*minimum, usize::max);
            }
        }
        let room = WIDTH.saturating_sub(GAP * (self.columns - 1));
        // If the table is too wide even with every column at its minimum, words have to be broken.
        let words_fit =
            widths.iter().zip(&minimums).map(|(width, minimum)| width.min(minimum)).sum::<usize>() <= room;
        if !words_fit {
            minimums.fill(COLUMN_MIN);
        }
        // Take one column of the screen at a time from the widest table column that is above its minimum.
        while widths.iter().sum::<usize>() > room {
            match widths.iter_mut().zip(&minimums).filter(|(width, minimum)| **width > **minimum).max() {
                Some((width, _)) => *width -= 1,
                None => break,
            }
        }
        widths
    }
}

/// Appends one row. It takes as many lines as its highest cell.
fn render_row(out: &mut String, row: &[Cell], widths: &[usize], colour: bool) {
    let wrapped: Vec<Vec<String>> =
        row.iter().zip(widths).map(|(cell, &width)| wrap(&cell.text, width)).collect();
    let height = wrapped.iter().map(Vec::len).max().unwrap_or(0);

    for line in 0..height {
        // Spaces are written only once text follows them, so that no line ends with a space.
        let mut spaces = 0;
        for (column, cell) in row.iter().enumerate() {
            let text = wrapped[column].get(line).map_or("", String::as_str);
            if !text.is_empty() {
                out.extend(core::iter::repeat_n(' ', spaces));
                out.push_str(&cell.tone.paint(text, colour));
                spaces = 0;
            }
            spaces += widths[column].saturating_sub(columns(text)) + GAP;
        }
        out.push('\n');
    }
}

/// Splits `text` into lines of at most `room` columns, at spaces and after commas where there are any.
pub fn wrap(text: &str, room: usize) -> Vec<String> {
    let letters: Vec<char> = text.chars().collect();
    let (mut lines, mut rest) = (Vec::new(), letters.as_slice());
    while let Some(fits) = overflow(rest, room) {
        // Break at the last space or comma that fits, or else within the word. A space may lie just past the end of the
        // line, because it is dropped.
        let head = rest.get(..=fits).unwrap_or_default();
        let space = head.iter().rposition(|&c| c == ' ').filter(|&at| at > 0);
        let comma = head.iter().take(fits).rposition(|&c| c == ',').map(|at| at + 1);
        let (line, tail) = rest.split_at(space.max(comma).unwrap_or(fits));
        lines.push(line.iter().collect::<String>().trim_end().to_owned());
        rest = tail.split_at(tail.iter().take_while(|&&c| c == ' ').count()).1;
    }
    lines.push(rest.iter().collect());
    lines
}

/// If `text` is wider than `room` columns, returns how many of its characters fit, but at least one. Returns `None` if
/// the text needs no break.
fn overflow(text: &[char], room: usize) -> Option<usize> {
    let mut used = 0;
    let too_far = text.iter().position(|&c| {
        used += width(c);
        used > room
    });
    too_far.map(|at| at.max(1)).filter(|&at| at < text.len())
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::*;

    fn table(rows: &[[&str; 3]]) -> String {
        let mut table = Table::new(&["NAME", "STATE", "WHY"]);
        for row in rows {
            table.cell(row[0]);
            table.cell(row[1]);
            table.cell(row[2]);
        }
        table.render(false)
    }

    #[test]
    fn columns_are_as_wide_as_they_must_be() {
        assert_eq!(
            table(&[["fra1", "alive", "x"], ["amsterdam1", "failed", ""]]),
            "NAME        STATE   WHY\nfra1        alive   x\namsterdam1  failed\n"
        );
    }

    #[test]
    fn no_line_is_wider_than_eighty_and_nothing_is_lost() {
        let name = "n".repeat(128);
        let why = "connection refused, again and again, ".repeat(6);
        let text = table(&[[&name, "up", &why]]);
        assert!(text.lines().all(|line| line.chars().count() <= WIDTH), "{text}");
        assert_eq!(text.matches('n').count(), 128 + why.matches('n').count());
        assert_eq!(text.matches("refused,").count(), 6, "{text}");
    }

    #[test]
    fn a_long_sentence_does_not_break_the_address_beside_it() {
        let address = "2001:db8:aaaa:bbbb:cccc:dddd:eeee:ffff";
        let text = table(&[[address, "failed", &"connection refused ".repeat(6)]]);
        assert!(text.contains(address) && text.lines().all(|line| line.len() <= WIDTH), "{text}");
    }

    #[test]
    fn text_is_broken_after_a_word_and_else_anywhere() {
        assert_eq!(wrap("aaa bbb ccc", 7), ["aaa bbb", "ccc"]);
        assert_eq!(wrap("10.0.0.1,10.0.0.2", 10), ["10.0.0.1,", "10.0.0.2"]);
        assert_eq!(wrap("abcdefgh", 3), ["abc", "def", "gh"]);
        assert_eq!(wrap("", 3), [""]);
        assert_eq!(wrap("    x", 2).concat().trim(), "x");
    }

    /// Ten times the text must take less than 25 times the CPU time. The best of five runs counts.
    #[test]
    fn wrapping_takes_linear_time() {
        let spent = || {
            let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
            Duration::try_from(time).unwrap()
        };
        let fastest = |length: usize| {
            let text = "x".repeat(length);
            let once = || {
                let began = spent();
                assert_eq!(wrap(&text, 40).len(), length / 40);
                spent() - began
            };
            (0..5).map(|_| once()).min().unwrap_or_default()
        };
        let (short, long) = (fastest(40_000), fastest(400_000));
        assert!(long < short * 25, "{short:?} for a tenth, {long:?} for all");
    }

    #[test]
    fn wide_letters_and_marks_leave_the_columns_straight() {
        let text = table(&[["東京", "up", "x"], ["zu\u{308}rich", "up", "x"], ["fra1", "up", "x"]]);
        let at = |line: &str| columns(line.split("up").next().unwrap());
        let places: Vec<usize> = text.lines().skip(1).map(at).collect();
        assert_eq!(places, [8, 8, 8], "{text}");
        assert_eq!(wrap("東京東京", 5), ["東京", "東京"]);
        assert_eq!(wrap("東京", 1), ["東", "京"]);
    }

    #[test]
    fn colour_changes_nothing_but_colour() {
        let mut table = Table::new(&["STATE", "X"]);
        table.toned("up", Tone::Good);
        table.cell("y");
        let coloured = table.render(true);
        assert!(coloured.contains("\x1b[32mup\x1b[0m     y"), "{coloured:?}");
        assert_eq!(coloured.replace("\x1b[32m", "").replace("\x1b[0m", ""), table.render(false));
    }

    #[test]
    fn control_characters_in_cells_are_escaped() {
        assert!(!table(&[["a\x1b[2J", "alive", "b\rc"]]).contains(['\x1b', '\r']));
    }
}
