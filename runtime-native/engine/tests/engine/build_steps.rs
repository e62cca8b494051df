//! What `RUN` steps do.

use creel_engine::proto::{self, StepMount};

use crate::builds::{of_files, of_image};
use crate::requests::assert_code;
use crate::test_engine::TestEngine;

fn mount(kind: &str, target: &str) -> StepMount {
    StepMount {
        r#type: kind.into(),
        target: target.into(),
        ..StepMount::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_command_gives_its_output_and_exit_code() {
    let engine = TestEngine::start().await;
    let base = engine.base().await;
    let build = engine.build().await;
    let failed = build.run_request(&base, &["error", "oops", "3"]);
    let failed = build.send(failed).await.unwrap();
    assert_eq!((failed.exit_code, &*failed.output), (3, "oops\n"));
    assert!(failed.result.is_none());
    let counted = build.run_request(&base, &["count", "2000"]);
    let counted = build.send(counted).await.unwrap().output;
    let expected: String = (0..2000).map(|n| format!("line {n}\n")).collect();
    assert!(counted == expected, "all output comes, in order");

    let mut unknown = build.run_request(&base, &[]);
    unknown.spec.as_mut().unwrap().cmd = vec!["nosuch".into()];
    assert_code(&build.send(unknown).await.unwrap_err(), "command_not_found");
    let mut as_user = build.run_request(&base, &["env"]);
    as_user.user = "web".into();
    let env = build.send(as_user).await.unwrap().output;
    assert!(env.contains("HOME=/home/web\n"), "{env}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn step_mounts_are_visible_to_the_command_but_not_in_the_layer() {
    let engine = TestEngine::start().await;
    let base = engine.base().await;
    let build = engine.build().await;
    let mut archive = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(5);
    header.set_mode(0o644);
    archive.append_data(&mut header, "dir/f", &b"given"[..]).unwrap();
    let files = build.receive(&archive.into_inner().unwrap()).await.unwrap();
    assert_eq!(files.size, 5);
    assert_eq!(
        build.read(of_files(&files), "/dir/f").await.unwrap().unwrap(),
        "given"
    );
    assert_eq!(build.read(of_files(&files), "no").await.unwrap(), None);
    assert_eq!(
        build.read(of_files(&files), "../../etc/passwd").await.unwrap(),
        None
    );

    let with = async |mounts: Vec<StepMount>, words: &[&str]| {
        let request = proto::RunStepRequest {
            mounts,
            ..build.run_request(&base, words)
        };
        build.send(request).await.unwrap()
    };
    let context = StepMount {
        source: of_files(&files),
        source_path: "dir".into(),
        read_only: true,
        ..mount("bind", "/mnt/context")
    };
    let read = with(vec![context.clone()], &["cat", "/mnt/context/f"]).await;
    assert_eq!(read.output, "given");
    let result = read.result.unwrap();
    assert_eq!(
        build.read(of_image(&result.image), "/mnt/context").await.unwrap(),
        None
    );
    let listed = build.run_request(&result.image, &["exists", "/mnt"]);
    assert_eq!(
        build.send(listed).await.unwrap().exit_code,
        1,
        "the mount point is gone"
    );
    let refused = with(vec![context.clone()], &["write", "/mnt/context/f", "x"]).await;
    assert_eq!(refused.exit_code, 1);

    for source in [of_files(&files), of_image(&base)] {
        let writable = StepMount {
            source,
            source_path: String::new(),
            read_only: false,
            ..context.clone()
        };
        let written = with(vec![writable.clone()], &["write", "/mnt/context/new", "x"]).await;
        assert_eq!(written.exit_code, 0, "{}", written.output);
        let looked = with(vec![writable], &["exists", "/mnt/context/new"]).await;
        assert_eq!(looked.exit_code, 1, "what was written is thrown away");
    }

    let cache = StepMount {
        id: "downloads".into(),
        ..mount("cache", "/root/.cache")
    };
    let stored = with(vec![cache.clone()], &["write", "/root/.cache/f", "stored"]).await;
    assert_eq!(stored.exit_code, 0, "{}", stored.output);
    let cached = with(vec![cache], &["cat", "/root/.cache/f"]).await;
    assert_eq!(cached.output, "stored");
    let locked = |target: &str| StepMount {
        id: "locked".into(),
        sharing: "locked".into(),
        ..mount("cache", target)
    };
    let twice = with(vec![locked("/a"), locked("/b")], &["write", "/a/f", "x"]).await;
    assert_eq!(twice.exit_code, 0, "a step does not wait for its own lock");
    let memory = with(vec![mount("tmpfs", "/tmp")], &["write", "/tmp/f", "x"]).await;
    let memory = memory.result.unwrap().image;
    assert_eq!(build.read(of_image(&memory), "/tmp/f").await.unwrap(), None);
    let records = engine.cached().await;
    assert!(
        records.len() == 2 && records[0].kind == "exec.cachemount" && records[0].size == 6,
        "{records:?}"
    );
    let missing = proto::RunStepRequest {
        mounts: vec![StepMount {
            source_path: "nosuch".into(),
            ..context
        }],
        ..build.run_request(&base, &["exit", "0"])
    };
    let error = build.send(missing).await.unwrap_err();
    assert!(error.message().contains("\"nosuch\": not found"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_storage_driver_gives_layers_with_the_same_files() {
    let mut engine = TestEngine::start().await;
    engine.kill();
    engine.storage_driver = Some("vfs".into());
    engine.spawn().await;
    let base = engine.base().await;
    let build = engine.build().await;
    let made = build.run(&base, &["write", "/made", "x"]).await;
    let request = proto::ExportFilesRequest {
        build: build.id.clone(),
        image: made,
        format: "tar".into(),
        ..Default::default()
    };
    let mut stream = engine.builds().export_files(request).await.unwrap().into_inner();
    let first = stream.message().await.unwrap().unwrap().kind.unwrap();
    let proto::build_reply::Kind::Socket(path) = first else {
        panic!("{first:?}");
    };
    let archive = crate::requests::read_all(&path).await;
    let mut archive = tar::Archive::new(&archive[..]);
    let names = archive
        .entries()
        .unwrap()
        .map(|entry| entry.unwrap().path().unwrap().display().to_string());
    let mut names: Vec<_> = names.collect();
    names.sort();
    let image = [
        "bin/",
        "bin/helper",
        "data/",
        "data/seed",
        "etc/",
        "etc/group",
        "etc/passwd",
    ];
    assert_eq!(names, [&image[..], &["made"]].concat(), "no mount points");
}
