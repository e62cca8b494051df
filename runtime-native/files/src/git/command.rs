use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use creel_distribution::registry::is_direct;
use creel_storage::DiskReserve;
use rustix::fs::Mode;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions};

use super::{GitOutput, GitRequest};
use crate::error::{ErrorKind, FilesError, Result};
use crate::thread::on_thread;

/// The longest output that is read: names of references and commits.
const MAX_OUTPUT: u64 = 16 << 20;
const MAX_LINE: u64 = 64 << 10;
/// How many lines of git's messages an error shows.
const SHOWN_LINES: usize = 5;
const DISK_CHECK: Duration = Duration::from_secs(3);

/// Runs git without prompts, hooks, and the node's configuration.
pub(super) struct Git {
    /// The work tree.
    directory: PathBuf,
    environment: Vec<(String, String)>,
    output: GitOutput,
}

/// git failed.
pub(super) struct GitError {
    /// The end of its messages.
    pub messages: String,
    pub error: FilesError,
}

impl From<FilesError> for GitError {
    fn from(error: FilesError) -> Self {
        Self {
            messages: String::new(),
            error,
        }
    }
}

impl From<GitError> for FilesError {
    fn from(error: GitError) -> Self {
        error.error
    }
}

impl Git {
    /// `remote` is the repository's address without a password, and `credentials` what it had.
    pub(super) fn new(
        request: &GitRequest,
        remote: &str,
        credentials: Option<&str>,
        directory: &Path,
        output: GitOutput,
    ) -> Result<Self> {
        let mut settings = vec![
            ("core.hooksPath".to_owned(), "/dev/null".to_owned()),
            ("core.logAllRefUpdates".to_owned(), "false".to_owned()),
            ("advice.detachedHead".to_owned(), "false".to_owned()),
            ("init.defaultBranch".to_owned(), "master".to_owned()),
            ("gc.auto".to_owned(), "0".to_owned()),
            ("maintenance.auto".to_owned(), "false".to_owned()),
            ("http.lowSpeedLimit".to_owned(), "1".to_owned()),
            ("http.lowSpeedTime".to_owned(), "60".to_owned()),
        ];
        // git reads no_proxy by rules of its own, which lack ports, `*.` and this machine.
        if remote.starts_with("http") && remote.parse().is_ok_and(|url| is_direct(&url, &request.no_proxy)) {
            settings.push((format!("http.{remote}.proxy"), String::new()));
        }
        let basic = |text: &str| format!("basic {}", BASE64_STANDARD.encode(text));
        let token = request.auth.token.as_ref();
        let authorization = (request.auth.header.clone())
            .or_else(|| token.map(|token| basic(&format!("x-access-token:{token}"))))
            .or_else(|| credentials.map(basic));
        if let Some(authorization) = authorization {
            if authorization.contains(char::is_control) {
                return Err(FilesError::invalid("the secret for git contains a line break"));
            }
            let name = format!("http.{}.extraHeader", scope(remote));
            settings.push((name, format!("Authorization: {authorization}")));
        }
        let mut environment = vec![
            ("PATH".to_owned(), std::env::var("PATH").unwrap_or_default()),
            ("LC_ALL".to_owned(), "C".to_owned()),
            ("HOME".to_owned(), "/dev/null".to_owned()),
            ("GIT_CONFIG_NOSYSTEM".to_owned(), "1".to_owned()),
            ("GIT_CONFIG_GLOBAL".to_owned(), "/dev/null".to_owned()),
            // A repository around the data root does not matter.
            (
                "GIT_CEILING_DIRECTORIES".to_owned(),
                directory.parent().unwrap_or(directory).display().to_string(),
            ),
            ("GIT_TERMINAL_PROMPT".to_owned(), "0".to_owned()),
            // Submodules cannot refer to repositories on the node either.
            ("GIT_ALLOW_PROTOCOL".to_owned(), "http:https:ssh:git".to_owned()),
            ("GIT_CONFIG_COUNT".to_owned(), settings.len().to_string()),
        ];
        for (index, (name, value)) in settings.into_iter().enumerate() {
            environment.push((format!("GIT_CONFIG_KEY_{index}"), name));
            environment.push((format!("GIT_CONFIG_VALUE_{index}"), value));
        }
        for (name, value) in [
            ("http_proxy", &request.http_proxy),
            ("https_proxy", &request.https_proxy),
            ("no_proxy", &request.no_proxy),
        ] {
            if !value.is_empty() {
                environment.push((name.to_owned(), value.clone()));
            }
        }
        if let Some(agent) = &request.auth.ssh_agent {
            environment.push(("SSH_AUTH_SOCK".to_owned(), agent.display().to_string()));
        }
        Ok(Self {
            directory: directory.to_owned(),
            environment,
            output,
        })
    }

    /// Accepts only host keys in this file, or any if there is none.
    pub(super) fn set_known_hosts(&mut self, file: Option<&Path>) {
        let hosts = match file {
            Some(file) => format!(
                "-o StrictHostKeyChecking=yes -o UserKnownHostsFile='{}'",
                file.display()
            ),
            None => "-o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null".to_owned(),
        };
        let command =
            format!("ssh -F /dev/null -o BatchMode=yes -o ConnectTimeout=30 -o LogLevel=ERROR {hosts}");
        self.environment.push(("GIT_SSH_COMMAND".to_owned(), command));
    }

    /// Runs a command and returns what it writes to its standard output. Dropping the future kills it, with all programs
    /// that it has started.
    pub(super) async fn run(&self, arguments: &[&str]) -> std::result::Result<String, GitError> {
        let mut command = Command::new("git");
        command
            .args(arguments)
            .current_dir(&self.directory)
            .env_clear()
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0);
        // SAFETY: a system call, which may be used between fork and exec.
        unsafe {
            command.pre_exec(|| {
                // Whatever the engine's umask is, all users of the image may read the files.
                rustix::process::umask(Mode::from_raw_mode(0o022));
                Ok(())
            });
        }
        let running = Running::default();
        let _kill = KillOnDrop(running.clone());
        let output = Arc::clone(&self.output);
        let ended = on_thread("git", move || Ok(run(command, &running, &output)));
        tokio::select! {
            ended = ended => ended?,
            error = watch_disk(&self.directory) => Err(error.into()),
        }
    }
}

/// Tokens are also used for other repositories on GitHub, such as submodules.
fn scope(remote: &str) -> &str {
    ["https://github.com/", "https://www.github.com/"]
        .into_iter()
        .find(|prefix| remote.starts_with(prefix))
        .unwrap_or(remote)
}

/// Returns when only the reserve is left of the disk, because git does not know of it.
async fn watch_disk(directory: &Path) -> FilesError {
    loop {
        tokio::time::sleep(DISK_CHECK).await;
        let measured = DiskReserve::at(directory).map_err(FilesError::from);
        if let Err(error) =
            measured.and_then(|mut room| room.take(1).map_err(|e| FilesError::io("run git", e)))
        {
            return error;
        }
    }
}

/// The process that runs; it is set before the process has ended, and unset before its id may be used again.
#[derive(Clone, Default)]
struct Running(Arc<Mutex<State>>);

#[derive(Default)]
enum State {
    #[default]
    NotStarted,
    Started(Pid),
    Ended,
}

struct KillOnDrop(Running);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let mut state = self.0.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let State::Started(group) = *state {
            let _ = rustix::process::kill_process_group(group, Signal::KILL);
        }
        *state = State::Ended;
    }
}

impl Running {
    /// Starts a process unless it was killed already.
    fn start(&self, mut command: Command) -> std::io::Result<Child> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if matches!(*state, State::Ended) {
            return Err(std::io::ErrorKind::Interrupted.into());
        }
        let child = command.spawn()?;
        if let Some(id) = Pid::from_raw(child.id() as i32) {
            *state = State::Started(id);
        }
        Ok(child)
    }

    fn wait(&self, mut child: Child) -> std::io::Result<std::process::ExitStatus> {
        if let Some(id) = Pid::from_raw(child.id() as i32) {
            let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            while matches!(
                rustix::process::waitid(WaitId::Pid(id), options),
                Err(rustix::io::Errno::INTR)
            ) {}
        }
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *state = State::Ended;
        child.wait()
    }
}

fn run(command: Command, running: &Running, output: &GitOutput) -> std::result::Result<String, GitError> {
    let mut child = running.start(command).map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => FilesError::new(
            ErrorKind::Unsupported,
            "git is not installed on this node, which builds from repositories need: install the package git",
        ),
        _ => FilesError::io("run git", error),
    })?;
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let (text, messages) = std::thread::scope(|scope| {
        let messages = scope.spawn(|| stderr.map(|stream| read_messages(stream, output)));
        let mut text = Vec::new();
        let read = stdout.map_or(Ok(0), |stream| stream.take(MAX_OUTPUT).read_to_end(&mut text));
        (
            read.map(|_| text),
            messages.join().ok().flatten().unwrap_or_default(),
        )
    });
    let status = running.wait(child).map_err(|e| FilesError::io("run git", e))?;
    if status.success() {
        let text = text.map_err(|e| FilesError::io("read git's output", e))?;
        return Ok(String::from_utf8_lossy(&text).into_owned());
    }
    let error = explain(&messages, status);
    Err(GitError { messages, error })
}

/// Returns the last lines.
fn read_messages(stream: impl Read, output: &GitOutput) -> String {
    let mut stream = BufReader::new(stream);
    let mut last = std::collections::VecDeque::new();
    loop {
        let mut line = Vec::new();
        let read = stream.by_ref().take(MAX_LINE).read_until(b'\n', &mut line);
        if !read.is_ok_and(|n| n > 0) {
            return Vec::from(last).join("\n");
        }
        let line = String::from_utf8_lossy(&line).trim_end().to_owned();
        output(&line);
        if last.len() == SHOWN_LINES {
            last.pop_front();
        }
        last.push_back(line);
    }
}

/// The kind of an error from git's messages, which are in English because of LC_ALL.
fn explain(messages: &str, status: std::process::ExitStatus) -> FilesError {
    let has = |parts: &[&str]| parts.iter().any(|part| messages.contains(part));
    let (kind, advice) = if has(&[
        "terminal prompts disabled",
        "Authentication failed",
        "could not read Password",
    ]) {
        let advice = "\nthe repository is private or does not exist: for a private one, pass the secret GIT_AUTH_TOKEN";
        (ErrorKind::Unauthorized, advice)
    } else if has(&["Permission denied (publickey", "Host key verification failed"]) {
        let advice = "\nthe server accepts none of the keys: for an ssh agent, build with --ssh default";
        (ErrorKind::Unauthorized, advice)
    } else if has(&["couldn't find remote ref", "not found", "does not exist"]) {
        (ErrorKind::NotFound, "")
    } else if has(&[
        "unable to access",
        "Could not resolve host",
        "Connection refused",
        "unable to connect",
    ]) {
        (ErrorKind::Unavailable, "")
    } else {
        (ErrorKind::Io, "")
    };
    let text = match messages.is_empty() {
        true => format!("git failed: {status}"),
        false => format!("git failed: {messages}{advice}"),
    };
    FilesError::new(kind, text)
}
