//! Parses a run's environment and standard input, as a handler script would.

use std::net::IpAddr;

use picored::delivery::Run;
use serde_json::Value;

/// An instance as the run's input shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shown {
    pub node: String,
    /// `alive`, `suspect`, `failed`, `left`.
    pub member: String,
    /// `up`, `down`, `maint`, `unknown`.
    pub app: String,
    pub addrs: Vec<IpAddr>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Told {
    pub handler: String,
    pub mode: String,
    pub app: String,
    pub reason: String,
    pub guard: String,
    pub attempt: u32,
    /// The run number, from `PICORED_GENERATION`.
    pub lc: u32,
    /// The node that the event is about. It is empty for `sync`, and the first of the nodes for `serf`.
    pub node: String,
    pub event: String,
    pub why: String,
    pub down_for: Option<u64>,
    pub published: String,
    pub is_dry: bool,
    pub is_planned: bool,
    pub is_over: bool,
    pub subjects: String,
    /// Both are empty without `group`.
    pub summary: String,
    pub text: String,
    /// `picored1`: the last two arguments.
    pub call: Option<(IpAddr, String)>,
    /// `PICORED_UP_ADDRS`, in the order given.
    pub addrs: Vec<IpAddr>,
    pub add: Vec<IpAddr>,
    pub remove: Vec<IpAddr>,
    /// The input had a previous published set.
    pub has_previous: bool,
    pub quorum: bool,
    pub members: Vec<Shown>,
}

impl Told {
    /// Panics if a variable is missing or an address is invalid.
    pub fn read(run: &Run) -> Self {
        let found = |name: &str| {
            let found = run.env.iter().find(|(key, _)| &**key == name);
            found.map(|(_, value)| value.to_string())
        };
        let value = |name: &str| found(name).unwrap_or_else(|| panic!("a run without {name}: {run:?}"));
        let optional = |name: &str| found(name).unwrap_or_default();
        let mode = value("PICORED_MODE");
        // A `serf` run has no app variables.
        let of_app = |name: &str| if mode == "serf" { optional(name) } else { value(name) };
        let node = match &*mode {
            "serf" => String::from_utf8_lossy(&run.stdin).split('\t').next().unwrap_or_default().to_owned(),
            _ => optional("PICORED_NODE"),
        };
        let call = match (&*mode, run.argv.as_slice()) {
            ("picored1", [.., addr, state]) => Some((addr.parse().expect("an address"), state.to_string())),
            _ => None,
        };
        let input = match &*mode {
            "serf" => Value::Null,
            _ => serde_json::from_slice(&run.stdin).expect("the input is JSON"),
        };
        Self {
            node,
            event: value("PICORED_EVENT"),
            why: optional("PICORED_WHY"),
            down_for: optional("PICORED_DOWN_FOR").parse().ok(),
            published: optional("PICORED_PUBLISHED"),
            is_dry: value("PICORED_DRY_RUN") == "1",
            is_planned: optional("PICORED_PLANNED") == "1",
            is_over: optional("PICORED_OVER") == "1",
            subjects: optional("PICORED_SUBJECTS"),
            summary: optional("PICORED_SUMMARY"),
            text: optional("PICORED_TEXT"),
            call,
            handler: run.handler.to_string(),
            app: value("PICORED_APP"),
            reason: value("PICORED_REASON"),
            guard: of_app("PICORED_GUARD"),
            attempt: value("PICORED_ATTEMPT").parse().expect("PICORED_ATTEMPT is a number"),
            lc: optional("PICORED_GENERATION").parse().unwrap_or(0),
            addrs: addresses(&of_app("PICORED_UP_ADDRS")),
            add: addresses(&optional("PICORED_ADD")),
            remove: addresses(&optional("PICORED_REMOVE")),
            has_previous: input["previous"].is_object(),
            quorum: input["cluster"]["quorum"].as_bool().unwrap_or(true),
            members: input["members"].as_array().into_iter().flatten().map(shown).collect(),
            mode,
        }
    }

    pub fn is_sync(&self) -> bool {
        self.mode == "sync"
    }
}

fn addresses(text: &str) -> Vec<IpAddr> {
    text.split_whitespace().map(|addr| addr.parse().expect("the lists hold addresses")).collect()
}

fn shown(member: &Value) -> Shown {
    let text = |key: &str| member[key].as_str().unwrap_or_default().to_string();
    let addrs = member["addrs"].as_array().into_iter().flatten();
    let addr = |addr: &Value| addr.as_str().and_then(|text| text.parse().ok()).expect("an address");
    Shown { node: text("node"), member: text("state"), app: text("app"), addrs: addrs.map(addr).collect() }
}
