//! Reads what a check connects to or runs.
//!
//! A check has exactly one of the keys `http`, `https`, `tcp`, `unix` and `exec`, which decides its kind. For example,
//! `{"tcp": "localhost:5432"}` is a TCP check. `LocalServer::fill` replaces `{addr}` with this server's address.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints. A `Spot` is a value with
//! its place in the file.

use crate::check::attempt::{ExecTarget, Target};
use crate::config::address::{self, Literal};
use crate::config::argv;
use crate::config::file::{Kind, Spot};
use crate::config::key::Variant;
use crate::config::report::Report;
use crate::config::schema::check::{self, Check, CheckKind};
use crate::config::section::Section;
use crate::config::web_check::{self, LocalServer};

/// Reads the target of the check `section`, which stands at `spot` in the file.
pub fn read(
    report: &mut Report,
    spot: &Spot<'_>,
    section: &Section<'_, Check>,
    server: LocalServer<'_>,
) -> Option<Target> {
    let kind = read_kind(report, spot, section)?;
    reject_keys_of_other_kinds(report, section, kind);

    match kind {
        CheckKind::Http => web_check::http(report, section, server),
        CheckKind::Https => web_check::https(report, section, server),
        CheckKind::Tcp => tcp(report, section, server),
        CheckKind::Unix => section.get(&check::UNIX, report).map(|path| Target::Unix(path.into())),
        CheckKind::Exec => exec(report, section, server),
    }
}

/// Finds the key that decides the check's kind. Reports an error if there is none, or more than one.
fn read_kind(report: &mut Report, spot: &Spot<'_>, section: &Section<'_, Check>) -> Option<CheckKind> {
    let mut first = None;
    for field in section.all_fields().filter(|field| field.is_set()) {
        let Some(kind) = CheckKind::parse(field.key.name()) else { continue };
        match first {
            None => first = Some(kind),
            Some(first) => {
                field.reject(report, &format!("this check already has \"{first}\"; make it a separate check"))
            }
        }
    }

    if first.is_none() && matches!(spot.value.kind, Kind::Object(_)) {
        let text = "checks nothing: one of \"http\", \"https\", \"tcp\", \"unix\" or \"exec\" is needed";
        report.at(spot, text);
    }
    first
}

/// Reports each key that is set but does not apply to this kind of check, such as `ca_file` in a TCP check.
fn reject_keys_of_other_kinds(report: &mut Report, section: &Section<'_, Check>, kind: CheckKind) {
    for field in section.all_fields().filter(|field| !field.key.is_for(kind as Variant) && field.is_set()) {
        // The kinds of check to which the key does apply.
        let kinds = field.key.only(CheckKind::NAMES).join(" and ");
        field.reject(report, &format!("applies only to {kinds} checks; this one is \"{kind}\""));
    }
}

/// Reads a `tcp` check.
fn tcp(report: &mut Report, section: &Section<'_, Check>, server: LocalServer<'_>) -> Option<Target> {
    let field = section.field(&check::TCP);
    let text = section.get(&check::TCP, report)?;
    let parsed = server.fill(text).and_then(|text| address::tcp(&text));
    let Literal { addr, is_localhost } = field.parsed(report, parsed)?;

    if is_localhost {
        report.show(&check::TCP, format!("localhost:{}", addr.port()));
        return Some(Target::Localhost(addr.port()));
    }
    report.show(&check::TCP, addr.to_string());
    Some(Target::Tcp(addr))
}

/// Reads an `exec` check. `{addr}` is replaced in the arguments, but not in the program's path.
fn exec(report: &mut Report, section: &Section<'_, Check>, server: LocalServer<'_>) -> Option<Target> {
    let field = section.field(&check::EXEC);
    let mut argv = argv::read(report, field)?;
    for argument in &mut argv[1..] {
        *argument = field.parsed(report, server.fill(argument))?.into();
    }
    Some(Target::Exec(Box::new(ExecTarget { argv, warn_ok: section.get(&check::WARN_OK, report) })))
}
