//! Calls the process of `etc/handlers/lexicon` that has loaded the Python library. It is this one's child, at the other
//! end of the socket that is standard input. The argument after `lexicon` is its process ID.
//!
//! Each call is a line of JSON, `[ID, METHOD, ARGUMENTS]`, and names a method of that script's class `Library`. Each answer is
//! a line `[ID, {"Ok": RESULT}]` or `[ID, {"Err": [EXIT_CODE, MESSAGE]}]`. Calls for different zones overlap.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::thread;

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::dns::context::Context;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::parallel::lock;

type Answer = core::result::Result<Value, (u8, String)>;
/// Where the answer to each open call goes. `None` once the library's process has ended.
type OpenCalls = Mutex<Option<BTreeMap<u32, Sender<Answer>>>>;

pub struct Library<'a> {
    context: Context<'a>,
    child: Pid,
    socket: Mutex<UnixStream>,
    next_id: AtomicU32,
    open_calls: Arc<OpenCalls>,
}

impl<'a> Library<'a> {
    pub fn connect(context: Context<'a>) -> io::Result<Self> {
        let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        socket.peer_addr()?;
        let child =
            std::env::args().nth(2).and_then(|id| Pid::from_raw(id.parse::<u32>().ok()?.try_into().ok()?));
        let child = child.ok_or(io::ErrorKind::InvalidInput)?;

        let open_calls = Arc::new(Mutex::new(Some(BTreeMap::new())));
        let (answers, shared) = (socket.try_clone()?, open_calls.clone());
        thread::Builder::new().spawn(move || pass_answers_on(answers, &shared))?;
        Ok(Self { context, child, socket: Mutex::new(socket), next_id: AtomicU32::new(0), open_calls })
    }

    /// The library has no timeouts, so a call that is not answered by the run's deadline is left behind.
    pub fn call<T: DeserializeOwned>(&self, method: &str, arguments: Value) -> Result<T> {
        let time_left = self.context.deadline.time_left();
        let (id, (sender, answer)) = (self.next_id.fetch_add(1, Ordering::Relaxed), mpsc::channel());
        lock(&self.open_calls).as_mut().map(|calls| calls.insert(id, sender));
        if !time_left.is_zero() {
            let _ = lock(&self.socket).write_all(format!("{}\n", json!([id, method, arguments])).as_bytes());
        }

        match answer.recv_timeout(time_left) {
            Ok(Ok(result)) => serde_json::from_value(result).map_err(|error| {
                Error::setting(format!("the script's answer to {method} is not this version's: {error}"))
            }),
            Ok(Err((75, message))) => Err(Error::new(ErrorClass::Unavailable, message)),
            Ok(Err((78, message))) => Err(Error::setting(message)),
            Ok(Err((_, message))) => Err(Error::refused(message)),
            Err(RecvTimeoutError::Timeout) => {
                let secs = self.context.settings.timeout.as_secs();
                Err(Error::new(ErrorClass::OutOfTime, format!("no answer within DNS_TIMEOUT ({secs} s)")))
            }
            Err(RecvTimeoutError::Disconnected) => {
                Err(Error::new(ErrorClass::Unavailable, "Python has ended without an answer"))
            }
        }
    }
}

impl Drop for Library<'_> {
    /// The library may hang, so its process is killed.
    fn drop(&mut self) {
        let _ = kill_process(self.child, Signal::KILL);
        let _ = waitpid(Some(self.child), WaitOptions::empty());
    }
}

fn pass_answers_on(socket: UnixStream, open_calls: &OpenCalls) {
    let lines = BufReader::new(socket).lines().map_while(io::Result::ok);
    for (id, answer) in lines.map_while(|line| serde_json::from_str::<(u32, Answer)>(&line).ok()) {
        if let Some(caller) = lock(open_calls).as_mut().and_then(|calls| calls.remove(&id)) {
            let _ = caller.send(answer);
        }
    }
    *lock(open_calls) = None;
}
