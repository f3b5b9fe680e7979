//! Finding, running and signalling programs.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output};

pub fn executable(path: &Path, script: &str) {
    let draft = path.with_extension("draft");
    fs::write(&draft, script).expect("a script");
    install(&draft, path);
}

/// Makes an executable copy in a child process. If this process wrote the file while another test forks, running it
/// could fail with ETXTBSY.
pub fn install(from: &Path, to: &Path) {
    let done = Command::new("install").args(["-m", "0755"]).args([from, to]).status();
    assert!(done.expect("install starts").success());
}

pub fn which(program: &str) -> Option<PathBuf> {
    let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin";
    path.split(':').map(|folder| Path::new(folder).join(program)).find(|path| path.is_file())
}

pub fn inode(path: &Path) -> u64 {
    std::os::unix::fs::MetadataExt::ino(&fs::metadata(path).expect("the file"))
}

pub fn code(output: &Output) -> i32 {
    output.status.code().unwrap_or(-1)
}

pub fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

/// Returns the exit code and the output.
pub fn run(command: &mut Command) -> (i32, String) {
    let output = command.output().expect("the program starts");
    (code(&output), text(&output))
}

/// A server that is killed when dropped.
pub struct Server(pub Child);

impl Server {
    pub fn signal(&self, name: &str) {
        signal_by_name(self.0.id(), name);
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Uses the shell's built-in `kill`, because a small system has no other.
pub fn signal_by_name(pid: u32, signal: &str) {
    let script = if signal == "STOP" { stop(pid) } else { format!("kill -{signal} {pid}") };
    assert!(Command::new("sh").args(["-c", &script]).status().expect("sh starts").success());
}

/// Returns shell code that stops a process and waits for that. Other threads keep running until the signal is
/// handled.
pub fn stop(pid: u32) -> String {
    let threads = format!("cat /proc/{pid}/task/*/status");
    format!("kill -STOP {pid}\nwhile {threads} | grep '^State:' | grep -q -v 'T (stopped)'; do :; done\n")
}
