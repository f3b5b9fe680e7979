//! Test machines on a shared link. Each has its own processes, network, host name and files.
//!
//! They use this system's programs, unless `SYSTEMS` names others, as in `SYSTEMS="fra1=debian-13 par1=newest"`. All
//! descend from one process, which exits with the test however the test ends.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use crate::support::skip;

/// A link and its machines.
pub struct Net {
    folder: PathBuf,
    space: Space,
    machines: Vec<Machine>,
}

pub struct Machine {
    pub name: String,
    /// The root of its files in its mount namespace.
    root: PathBuf,
    space: Space,
    /// The script `boot`, once the machine has been switched to systemd.
    boot: Mutex<Option<Child>>,
    /// Its Docker engine.
    engine: Mutex<Option<Child>>,
}

/// The namespaces below one `unshare`.
struct Space {
    unshare: Child,
    /// The ID of their first process, as the test sees it.
    first: u32,
}

impl Net {
    /// Returns `None` if machines cannot be created. The test is then skipped, or fails in CI.
    pub fn new(programs: &[&str]) -> Option<Net> {
        let missing: Vec<&str> = programs.iter().copied().filter(|name| which(name).is_none()).collect();
        if !rustix::process::geteuid().is_root() {
            skip("machines for tests take root, for their namespaces");
            return None;
        }
        if !missing.is_empty() {
            skip(&format!("not installed: {} (scripts/dev/setup test)", missing.join(" ")));
            return None;
        }
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR"))
            .join(format!("picored-machines-{}-{count}", std::process::id()));
        fs::create_dir_all(&folder).expect("a temporary folder");
        let space = Space::start(
            Command::new("unshare")
                .args(["--net", "--mount", "--pid", "--fork", "--kill-child=KILL", "sh", "-ec"])
                .arg("ip link add link0 type bridge; ip link set link0 up; echo up >\"$0\"; cat >/dev/null")
                .arg(folder.join("link-is-up")),
            1,
        );
        let net = Net { folder, space, machines: Vec::new() };
        wait_for("the link", || net.folder.join("link-is-up").exists().then_some(()));
        Some(net)
    }

    pub fn add(&mut self, name: &str, address: &str) {
        self.add_with(name, address, Vec::from_iter(other_system(name)).as_slice());
    }

    /// Adds a machine that has only BusyBox and `programs`.
    pub fn add_small(&mut self, name: &str, address: &str, programs: &[&str]) {
        let files: Vec<String> =
            programs.iter().filter_map(|name| Some(which(name)?.display().to_string())).collect();
        let busybox = which("busybox").expect("asked for").display().to_string();
        self.add_with(name, address, &[("MACHINE_BUSYBOX", busybox), ("MACHINE_PROGRAMS", files.join(" "))]);
    }

    fn add_with(&mut self, name: &str, address: &str, settings: &[(&str, String)]) {
        let root = self.folder.join(name);
        fs::create_dir(&root).expect("a folder");
        let mut command = Command::new("nsenter");
        command.args(["--net", "--mount", "--pid", &format!("--target={}", self.space.first), "unshare"]);
        command.args(["--mount", "--pid", "--net", "--uts", "--ipc", "--fork", "--kill-child=KILL"]);
        command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/servers/machine"));
        command.args([name, address]).arg(&root);
        command.envs(settings.iter().map(|(key, value)| (key, value)));
        // nsenter, unshare, the machine.
        let space = Space::start(&mut command, 2);
        let pair = format!(
            "ip link add {name} type veth peer name eth0 netns {0}; ip link set {name} master link0 up",
            space.first
        );
        // Enter only the link's network namespace, because the machine's process ID is valid in the test's PID
        // namespace.
        let net = format!("--net=/proc/{}/ns/net", self.space.first);
        must(Command::new("nsenter").args([&net, "sh", "-ec", &pair]));
        let machine =
            Machine { name: name.into(), root, space, boot: Mutex::default(), engine: Mutex::default() };
        wait_for(&format!("{name} to be up"), || machine.try_run("test -e /run/machine-is-up").then_some(()));
        self.machines.push(machine);
    }

    pub fn at(&self, name: &str) -> &Machine {
        self.machines.iter().find(|machine| machine.name == name).expect("it was added")
    }

    /// Lets all machines resolve each other's names, and lets `from` log in to the others as root.
    pub fn trust(&self, from: &str, hosts: &str) {
        let desk = self.at(from);
        desk.run("[ -e ~/.ssh/id_ed25519 ] || ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519");
        desk.write("~/.ssh/config", "Host *\n  StrictHostKeyChecking accept-new\n  LogLevel ERROR\n");
        let key = desk.run("cat ~/.ssh/id_ed25519.pub");
        for machine in &self.machines {
            machine.write("/etc/hosts", &format!("127.0.0.1 localhost\n{hosts}\n"));
            machine.write("~/.ssh/authorized_keys", &key);
        }
    }
}

impl Drop for Net {
    fn drop(&mut self) {
        for machine in &mut self.machines {
            machine.space.end();
            machine.remove_cgroup();
        }
        self.space.end();
        drop(fs::remove_dir_all(&self.folder));
    }
}

impl Machine {
    /// Returns a command that runs its arguments on this machine, as root with a login's PATH.
    fn enter(&self) -> Command {
        // A login does not inherit the signals that `nohup make test` ignores.
        let mut command = Command::new("env");
        command.args(["--default-signal", "nsenter"]);
        // A machine that is off runs nothing.
        let first = self.boot().as_ref().map_or(Some(self.space.first), systemd_below);
        let Some(first) = first else { return Command::new("false") };
        let target = format!("--target={first}");
        command.args([&target, "--mount", "--pid", "--net", "--uts", "--ipc", "--root", "--wd"]);
        command.env_clear().env("LC_ALL", "C").env("USER", "root").env("LOGNAME", "root");
        let path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
        command.env("PATH", path);
        command
    }

    pub fn output(&self, script: &str) -> Output {
        let mut command = self.enter();
        command.args(["sh", "-c", &format!("export HOME=~root\n{script}")]).stdin(Stdio::null());
        command.output().expect("nsenter starts")
    }

    /// Runs a script, which must succeed, and returns its output.
    pub fn run(&self, script: &str) -> String {
        let output = self.output(script);
        let (said, error) = (text(&output.stdout), text(&output.stderr));
        if !output.status.success() {
            // A summary has only the first lines of a panic, and the cause usually comes last.
            let all = said + &error;
            let last = Vec::from_iter(all.lines().skip(all.lines().count().saturating_sub(5))).join("\n");
            panic!("{}: {script}: {}. It ends:\n{last}\nAll of it:\n{all}", self.name, output.status);
        }
        said
    }

    pub fn try_run(&self, script: &str) -> bool {
        self.output(script).status.success()
    }

    /// Exit code, standard output and standard error.
    pub fn code(&self, script: &str) -> (i32, String) {
        let output = self.output(script);
        (output.status.code().unwrap_or(-1), text(&output.stdout) + &text(&output.stderr))
    }

    /// Returns the daemon's process ID. It leaves out the daemon's children, which have the same name until they
    /// exec.
    pub fn daemon(&self) -> String {
        let script = "all=$(pidof picored) || exit 0; for one in $all; do parent=$(cut -d' ' -f4 /proc/$one/stat) || continue; \
                      case \" $all \" in *\" $parent \"*) ;; *) echo $one ;; esac; done; true";
        self.run(script).trim_end().into()
    }

    /// Stops cron, and waits for its jobs. One that has just begun would start picored again.
    pub fn stop_cron(&self) {
        self.try_run("pkill -ox cron");
        wait_for("cron's jobs to end", || (!self.try_run("pgrep -x cron")).then_some(()));
    }

    /// Reloads `nginx` or `apache2`, and waits until its old workers have ended. Until then, they may take a request.
    pub fn reload(&self, web_server: &str) {
        let workers = wait_for("the web server's workers", || {
            let (code, pids) = self.code(&format!("pgrep -d , -P $(pgrep -ox {web_server})"));
            (code == 0).then_some(pids)
        });

        self.run(if web_server == "nginx" { "nginx -s reload" } else { "apache2ctl graceful" });
        wait_for("the old workers to end", || (!self.try_run(&format!("ps -p {workers}"))).then_some(()));
    }

    /// Writes a file. A leading `~/` means root's home on the machine.
    pub fn write(&self, path: &str, content: &str) {
        use std::io::Write as _;
        let script = "home=~root; case $0 in '~/'*) to=$home/${0#??} ;; *) to=$0 ;; esac
            umask 077; mkdir -p \"$(dirname \"$to\")\"; cat >\"$to\"";
        let mut command = self.enter();
        command.args(["sh", "-ec", script, path]).stdin(Stdio::piped());
        let mut child = command.spawn().expect("nsenter starts");
        child.stdin.take().expect("piped").write_all(content.as_bytes()).expect("it reads");
        assert!(child.wait().expect("a child").success(), "{}: {path} could not be written", self.name);
    }

    /// Mounts a file or folder of this system read-only at `to`.
    pub fn show(&self, from: &Path, to: &str) {
        // The machine's first process changed its root, but its mount namespace still starts at this system's root.
        let mounts = format!("--mount=/proc/{}/ns/mnt", self.space.first);
        let to = format!("{}{to}", self.root.display());
        let script = "if [ -d \"$0\" ]; then mkdir -p \"$1\"; else mkdir -p \"${1%/*}\"; : >\"$1\"; fi
            mount --bind \"$0\" \"$1\"; mount -o remount,bind,ro \"$1\"";
        must(Command::new("nsenter").args([&mounts, "sh", "-ec", script]).arg(from).arg(to));
    }
}

impl Machine {
    /// Ends all programs, and boots with these units enabled.
    pub fn switch_to_systemd(&self, units: &str) {
        self.run(&format!(
            "pkill -x 'sshd|cron'; rm -rf /etc/systemd/system/*.wants; : >/etc/fstab
             tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id; systemctl --root=/ enable {units}"
        ));
        self.switch_on();
    }

    pub fn switch_on(&self) {
        must(self.around().args(["sh", "-ec", "ip link set eth0 up; ip route replace default dev eth0"]));

        let mut command = self.around();
        command.args(self.cgroup("enter")).arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/servers/boot"));
        *self.boot() = Some(command.arg(&self.root).spawn().expect("nsenter starts"));
        wait_for(&format!("{} to boot", self.name), || {
            self.try_run("systemctl is-active multi-user.target").then_some(())
        });
    }

    pub fn wait_until_off(&self) {
        wait_for(&format!("{} to be off", self.name), || self.boot().as_mut()?.try_wait().ok()?);
        must(self.around().args(["ip", "link", "set", "eth0", "down"]));
        self.remove_cgroup();
    }

    /// Starts or restarts the machine's own engine, in a control group of its own.
    pub fn start_docker(&self) {
        self.try_run("pkill -x dockerd");
        self.remove_cgroup();

        let enter = self.enter();
        // `docker exec` starts at the root of a mount namespace, so the machine's root must become that.
        let script = "cd \"$0\"; pivot_root . sys; umount -l /sys
                      mount -t sysfs none /sys; mount -t cgroup2 none /sys/fs/cgroup
                      exec dockerd --storage-driver vfs >>/var/log/docker.log 2>&1";
        let mut command = Command::new("env");
        command.env_clear().envs(enter.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command.args(self.cgroup("enter")).arg(enter.get_program());
        command.args(enter.get_args().filter(|option| *option != "--root" && *option != "--wd"));
        command
            .args(["unshare", "--mount", "--cgroup", "sh", "-ec", script])
            .arg(&self.root)
            .stdin(Stdio::null());

        *self.engine.lock().expect("no panic holds it") = Some(command.spawn().expect("it starts"));
        wait_for("Docker", || self.try_run("docker version").then_some(()));
    }

    fn remove_cgroup(&self) {
        for user in [&self.boot, &self.engine] {
            if let Some(process) = user.lock().expect("no panic holds it").as_mut() {
                drop(process.wait());
                drop(Command::new("env").args(self.cgroup("remove")).output());
            }
        }
    }

    fn cgroup(&self, action: &str) -> [String; 7] {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/supervision/cgroup");
        let (name, folder) =
            (format!("picored-machine-{}", self.space.first), self.root.display().to_string());
        ["unshare", "--mount", "sh", script, action, &name, &folder].map(Into::into)
    }

    /// Like [`Machine::enter`], but outside systemd and with this system's files.
    fn around(&self) -> Command {
        let mut command = Command::new("nsenter");
        command.args([&format!("--target={}", self.space.first), "--mount", "--pid", "--net", "--uts"]);
        command
    }

    fn boot(&self) -> MutexGuard<'_, Option<Child>> {
        self.boot.lock().expect("no panic holds it")
    }
}

/// The setting for the script `machine`, if `SYSTEMS` names this machine.
fn other_system(machine: &str) -> Option<(&'static str, String)> {
    let systems = std::env::var("SYSTEMS").ok()?;
    let system = systems.split_whitespace().find_map(|word| word.strip_prefix(machine)?.strip_prefix('='))?;
    let (setting, folder) = match system {
        "debian-13" => ("MACHINE_SYSTEM", "target/systems/debian-13"),
        "newest" => ("MACHINE_NEWEST", "target/tools/newest"),
        _ => panic!("SYSTEMS has {system}, which is neither debian-13 nor newest"),
    };
    let folder = fs::canonicalize(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder));
    Some((setting, folder.expect("make systems has installed it").display().to_string()))
}

/// Until that process has become systemd, it still has this system's files.
fn systemd_below(boot: &Child) -> Option<u32> {
    let is_systemd =
        |pid: &u32| fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name == "systemd\n");
    number_one(boot.id(), 3).filter(is_systemd)
}

impl Space {
    /// `depth` is the number of PID namespaces between the test and the new one.
    fn start(command: &mut Command, depth: usize) -> Space {
        let unshare = command.stdin(Stdio::piped()).spawn().expect("unshare and nsenter start");
        let mut first = 0;
        wait_for("namespaces", || {
            first = number_one(unshare.id(), depth)?;
            Some(())
        });
        Space { unshare, first }
    }

    /// The first process exits when its input closes, and takes all others with it.
    fn end(&mut self) {
        drop(self.unshare.stdin.take());
        drop(self.unshare.wait());
    }
}

/// Finds the process that is PID 1 in its own namespace, among `pid` and its descendants.
fn number_one(pid: u32, depth: usize) -> Option<u32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let own = fs::read_to_string("/proc/self/status").ok()?;
    let numbers = numbers(&status);
    if numbers.len() == self::numbers(&own).len() + depth && numbers.last() == Some(&"1") {
        return Some(pid);
    }
    let below = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).ok()?;
    below.split_whitespace().filter_map(|child| child.parse().ok()).find_map(|child| number_one(child, depth))
}

fn numbers(status: &str) -> Vec<&str> {
    let line = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
    line.unwrap_or_default().split_whitespace().collect()
}

/// Prefers the BusyBox that `scripts/dev/setup` downloads, because it includes crontab, as on small systems.
pub fn which(program: &str) -> Option<PathBuf> {
    let complete = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/tools/busybox-static");
    if program == "busybox" && complete.is_file() {
        return Some(complete);
    }
    let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin";
    path.split(':').map(|folder| Path::new(folder).join(program)).find(|file| file.is_file())
}

fn must(command: &mut Command) {
    let output = command.output().expect("it starts");
    assert!(output.status.success(), "{command:?}: {}", text(&output.stderr));
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Polls `look` for up to a minute, and returns its first result.
pub fn wait_for<T>(what: &str, look: impl FnMut() -> Option<T>) -> T {
    wait_up_to(Duration::from_mins(1), what, look)
}

pub fn wait_up_to<T>(limit: Duration, what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(began.elapsed() < limit, "waited {limit:?} for {what}");
        // Each look starts several processes, so a long wait looks less often.
        thread::sleep((began.elapsed() / 10).clamp(Duration::from_millis(50), Duration::from_millis(400)));
    }
}
