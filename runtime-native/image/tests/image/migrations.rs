//! Images as earlier releases stored them.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::common::{Node, docker_archive, layer};
use crate::journal::load;
use creel_storage::Digest;

#[test]
fn a_generated_manifest_with_dockers_layer_type_is_replaced_and_still_found() {
    const OCI: &str = "application/vnd.oci.image.layer.v1.tar";
    const DOCKER: &str = "application/vnd.docker.image.rootfs.diff.tar";
    let mut node = Node::new();
    load(&node, 1, 1);
    let right = node.store.manifest("app:0").unwrap().1.document;
    let mixed = String::from_utf8(right.clone()).unwrap().replace(OCI, DOCKER);
    let path = node.path().join("image/images.json");
    fs::write(&path, fs::read_to_string(&path).unwrap().replace(OCI, DOCKER)).unwrap();
    node.reopen();
    assert_eq!(node.store.manifest("app:0").unwrap().1.document, right);
    let pinned = format!("app@{}", Digest::of(mixed.as_bytes()));
    assert_eq!(node.store.manifest(&pinned).unwrap().1.document, mixed.as_bytes());
}

#[test]
fn a_configuration_with_an_invalid_key_in_another_case_is_kept() {
    let mut node = Node::new();
    load(&node, 1, 1);
    let id = node.store.resolve("app:0").unwrap().id;
    let blob = |id: &Digest| node.path().join("content/sha256").join(id.hex());
    let config = fs::read_to_string(blob(&id)).unwrap();
    let odd = config.replacen('{', r#"{"AUTHOR":5,"#, 1);
    let odd_id = Digest::of(odd.as_bytes());
    fs::write(blob(&odd_id), odd).unwrap();
    let path = node.path().join("image/images.json");
    let metadata = fs::read_to_string(&path).unwrap();
    fs::write(&path, metadata.replace(id.as_str(), odd_id.as_str())).unwrap();
    node.reopen();
    assert_eq!(node.store.resolve("app:0").unwrap().id, odd_id);
}

#[test]
fn a_layer_whose_file_with_a_long_path_became_a_directory_is_repaired() {
    let node = Node::new();
    let name = "n".repeat(90);
    let layers = [layer(&[(&name, "content")])];
    let archive = docker_archive(&[(&["app:0"], &layers, "app")]);
    node.store.load(&archive[..], |_| {}).unwrap();
    let find = |name: &str| {
        let found = Command::new("find")
            .arg(node.path())
            .args(["-name", name])
            .output();
        PathBuf::from(String::from_utf8(found.unwrap().stdout).unwrap().trim())
    };
    fs::remove_file(find("intact")).unwrap();
    let file = find(&name);
    fs::remove_file(&file).unwrap();
    fs::create_dir(&file).unwrap();
    node.store.upgrade_all_layers();
    assert_eq!(fs::read_to_string(file).unwrap(), "content");
}
