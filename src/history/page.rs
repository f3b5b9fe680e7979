//! The data of the status page, which `etc/status/index.html` draws.

use std::io::{self, Write};

use serde::Serialize;

use super::History;
use super::numbers::{Buffer, join};
use super::report::{Figures, PERIODS, Report, is_recent};
use super::row::{DAY, HOUR, Row, Sum, period};
use super::span::{Account, Span, Standing, State};
use crate::encoding::json::{objects, text};

objects! {
    /// The setting `status_page`.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Page {
        pub folder: String,
        pub names_apps: bool,
        pub names_servers: bool,
    }
}

impl Page {
    /// Replaces the names that the operator has not chosen to publish. Of unnamed apps, only the sites stay.
    pub fn conceal(&self, history: &mut History, now: u32) {
        history.rows.retain(|row| is_recent(row, now));
        let (mut nodes, mut sites) = (Vec::new(), Vec::new());
        for row in &history.rows {
            match nodes.binary_search(&row.node) {
                _ if row.node.is_empty() => sites.push(row.app.clone()),
                Err(at) if self.names_apps || sites.contains(&row.app) => nodes.insert(at, row.node.clone()),
                _ => {}
            }
        }
        history.rows.retain(|row| self.names_apps || sites.contains(&row.app));
        for row in &mut history.rows {
            if let (false, Ok(at)) = (self.names_apps, sites.binary_search(&row.app)) {
                row.app = format!("Site {}", at + 1);
            }
            if let (false, Ok(at)) = (self.names_servers, nodes.binary_search(&row.node)) {
                row.node = format!("Server {}", at + 1);
            }
        }
    }
}

/// Writes the fields `report` and `rows`, and the end of the object.
pub fn write(out: &mut dyn Write, history: &History, now: u32) -> io::Result<()> {
    write!(out, "\"report\":{},\n\"rows\":[", text(&Report::new(history, now)))?;
    let (mut comma, mut buffer) = ("", [0; size_of::<Buffer>()]);
    for rows in history.rows.chunk_by(|a, b| a.app == b.app) {
        for row in rows.iter().filter(|row| is_recent(row, now)) {
            let (bar, one) = (bar(row, rows, now), core::slice::from_ref(row));
            let state = bar.spans.last().filter(|it| it.to == now).map(|it| it.account.state.as_str());
            let [day, month, all] = PERIODS.map(|days| text(&Figures::new(one, days, now).average_server));
            write!(out, "{comma}\n{{\"app\":{},\"node\":{},", text(&row.app), text(&row.node))?;
            write!(out, r#""state":"{}","uptime":[{day},{month},{all}],"#, state.unwrap_or("unknown"))?;
            for (name, unit) in [("days", DAY), ("hours", HOUR)] {
                write!(out, "\"{name}\":[")?;
                let is_of_unit = |it: &&Sum| (period(it.start, now).1 - it.start > HOUR) == (unit == DAY);
                for (comma, it) in commas().zip(bar.sums.iter().filter(is_of_unit)) {
                    let numbers = join(&mut buffer, &[it.start / unit, it.up, it.down, it.planned], b',');
                    write!(out, "{comma}[{}]", &numbers[..numbers.len() - 1])?;
                }
                out.write_all(b"],")?;
            }
            out.write_all(b"\"spans\":[")?;
            for (comma, it) in commas().zip(&bar.spans) {
                let times = join(&mut buffer, &[it.from, it.secs()], b',');
                write!(out, r#"{comma}[{times}"{}"]"#, it.account.state)?;
            }
            out.write_all(b"]}")?;
            comma = ",";
        }
    }
    out.write_all(b"\n]}\n")
}

/// The row as a person sees it. A site is partly down while one of its servers fails and is published.
fn bar(row: &Row, of_app: &[Row], now: u32) -> Row {
    let mut bar = Row { spans: Vec::with_capacity(row.spans.len()), ..Row::default() };
    let mut paint = |span: Span, state| {
        let account = Account { standing: Standing::Alone, state, published: 0, ttl: 0 };
        bar.paint(Span { account, ..span }, false);
    };
    for (span, _) in row.parts(0, now) {
        match span.account.state {
            State::Recovered => paint(span, State::Up),
            State::Off => paint(span, State::Maintenance),
            state => paint(span, state),
        }
    }
    let mut sums = row.sums.clone();
    for server in if row.node.is_empty() { &of_app[1..] } else { &[] } {
        let losses = server.parts(0, now).map(|(span, _)| span).filter(|it| it.account.published > 0);
        losses.filter(|it| it.account.state.fails()).for_each(|span| paint(span, State::PartlyDown));
        let as_down = |it: &Sum| Sum { start: it.start, down: it.lost_ms.div_ceil(1000), ..Sum::default() };
        sums.extend(server.sums.iter().filter(|it| it.lost_ms > 0).map(as_down));
    }
    Row { sums, ..bar }
}

fn commas() -> impl Iterator<Item = &'static str> {
    [""].into_iter().chain(core::iter::repeat(","))
}
