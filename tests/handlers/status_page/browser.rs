//! Drives a headless Chromium through its DevTools protocol. Each message is JSON and ends with a zero byte.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Folder, wait_for};

/// Chromium reads commands from descriptor 3 and answers on descriptor 4.
const START: &str = "exec chromium --headless --remote-debugging-pipe --disable-gpu --disable-quic --no-first-run \
    --disable-background-networking --disable-component-update --disable-sync --disable-dev-shm-usage \
    --host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1' \"$@\" about:blank 3<&0 4>&1 </dev/null >&2";
const PATIENCE: Duration = Duration::from_mins(1);

pub struct Browser {
    /// The URLs that the page has requested.
    pub requests: Vec<String>,
    chromium: Child,
    messages: Receiver<Value>,
    session: Option<Value>,
    last_id: u64,
    _profile: Folder,
}

impl Browser {
    /// Starts a browser with one tab, as wide as a small phone.
    pub fn start() -> Self {
        let profile = Folder::new();
        let mut command = Command::new("sh");
        command.args(["-c", START, "sh"]).arg(format!("--user-data-dir={}", profile.path.display()));
        if rustix::process::geteuid().is_root() {
            command.arg("--no-sandbox");
        }
        let log = fs::File::create(profile.file("log")).expect("own folder");
        command.env("HOME", &profile.path).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log);
        let mut chromium = command.spawn().expect("sh starts");
        let output = BufReader::new(chromium.stdout.take().expect("a pipe"));
        let (sender, messages) = channel();
        thread::spawn(move || {
            for message in output.split(0).map_while(Result::ok) {
                drop(sender.send(serde_json::from_slice(&message).expect("JSON")));
            }
        });
        let mut browser =
            Self { requests: Vec::new(), chromium, messages, session: None, last_id: 0, _profile: profile };
        let tab = browser.call("Target.createTarget", json!({ "url": "about:blank" }));
        let attach = json!({ "targetId": tab["targetId"], "flatten": true });
        browser.session = Some(browser.call("Target.attachToTarget", attach)["sessionId"].take());
        browser.call("Network.enable", json!({}));
        browser.call("Emulation.setTimezoneOverride", json!({ "timezoneId": "UTC" }));
        let phone = json!({ "width": 360, "height": 740, "deviceScaleFactor": 1, "mobile": true });
        browser.call("Emulation.setDeviceMetricsOverride", phone);
        browser
    }

    /// Sends a command and returns its result.
    pub fn call(&mut self, method: &str, params: Value) -> Value {
        self.last_id += 1;
        let mut command = json!({ "id": self.last_id, "method": method, "params": params });
        if let Some(session) = &self.session {
            command["sessionId"] = session.clone();
        }
        write!(self.chromium.stdin.as_ref().expect("a pipe"), "{command}\0").expect("Chromium runs");
        loop {
            let mut message = self.messages.recv_timeout(PATIENCE).expect("Chromium answers");
            if message["method"] == "Network.requestWillBeSent" {
                self.requests.extend(message["params"]["request"]["url"].as_str().map(str::to_owned));
            }
            if message["id"] == self.last_id {
                assert!(message["error"].is_null(), "{command}: {message}");
                return message["result"].take();
            }
        }
    }

    /// Loads `url` and waits until the page has drawn its data.
    pub fn open(&mut self, url: &str) {
        // Empty the old page, so that it cannot be mistaken for the new one.
        self.eval("document.body.replaceChildren()");
        self.call("Page.navigate", json!({ "url": url }));
        wait_for("the page to be drawn", PATIENCE, || !self.text("#banner").is_empty());
    }

    /// Presses a key, as a person does.
    pub fn press(&mut self, key: &str, code: u8) {
        let text = if key == "Enter" { "\r" } else { "" };
        for kind in ["keyDown", "keyUp"] {
            let event = json!({ "type": kind, "key": key, "windowsVirtualKeyCode": code, "text": text });
            self.call("Input.dispatchKeyEvent", event);
        }
    }

    pub fn eval(&mut self, script: &str) -> Value {
        let mut reply = self.call("Runtime.evaluate", json!({ "expression": script, "returnByValue": true }));
        assert!(reply["exceptionDetails"].is_null(), "{script}: {reply}");
        reply["result"]["value"].take()
    }

    /// Evaluates `expression` with `it` set to each element that matches `selector`.
    pub fn each(&mut self, selector: &str, expression: &str) -> Value {
        self.eval(&format!("[...document.querySelectorAll({selector:?})].map(it => {expression})"))
    }

    /// Returns the visible text of the elements that match `selector`, separated by `|`.
    pub fn text(&mut self, selector: &str) -> String {
        let texts: Vec<String> = serde_json::from_value(self.each(selector, "it.innerText")).expect("texts");
        texts.join("|")
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Chromium exits when its pipe closes, and ends its helper processes.
        drop(self.chromium.stdin.take());
        if !crate::support::soon(|| !matches!(self.chromium.try_wait(), Ok(None))) {
            drop(self.chromium.kill());
        }
    }
}
