//! Files that builds write, compare, fetch and send.

use std::io::{Read, Write};

use creel_engine::proto::{self, FileAction, Selection, WriteFilesRequest, file_action::Kind};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;
use tonic::Status;

use crate::builds::{Build, of_files, of_image, record, replied};
use crate::requests::assert_code;
use crate::test_engine::TestEngine;

fn context(content: &str) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, data) in [
        ("src/main.c", content),
        ("src/skip.o", "object"),
        ("README", "text"),
    ] {
        let mut header = tar::Header::new_gnu();
        header.set_size(data.len() as u64);
        header.set_mode(0o640);
        header.set_uid(777);
        header.set_mtime(1_700_000_000);
        archive.append_data(&mut header, name, data.as_bytes()).unwrap();
    }
    archive.into_inner().unwrap()
}

fn selected(files: &proto::FilesRef, path: &str) -> Option<Selection> {
    Some(Selection {
        source: of_files(files),
        paths: vec![path.into()],
        exclude: vec!["**/*.o".into()],
        parents: false,
    })
}

fn action(kind: Kind) -> FileAction {
    FileAction { kind: Some(kind) }
}

impl Build<'_> {
    async fn write(&self, request: WriteFilesRequest) -> Result<proto::StepResult, Status> {
        let request = WriteFilesRequest {
            build: self.id.clone(),
            ..request
        };
        let stream = self.engine.builds().write_files(request).await?.into_inner();
        Ok(replied(stream, &[]).await?.result.unwrap())
    }

    async fn checksum(&self, selection: Option<Selection>) -> Result<proto::ChecksumReply, Status> {
        let request = proto::ChecksumRequest {
            build: self.id.clone(),
            selection,
        };
        Ok(self.engine.builds().checksum(request).await?.into_inner())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_are_copied_onto_images_and_other_layers() {
    let engine = TestEngine::start().await;
    let base = engine.base().await;
    let build = engine.build().await;
    let files = build.receive(&context("int main;")).await.unwrap();
    let copy = |target: &str, owner: &str| {
        action(Kind::Copy(proto::CopyFiles {
            selection: selected(&files, "/src"),
            target: target.into(),
            owner: owner.into(),
            ..Default::default()
        }))
    };
    let inline = proto::InlineFile {
        path: "/app/run.sh".into(),
        data: b"#!/bin/sh".to_vec(),
        mode: "0755".into(),
        ..Default::default()
    };
    let directory = proto::MakeDirectory {
        path: "/work/deep".into(),
        owner: "web".into(),
        mode: 0,
    };
    let made = build
        .write(WriteFilesRequest {
            record: record('c'),
            image: base.clone(),
            actions: vec![
                copy("/app/", "web"),
                action(Kind::File(inline)),
                action(Kind::Directory(directory)),
            ],
            max_mtime_seconds: 1_600_000_000,
            ..Default::default()
        })
        .await
        .unwrap();
    let read = async |image: &str, path: &str| build.read(of_image(image), path).await.unwrap();
    assert_eq!(read(&made.image, "/app/main.c").await.unwrap(), "int main;");
    assert_eq!(read(&made.image, "/app/skip.o").await, None);
    assert_eq!(
        read(&made.image, "/.dockerenv").await,
        None,
        "an image's files alone"
    );
    let as_web = proto::RunStepRequest {
        user: "web".into(),
        ..build.run_request(&made.image, &["write", "/app/main.c", "changed"])
    };
    assert_eq!(
        build.send(as_web).await.unwrap().exit_code,
        0,
        "the files are web's"
    );
    assert_eq!(build.find('c').await, made);

    // COPY --link: written to an empty root, then put on top of the image.
    let linked = build
        .write(WriteFilesRequest {
            actions: vec![copy("/linked/", "")],
            ..Default::default()
        })
        .await
        .unwrap();
    assert_eq!(linked.diff_ids.len(), 1);
    let request = proto::RebaseRequest {
        build: build.id.clone(),
        record: record('d'),
        image: made.image.clone(),
        layer: linked.image,
    };
    let both = engine.builds().rebase(request).await.unwrap().into_inner();
    assert_eq!(both.diff_ids, [&made.diff_ids[..], &linked.diff_ids].concat());
    assert_eq!(read(&both.image, "/linked/main.c").await.unwrap(), "int main;");
    assert_eq!(read(&both.image, "/app/run.sh").await.unwrap(), "#!/bin/sh");

    let missing = proto::CopyFiles {
        selection: selected(&files, "/nosuch"),
        target: "/".into(),
        ..Default::default()
    };
    let request = WriteFilesRequest {
        actions: vec![action(Kind::Copy(missing))],
        ..Default::default()
    };
    let error = build.write(request).await.unwrap_err();
    assert_code(&error, "invalid_parameter");
    assert!(error.message().contains("\"/nosuch\": not found"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checksum_depends_only_on_the_selected_files() {
    let engine = TestEngine::start().await;
    let build = engine.build().await;
    let one = build.receive(&context("1")).await.unwrap();
    let two = build.receive(&context("2")).await.unwrap();
    let sum = async |files, path| build.checksum(selected(files, path)).await.unwrap();
    assert_ne!(sum(&one, "/src").await.digest, sum(&two, "/src").await.digest);
    assert_eq!(sum(&one, "/README").await, sum(&two, "/README").await);
    assert_code(
        &build.checksum(selected(&one, "/nosuch")).await.unwrap_err(),
        "invalid_parameter",
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fetched_url_can_be_copied_and_exported_as_tar() {
    let engine = TestEngine::start().await;
    let build = engine.build().await;
    let server = engine.in_network(|| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let address = server.local_addr().unwrap();
    std::thread::spawn(move || {
        let (mut client, _) = server.accept().unwrap();
        let mut request = [0; 1024];
        let _ = client.read(&mut request).unwrap();
        let reply = "HTTP/1.1 200 OK\r\nContent-Length: 7\r\nConnection: close\r\n\r\nfetched";
        client.write_all(reply.as_bytes()).unwrap();
    });
    let request = proto::FetchUrlRequest {
        build: build.id.clone(),
        url: format!("http://{address}/dir/file.txt"),
        ..Default::default()
    };
    let stream = engine.builds().fetch_url(request).await.unwrap().into_inner();
    let fetched = replied(stream, &[]).await.unwrap().files.unwrap();
    assert!(
        fetched.size == 7 && fetched.digest.starts_with("sha256:"),
        "{fetched:?}"
    );

    let copy = proto::CopyFiles {
        selection: selected(&fetched, "/file.txt"),
        target: "/out/".into(),
        ..Default::default()
    };
    let made = build
        .write(WriteFilesRequest {
            actions: vec![action(Kind::Copy(copy))],
            ..Default::default()
        })
        .await
        .unwrap();
    let request = proto::ExportFilesRequest {
        build: build.id.clone(),
        image: made.image,
        format: "tar".into(),
        max_mtime_seconds: 5,
        ..Default::default()
    };
    let mut stream = engine.builds().export_files(request).await.unwrap().into_inner();
    let first = stream.message().await.unwrap().unwrap().kind.unwrap();
    let proto::build_reply::Kind::Socket(path) = first else {
        panic!("{first:?}");
    };
    let mut archive = Vec::new();
    let mut socket = UnixStream::connect(path).await.unwrap();
    socket.read_to_end(&mut archive).await.unwrap();
    let mut archive = tar::Archive::new(&archive[..]);
    let entries = archive.entries().unwrap().map(|entry| {
        let entry = entry.unwrap();
        assert!(entry.header().mtime().unwrap() <= 5);
        entry.path().unwrap().to_string_lossy().into_owned()
    });
    assert_eq!(entries.collect::<Vec<_>>(), ["out/", "out/file.txt"]);
    replied(stream, &[]).await.unwrap();
}
