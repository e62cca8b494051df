use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use creel_files::{ErrorKind, GitAuth, GitCheckout, GitRequest, Result, fetch_git};
use tempfile::TempDir;

use crate::server::{Request, Server, respond};

/// Runs git in `directory` and returns its output.
fn git(directory: &Path, arguments: &str) -> String {
    let settings =
        "-c user.name=a -c user.email=a@b -c init.defaultBranch=main -c protocol.file.allow=always";
    let output = Command::new("git")
        .args(settings.split(' ').chain(arguments.split(' ')))
        .env("GIT_COMMITTER_DATE", "2001-02-03T04:05:06Z")
        .env("GIT_CONFIG_GLOBAL", "/dev/null")
        .current_dir(directory)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "git {arguments}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Repositories behind a web server.
struct Repositories {
    base: TempDir,
    server: Server,
}

impl Repositories {
    /// `repository.git` has the branch main with the tag v1 before its last commit, and the branch `side/branch`.
    fn new(serve: fn(&Path, &Request, &mut TcpStream)) -> Self {
        let base = tempfile::tempdir().unwrap();
        let path = base.path().join("repository.git");
        fs::create_dir_all(path.join("dir/sub")).unwrap();
        git(&path, "init --quiet");
        for (file, text) in [("f", "one"), ("dir/g", "g"), ("dir/sub/h", "h")] {
            fs::write(path.join(file), text).unwrap();
        }
        std::os::unix::fs::symlink("dir", path.join("link")).unwrap();
        git(&path, "add .");
        git(&path, "commit --quiet -m first");
        git(&path, "tag -a -m message v1");
        git(&path, "branch side/branch");
        fs::write(path.join("f"), "two").unwrap();
        git(&path, "commit --quiet -a -m second");
        git(&path, "update-server-info");
        let root = base.path().to_owned();
        let server = Server::start(move |request, stream| serve(&root, request, stream));
        Self { base, server }
    }

    fn commit(&self, revision: &str) -> String {
        git(
            &self.base.path().join("repository.git"),
            &format!("rev-parse {revision}^{{commit}}"),
        )
    }

    fn request(&self, reference: &str) -> GitRequest {
        GitRequest {
            remote: self.server.url("repository.git"),
            reference: reference.to_owned(),
            timeout: Duration::from_secs(30),
            ..GitRequest::default()
        }
    }
}

async fn fetch(request: &GitRequest) -> (TempDir, Result<GitCheckout>) {
    let directory = tempfile::tempdir().unwrap();
    let result = fetch_git(request, directory.path(), Arc::new(|_| {})).await;
    (directory, result)
}

/// git's protocol for web servers.
fn smart(root: &Path, request: &Request, stream: &mut TcpStream) {
    let header = |name: &str| request.headers.get(name).cloned().unwrap_or_default();
    let mut backend = Command::new("git")
        .arg("http-backend")
        .env("GIT_PROJECT_ROOT", root)
        .env("GIT_HTTP_EXPORT_ALL", "1")
        .env("GIT_CONFIG_COUNT", "1")
        .env("GIT_CONFIG_KEY_0", "safe.directory")
        .env("GIT_CONFIG_VALUE_0", "*")
        .env("REQUEST_METHOD", &request.method)
        // The repositories have work trees.
        .env("PATH_INFO", request.path.replace(".git/", ".git/.git/"))
        .env("QUERY_STRING", &request.query)
        .env("CONTENT_TYPE", header("content-type"))
        .env("CONTENT_LENGTH", request.body.len().to_string())
        .env("HTTP_CONTENT_ENCODING", header("content-encoding"))
        .env("GIT_PROTOCOL", header("git-protocol"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    backend.stdin.take().unwrap().write_all(&request.body).unwrap();
    let mut output = Vec::new();
    backend.stdout.take().unwrap().read_to_end(&mut output).unwrap();
    backend.wait().unwrap();
    let end = output.windows(4).position(|part| part == b"\r\n\r\n").unwrap();
    let headers = format!("{}\r\n", String::from_utf8_lossy(&output[..end]));
    let status = headers
        .lines()
        .find_map(|line| line.strip_prefix("Status: "))
        .unwrap_or("200 OK");
    respond(stream, status, &headers, &output[end + 4..]);
}

/// A plain web server with a copy of the repository.
fn plain(root: &Path, request: &Request, stream: &mut TcpStream) {
    let path = request.path.replace(".git/", ".git/.git/");
    match fs::read(root.join(&path[1..])) {
        Ok(content) => respond(stream, "200 OK", "", &content),
        Err(_) => respond(stream, "404 Not Found", "", b""),
    }
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let mut names: Vec<_> = entries
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

#[tokio::test]
async fn branches_tags_and_commits_are_checked_out() {
    let repositories = Repositories::new(smart);
    let (first, second) = (repositories.commit("v1"), repositories.commit("main"));
    for (reference, commit) in [
        ("", &second),
        ("side/branch", &first),
        ("v1", &first),
        ("refs/tags/v1", &first),
        (&first, &first),
        (&first[..10], &first),
    ] {
        check_out(&repositories, reference, commit).await;
    }
    for missing in ["none", "0123456789", "mai*"] {
        let error = fetch(&repositories.request(missing)).await.1.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NotFound, "{error}");
    }
    for bad in ["--upload-pack=id", "a b"] {
        let error = fetch(&repositories.request(bad)).await.1.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidArgument, "{error}");
    }
}

#[tokio::test]
async fn fetches_over_the_dumb_http_protocol() {
    let repositories = Repositories::new(plain);
    let (first, second) = (repositories.commit("v1"), repositories.commit("main"));
    for (reference, commit) in [("", &second), ("v1", &first), (&first, &first)] {
        check_out(&repositories, reference, commit).await;
    }
    let missing = repositories.request(&"0123456789".repeat(4));
    let error = fetch(&missing).await.1.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::NotFound, "{error}");
}

/// Checks a reference out, and compares commit and files.
async fn check_out(repositories: &Repositories, reference: &str, commit: &str) {
    let (directory, checkout) = fetch(&repositories.request(reference)).await;
    assert_eq!(checkout.unwrap().commit, commit, "{reference}");
    assert_eq!(names(directory.path()), ["dir", "f", "link"]);
    let file = directory.path().join("f");
    let is_first = commit == repositories.commit("v1");
    let text = if is_first { "one" } else { "two" };
    assert_eq!(fs::read_to_string(&file).unwrap(), text, "{reference}");
    assert_eq!(fs::metadata(&file).unwrap().mode() & 0o7777, 0o644);
}

#[tokio::test]
async fn only_a_subdirectory_is_kept() {
    let repositories = Repositories::new(smart);
    let of = |subdirectory: &str| GitRequest {
        subdirectory: subdirectory.to_owned(),
        keep_git_dir: true,
        ..repositories.request("")
    };
    let (directory, checkout) = fetch(&of("/dir/")).await;
    checkout.unwrap();
    assert_eq!(names(directory.path()), ["g", "sub"]);
    for bad in ["none", "f", "link", "link/sub"] {
        let error = fetch(&of(bad)).await.1.unwrap_err();
        assert!(
            error
                .to_string()
                .starts_with(&format!("git subpath \"{bad}\" is not a directory")),
            "{error}"
        );
    }
}

#[tokio::test]
async fn checksum_must_match_the_commit() {
    let repositories = Repositories::new(smart);
    let (first, second) = (repositories.commit("v1"), repositories.commit("main"));
    let with = |checksum: &str, fetch_by_commit| GitRequest {
        checksum: checksum.to_owned(),
        fetch_by_commit,
        ..repositories.request("main")
    };
    fetch(&with(&second[..8].to_uppercase(), false)).await.1.unwrap();
    let error = fetch(&with(&first, false)).await.1.unwrap_err();
    let text = format!("expected checksum to match {first}, got {second}");
    assert_eq!(
        (error.kind(), error.to_string()),
        (ErrorKind::ChecksumMismatch, text)
    );
    assert_eq!(fetch(&with(&first, true)).await.1.unwrap().commit, first);
    assert!(
        fetch(&with("xyz", false))
            .await
            .1
            .unwrap_err()
            .to_string()
            .contains("invalid checksum xyz")
    );
}

#[tokio::test]
async fn the_git_directory_is_kept_if_wanted() {
    let repositories = Repositories::new(smart);
    let request = GitRequest {
        keep_git_dir: true,
        commit_time: true,
        ..repositories.request("v1")
    };
    let (directory, checkout) = fetch(&request).await;
    let commit = checkout.unwrap().commit;
    assert_eq!(git(directory.path(), "rev-parse HEAD"), commit);
    assert_eq!(git(directory.path(), "status --porcelain"), "");
    assert_eq!(git(directory.path(), "describe"), "v1");
    assert_eq!(git(directory.path(), "remote get-url origin"), request.remote);
    assert_eq!(
        fs::metadata(directory.path().join("f")).unwrap().mtime(),
        981_173_106
    );
}

#[tokio::test]
async fn submodules_are_fetched_but_not_from_file_urls() {
    let repositories = Repositories::new(smart);
    let base = repositories.base.path();
    let path = base.join("outer.git");
    fs::create_dir(&path).unwrap();
    git(&path, "init --quiet");
    git(
        &path,
        &format!("submodule --quiet add {}/repository.git inner", base.display()),
    );
    let file = path.join(".gitmodules");
    let modules = |url: &str| {
        fs::write(
            &file,
            format!("[submodule \"inner\"]\n\tpath = inner\n\turl = {url}\n"),
        )
        .unwrap();
        git(&path, "add .");
        git(&path, "commit --quiet -m modules");
    };
    modules("../repository.git");
    let request = GitRequest {
        remote: repositories.server.url("outer.git"),
        ..repositories.request("")
    };
    let (directory, checkout) = fetch(&request).await;
    checkout.unwrap();
    assert_eq!(names(&directory.path().join("inner")), ["dir", "f", "link"]);
    modules(&format!("file://{}/repository.git", base.display()));
    let error = fetch(&request).await.1.unwrap_err();
    assert!(
        error.to_string().contains("transport 'file' not allowed"),
        "{error}"
    );
    let without = GitRequest {
        submodules: false,
        ..request
    };
    let (directory, checkout) = fetch(&without).await;
    checkout.unwrap();
    assert_eq!(names(&directory.path().join("inner")), [""; 0]);
}

#[tokio::test]
async fn credentials_are_sent_in_a_header() {
    // x-access-token:secret, and a:b@c
    const ACCEPTED: [&str; 3] = ["basic eC1hY2Nlc3MtdG9rZW46c2VjcmV0", "basic YTpiQGM=", "Bearer x"];
    let repositories = Repositories::new(|root, request, stream| {
        let header = request.headers.get("authorization").map(String::as_str);
        match header.is_some_and(|header| ACCEPTED.contains(&header)) {
            true => smart(root, request, stream),
            false => respond(
                stream,
                "401 Unauthorized",
                "WWW-Authenticate: Basic realm=\"x\"\r\n",
                b"",
            ),
        }
    });
    let error = fetch(&repositories.request("")).await.1.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unauthorized, "{error}");
    assert!(error.to_string().contains("GIT_AUTH_TOKEN"), "{error}");
    let with = |auth| GitRequest {
        auth,
        ..repositories.request("")
    };
    let token = GitAuth {
        token: Some("secret".to_owned()),
        ..GitAuth::default()
    };
    fetch(&with(token)).await.1.unwrap();
    let header = GitAuth {
        header: Some("Bearer x".to_owned()),
        token: Some("other".to_owned()),
        ..GitAuth::default()
    };
    fetch(&with(header)).await.1.unwrap();
    let request = GitRequest {
        remote: repositories
            .server
            .url("repository.git")
            .replace("//", "//a:b%40c@"),
        keep_git_dir: true,
        ..repositories.request("")
    };
    let (directory, checkout) = fetch(&request).await;
    checkout.unwrap();
    let config = fs::read_to_string(directory.path().join(".git/config")).unwrap();
    assert!(!config.contains("b%40c"), "{config}");
}

#[tokio::test]
async fn git_is_killed_on_timeout() {
    static CLOSED: AtomicBool = AtomicBool::new(false);
    let repositories = Repositories::new(|_, _, stream| {
        let _ = stream.read(&mut [0]);
        CLOSED.store(true, Ordering::Relaxed);
    });
    // Long enough for a busy machine to start git, which has to connect before it is ended.
    let request = GitRequest {
        timeout: Duration::from_secs(5),
        ..repositories.request("")
    };
    let error = fetch(&request).await.1.unwrap_err();
    assert!(
        error.to_string().ends_with("took longer than 5 seconds"),
        "{error}"
    );
    let started = Instant::now();
    while !CLOSED.load(Ordering::Relaxed) {
        assert!(started.elapsed() < Duration::from_secs(30), "git still runs");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
