//! Results of build steps, and images made of them.

use std::time::Duration;

use creel_image::{ImageFilter, Policy, RemoveOptions, Step};
use creel_storage::{Digest, PrepareOptions};

use crate::common::Node;

fn step(key: &str) -> Step {
    Step {
        key: key.repeat(64),
        ..Step::default()
    }
}

/// Commits a root file system with one file.
fn committed(node: &Node, name: &str, key: &str, lease: &mut creel_image::Lease<'_>) -> creel_image::Image {
    let options = PrepareOptions {
        temporary: true,
        ..PrepareOptions::default()
    };
    let root = node.store.driver().prepare(name, None, &options).unwrap();
    std::fs::write(root.join(name), b"1").unwrap();
    node.store.driver().release(name).unwrap();
    node.store
        .commit_step(name, None, step(key), None, lease)
        .unwrap()
}

#[test]
fn a_step_stays_hidden_and_outlives_a_restart() {
    let mut node = Node::new();
    let mut lease = node.store.lease();
    let result = committed(&node, "one", "a", &mut lease);
    drop(lease);
    assert_eq!(node.store.list(&ImageFilter::default(), true).unwrap().len(), 0);
    assert!(node.store.resolve(&result.id.hex()[..12]).is_err());
    assert!(node.store.resolve(result.id.as_str()).is_err());
    assert!(
        node.store
            .remove(result.id.as_str(), RemoveOptions::default(), &|_| None)
            .is_err()
    );
    assert_eq!(node.store.disk_usage(&|_| false).unwrap().total, 0);
    node.store.save_steps().unwrap();
    node.reopen();
    let mut lease = node.store.lease();
    let found = node.store.find_step(&"a".repeat(64), &mut lease).unwrap();
    assert_eq!(found.id, result.id);
    assert!(node.store.find_step(&"b".repeat(64), &mut lease).is_none());
    assert_eq!(
        node.store.remove_steps(std::slice::from_ref(&found.id)).unwrap(),
        []
    );
    drop(lease);
    assert_eq!(
        node.store.remove_steps(std::slice::from_ref(&found.id)).unwrap(),
        [found.id]
    );
    assert!(node.is_empty());
}

#[test]
fn a_step_that_is_executed_again_replaces_its_result() {
    let node = Node::new();
    let mut lease = node.store.lease();
    let old = committed(&node, "one", "a", &mut lease);
    let new = committed(&node, "two", "a", &mut lease);
    assert_eq!(node.store.steps().len(), 1);
    assert!(
        node.store.driver().layer(&old.layers[0]).is_some(),
        "who has it may use it"
    );
    drop(lease);
    assert!(node.store.driver().layer(&old.layers[0]).is_none());
    let found = node.store.find_step(&"a".repeat(64), &mut node.store.lease());
    assert_eq!(found.unwrap().id, new.id);
}

#[test]
fn a_policy_removes_steps_that_no_build_has_used() {
    let node = Node::new();
    let mut lease = node.store.lease();
    committed(&node, "one", "a", &mut lease);
    std::thread::sleep(Duration::from_millis(1100));
    let policy = Policy {
        max_age: Some(Duration::ZERO),
        max_disk_percent: None,
    };
    node.store.collect_unused(policy, &|_| None).unwrap();
    assert_eq!(node.store.steps().len(), 1, "a build uses it");
    drop(lease);
    assert_eq!(node.store.collect_unused(policy, &|_| None).unwrap().removed, []);
    assert!(node.is_empty());
}

#[test]
fn uncached_step_is_removed_with_its_lease() {
    let node = Node::new();
    let mut lease = node.store.lease();
    let result = committed(&node, "one", "", &mut lease);
    assert!(node.store.steps().is_empty());
    assert!(node.store.driver().layer(&result.layers[0]).is_some());
    drop(lease);
    assert!(node.is_empty());
}

#[test]
fn an_image_has_the_given_configuration_and_the_layers_of_a_result() {
    let node = Node::new();
    let mut lease = node.store.lease();
    let result = committed(&node, "one", "", &mut lease);
    let config = |diff_ids: &[Digest]| {
        let rootfs = serde_json::json!({"type": "layers", "diff_ids": diff_ids});
        serde_json::json!({"os": "linux", "architecture": "amd64", "rootfs": rootfs}).to_string()
    };
    let right = config(&result.config.rootfs.diff_ids);
    let names = ["app".to_owned(), "app:2".to_owned()];
    let create =
        |config: &str, names: &[String]| node.store.create_from(Some(&result), config.as_bytes(), names);
    let id = create(&right, &names).unwrap();
    assert_eq!(id, Digest::of(right.as_bytes()));
    assert!(create(&config(&[]), &names).is_err(), "other layers");
    assert!(create("{", &names).is_err());
    assert!(create(&right, &[format!("app@{id}")]).is_err());
    drop(lease);
    let image = node.store.resolve("app:2").unwrap();
    assert_eq!((image.id, image.layers), (id, result.layers));

    // Its top layer can be put on other images.
    let mut lease = node.store.lease();
    let below = committed(&node, "two", "", &mut lease);
    let other = node.store.resolve("app").unwrap();
    let both = node
        .store
        .rebase_step(
            "unique",
            &other,
            other.layers.len() - 1,
            Some(&below),
            step("c"),
            &mut lease,
        )
        .unwrap();
    let root = node
        .store
        .driver()
        .prepare("both", both.top_layer(), &PrepareOptions::default())
        .unwrap();
    assert!(root.join("one").exists() && root.join("two").exists());
}
