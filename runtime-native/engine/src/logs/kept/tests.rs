use std::fs::File;
use std::io::Write;
use std::time::{Duration, SystemTime};

use super::file::{Unpacker, read_blocks};
use super::*;
use crate::proto::{ContainerSpec, LogOwner};

const DAY: Duration = Duration::from_secs(86_400);

fn removed_definition(dir: &Path) -> Option<Definition> {
    serde_json::from_slice(&fs::read(dir.join("container.json")).ok()?).ok()
}

/// A data root with containers, and a keeper that works only when it is told to.
pub struct Node {
    root: tempfile::TempDir,
    pub kept: Arc<KeptLogs>,
    pub containers: Arc<Mutex<Vec<Arc<Definition>>>>,
}

impl Node {
    pub fn new(bytes: u64) -> Self {
        let root = tempfile::tempdir().unwrap();
        let kept = KeptLogs::new(root.path().join("kept-logs"), Limits { bytes, age: 14 * DAY });
        kept.load(removed_definition);
        Self {
            root,
            kept,
            containers: Arc::default(),
        }
    }

    fn restart(&mut self) {
        self.kept = KeptLogs::new(self.kept.dir.clone(), self.kept.limits);
        self.kept.load(removed_definition);
    }

    /// Creates the container of a task of the stack `shop`.
    pub fn create(&self, service: &str, id: &str, created_nanos: i64) {
        let labels = [
            ("task.id", id),
            ("task.name", id),
            ("node.id", "node"),
            ("service.id", service),
            ("service.name", service),
        ];
        let labels = labels.map(|(name, value)| (format!("com.docker.swarm.{name}"), value.to_owned()));
        let definition = Definition {
            id: id.into(),
            created_nanos,
            log_path: self.log(id).to_string_lossy().into_owned(),
            spec: ContainerSpec {
                labels: labels.into_iter().collect(),
                log_owner: Some(LogOwner {
                    stack: "shop".into(),
                    one_off: service == "once",
                }),
                ..Default::default()
            },
            ..Default::default()
        };
        let dir = self.root.path().join(id);
        fs::create_dir(&dir).unwrap();
        fs::write(
            dir.join("container.json"),
            serde_json::to_vec(&definition).unwrap(),
        )
        .unwrap();
        self.containers.lock().unwrap().push(Arc::new(definition));
    }

    pub fn log(&self, id: &str) -> PathBuf {
        self.root.path().join(id).join(format!("{id}-json.log"))
    }

    /// Adds entries to a container's log. Those that begin with `!` are on standard error.
    pub fn write(&self, id: &str, entries: impl IntoIterator<Item = (i64, String)>) {
        let mut bytes = Vec::new();
        for (time, text) in entries {
            let stream = if text.starts_with('!') { "stderr" } else { "stdout" };
            let time = crate::clock::rfc3339_nano(time);
            writeln!(
                bytes,
                "{}",
                serde_json::json!({"log": text, "stream": stream, "time": time})
            )
            .unwrap();
        }
        let file = File::options().create(true).append(true).open(self.log(id));
        file.unwrap().write_all(&bytes).unwrap();
    }

    /// Removes a container. Its log waits to be compressed.
    pub fn remove(&self, id: &str) -> bool {
        let mut containers = self.containers.lock().unwrap();
        let at = containers.iter().position(|each| each.id == id).unwrap();
        self.kept
            .take_over(&self.root.path().join(id), &containers.remove(at))
    }

    pub fn compress(&self) {
        self.kept.work();
    }

    /// A task that has written numbered lines which hardly compress, and has been removed.
    fn ran(&self, service: &str, id: &str, lines: i64) {
        self.create(service, id, 0);
        let line = |n| (n, format!("{n} {}\n", crate::ids::random_hex(100)));
        self.write(id, (1..=lines).map(line));
        assert!(self.remove(id));
    }

    pub fn file(&self, id: &str) -> PathBuf {
        self.kept.path(id, "log")
    }

    fn files(&self) -> Vec<String> {
        let entries = fs::read_dir(&self.kept.dir).unwrap();
        let mut names: Vec<_> = entries
            .map(|e| e.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    fn times(&self, id: &str) -> Vec<i64> {
        let (file, mut times) = (File::open(self.file(id)).unwrap(), Vec::new());
        for block in read_blocks(&file).unwrap() {
            let read = Unpacker::default().read(&file, &block, |_| true, &mut |line| times.push(line.time));
            read.unwrap();
        }
        times
    }
}

#[test]
fn compression_recovers_from_a_crash_at_each_step() {
    let mut node = Node::new(1 << 30);
    for id in ["begun", "moved", "packed"] {
        node.ran("web", id, 3);
    }
    node.ran("web", "silent", 0);
    fs::write(node.kept.path("begun", "tmp"), "creelog1 half").unwrap();
    let packed = node.kept.select(|id, _| id == "packed").remove(0);
    node.kept.pack(&packed);
    fs::remove_file(packed.place.path()).unwrap();
    node.restart();
    assert_eq!(node.kept.select(|_, _| true).len(), 4);
    node.compress();
    assert_eq!(node.files(), ["begun.log", "moved.log", "packed.log"]);
    for id in ["begun", "moved", "packed"] {
        assert_eq!(node.times(id), [1, 2, 3], "{id}");
    }
}

#[test]
fn noisy_service_evicts_only_its_own_oldest_lines() {
    const LIMIT: u64 = 600_000;
    let node = Node::new(LIMIT);
    node.ran("db", "quiet", 3);
    node.ran("web", "old", 3);
    node.ran("web", "flood", 20_000);
    node.compress();
    assert_eq!(node.files(), ["flood.log", "quiet.log"]);
    let bytes = fs::metadata(node.file("flood")).unwrap().len();
    assert!((LIMIT / 4..LIMIT).contains(&bytes), "{bytes}");
    let times = node.times("flood");
    assert_eq!(times, (times[0]..=20_000).collect::<Vec<_>>());
}

#[test]
fn expired_logs_are_deleted_even_if_corrupt() {
    let mut node = Node::new(1 << 30);
    node.ran("web", "old", 1);
    node.ran("web", "young", 1);
    node.compress();
    fs::write(node.file("damaged"), "nonsense").unwrap();
    for (id, days) in [("old", 15), ("damaged", 15), ("young", 13)] {
        let file = File::open(node.file(id)).unwrap();
        file.set_modified(SystemTime::now() - days * DAY).unwrap();
    }
    node.restart();
    node.compress();
    assert_eq!(node.files(), ["young.log"]);
}

#[test]
fn forgets_the_logs_of_a_stack() {
    let node = Node::new(1 << 30);
    node.ran("once", "a", 1);
    node.compress();
    node.ran("web", "b", 1);
    node.kept.forget("blog");
    assert_eq!(node.files(), ["a.log", "b.waiting"]);
    node.kept.forget("shop");
    assert!(node.files().is_empty() && node.kept.select(|_, _| true).is_empty());
}

#[test]
fn keeps_nothing_with_a_limit_of_zero() {
    let node = Node::new(0);
    node.create("web", "a", 0);
    assert!(!node.remove("a"));
}

#[test]
fn full_disk_evicts_the_oldest_log_or_drops_the_new_one() {
    let node = Node::new(1 << 30);
    // The first attempt to write finds no room; its file is removed then.
    let fill = |id| std::os::unix::fs::symlink("/dev/full", node.kept.path(id, "tmp")).unwrap();
    node.ran("web", "lost", 1);
    fill("lost");
    node.compress();
    assert!(node.files().is_empty());
    node.ran("web", "a", 1);
    node.ran("web", "b", 1);
    node.ran("web", "c", 1);
    fill("c");
    node.compress();
    assert_eq!(node.files(), ["b.log", "c.log"]);
}
