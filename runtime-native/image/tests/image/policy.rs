//! What goes by itself, and what images take on disk.

use std::time::Duration;

use crate::common::{Node, docker_archive, layer};
use creel_image::{ImageFilter, ImageUse, Policy};
use creel_storage::Digest;
use serde_json::Value;

const DAY: u64 = 24 * 3600;

fn load(node: &Node, name: &str, layers: &[Vec<u8>]) -> Digest {
    let archive = docker_archive(&[(&[name], layers, name)]);
    node.store.load(&archive[..], |_| {}).unwrap()[0].id.clone()
}

/// Makes images older, as if they had got their names and been used so many seconds earlier.
fn age(node: &mut Node, images: &[(&Digest, u64)]) {
    let path = node.path().join("image/images.json");
    let mut metadata: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    for (id, seconds) in images {
        let record = &mut metadata["images"][id.as_str()];
        for field in ["tagged_at", "last_used"] {
            if let Some(at) = record[field].as_u64() {
                record[field] = (at - seconds).into();
            }
        }
    }
    std::fs::write(&path, metadata.to_string()).unwrap();
    node.reopen();
}

fn names(node: &Node) -> Vec<String> {
    let listed = node.store.list(&ImageFilter::default(), true).unwrap();
    let mut names: Vec<_> = listed.into_iter().flat_map(|i| i.repo_tags).collect();
    names.sort();
    names
}

fn by(container: &str) -> Option<ImageUse> {
    Some(ImageUse {
        container: container.to_owned(),
        running: false,
    })
}

#[test]
fn max_age_removes_old_unused_images_only() {
    let mut node = Node::new();
    let base = layer(&[("base", "1")]);
    let old = load(&node, "web:1", &[base.clone(), layer(&[("v", "1")])]);
    let used = load(&node, "web:2", &[base.clone(), layer(&[("v", "2")])]);
    let young = load(&node, "web:3", &[base, layer(&[("v", "3")])]);
    let recent = load(&node, "job:1", &[layer(&[("j", "1")])]);
    node.store.tag("web:1", "registry.example/web:1").unwrap();
    age(
        &mut node,
        &[
            (&old, 40 * DAY),
            (&used, 40 * DAY),
            (&recent, 40 * DAY),
            (&young, DAY),
        ],
    );
    node.store.note_use(&recent);
    let in_use = |id: &Digest| if *id == used { by("c") } else { None };
    let month = Policy {
        max_age: Some(Duration::from_secs(30 * DAY)),
        ..Policy::default()
    };
    assert!(
        node.store
            .collect_unused(Policy::default(), &in_use)
            .unwrap()
            .removed
            .is_empty()
    );
    let gone = node.store.collect_unused(month, &in_use).unwrap();
    assert!(gone.reclaimed > 0);
    assert_eq!(names(&node), ["job:1", "web:2", "web:3"]);
    assert_eq!(node.store.verify(&[], false).unwrap().faults, []);
    // Its container is gone, but it was used until now; a restart does not forget that.
    node.reopen();
    node.store.collect_unused(month, &|_| None).unwrap();
    assert_eq!(names(&node), ["job:1", "web:2", "web:3"]);
    age(&mut node, &[(&used, 31 * DAY), (&recent, 31 * DAY)]);
    node.store.collect_unused(month, &|_| None).unwrap();
    assert_eq!(names(&node), ["web:3"]);
}

#[test]
fn disk_limit_removes_least_recently_used_images_first() {
    let mut node = Node::with_space(16 << 20);
    let big = |fill: char| [layer(&[("big", &fill.to_string().repeat(2 << 20))])];
    let ids = ['a', 'b', 'c'].map(|fill| load(&node, &format!("{fill}:1"), &big(fill)));
    age(
        &mut node,
        &[(&ids[0], 2 * DAY), (&ids[1], 3 * DAY), (&ids[2], DAY)],
    );
    // Blob and layer of three images are 12 of 16 MiB; without one 8 are left.
    let policy = |percent| Policy {
        max_disk_percent: Some(percent),
        ..Policy::default()
    };
    node.store.collect_unused(policy(90), &|_| None).unwrap();
    assert_eq!(names(&node).len(), 3);
    node.store.collect_unused(policy(60), &|_| None).unwrap();
    assert_eq!(names(&node), ["a:1", "c:1"]);
    load(&node, "new:1", &big('n'));
    node.store
        .collect_unused(policy(1), &|id| if *id == ids[2] { by("c") } else { None })
        .unwrap();
    assert_eq!(
        names(&node),
        ["c:1", "new:1"],
        "neither what is used nor what just came"
    );
}

#[test]
fn disk_usage_counts_shared_layers_once() {
    let node = Node::new();
    let (base, own, other) = (
        layer(&[("base", &"b".repeat(50_000))]),
        layer(&[("own", &"o".repeat(20_000))]),
        layer(&[("other", &"x".repeat(10_000))]),
    );
    let first = load(&node, "first:1", &[base.clone(), own.clone()]);
    let second = load(&node, "second:1", &[base.clone(), other.clone()]);
    let content = node.store.content();
    let blobs: u64 = content
        .list()
        .unwrap()
        .iter()
        .map(|b| content.size(b).unwrap())
        .sum();
    let idle = node.store.disk_usage(&|_| false).unwrap();
    assert_eq!(idle.total, blobs + 80_000);
    assert_eq!(
        (idle.reclaimable, node.store.disk_size().unwrap()),
        (idle.total, idle.total)
    );
    assert_eq!(idle.images[&first].shared, base.len() as u64 + 50_000);
    assert_eq!(idle.images[&first].shared, idle.images[&second].shared);
    // What docker's client makes of it, and what a prune frees.
    for used in [vec![&first], vec![&second], vec![&first, &second]] {
        let usage = node.store.disk_usage(&|id| used.contains(&id)).unwrap();
        let needed: u64 = used
            .iter()
            .map(|id| usage.images[*id].size - usage.images[*id].shared)
            .sum();
        assert_eq!(usage.total - needed, usage.reclaimable);
    }
    let usage = node.store.disk_usage(&|id| *id == first).unwrap();
    let pruned = node.store.prune(&ImageFilter::default(), true, &|id| {
        if *id == first { by("c") } else { None }
    });
    assert_eq!(pruned.unwrap().reclaimed, usage.reclaimable);
    assert_eq!(node.store.disk_size().unwrap(), usage.images[&first].size);
}
