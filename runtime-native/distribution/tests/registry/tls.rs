//! TLS with certificates of the user's own.

use std::path::Path;
use std::process::Command;

use creel_distribution::registry::{ErrorKind, RegistryAuth, RegistryOptions};

use crate::server::{DockerRegistry, content, push, quick, repository};

/// Runs openssl in a folder, without the system's settings.
pub fn openssl(dir: &Path, arguments: &str) {
    std::fs::write(
        dir.join("openssl.cnf"),
        "[req]\ndistinguished_name = name\n[name]\n",
    )
    .unwrap();
    let run = Command::new("openssl")
        .args(arguments.split(' '))
        .env("OPENSSL_CONF", "openssl.cnf")
        .current_dir(dir)
        .output()
        .expect("openssl is needed: apt-get install openssl");
    assert!(
        run.status.success(),
        "openssl {arguments}: {}",
        String::from_utf8_lossy(&run.stderr)
    );
}

const KEY: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2";

fn authority(dir: &Path, name: &str) {
    let ca = "-addext basicConstraints=critical,CA:TRUE";
    openssl(
        dir,
        &format!("req -x509 {KEY} {ca} -subj /CN={name} -keyout {name}.key -out {name}.crt"),
    );
}

fn certificate(dir: &Path, authority: &str, name: &str) {
    let more = "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1";
    let by = format!("-CA {authority}.crt -CAkey {authority}.key");
    openssl(
        dir,
        &format!("req -x509 {KEY} {more} {by} -subj /CN={name} -keyout {name}.key -out {name}.cert"),
    );
}

/// Options with a folder of certificates for `host`, which has these files.
fn with(dir: &Path, host: &str, files: &[(&str, &str)]) -> RegistryOptions {
    let folder = tempfile::tempdir_in(dir).unwrap().keep();
    std::fs::create_dir(folder.join(host)).unwrap();
    for (from, to) in files {
        std::fs::copy(dir.join(from), folder.join(host).join(to)).unwrap();
    }
    RegistryOptions {
        certificates: vec![dir.join("missing"), folder],
        ..quick()
    }
}

#[tokio::test]
async fn mutual_tls_verifies_client_and_server_certificates() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    authority(dir, "ca");
    authority(dir, "other");
    certificate(dir, "ca", "server");
    certificate(dir, "ca", "client");
    let path = dir.display();
    let tls = format!("  tls:\n    certificate: {path}/server.cert\n    key: {path}/server.key\n");
    let closed = DockerRegistry::with(&format!("{tls}    clientcas:\n      - {path}/ca.crt\n"), "");
    let open = DockerRegistry::with(&tls, "");
    let none = RegistryAuth::default();

    let (ca, cert, key) = (
        ("ca.crt", "ca.crt"),
        ("client.cert", "client.cert"),
        ("client.key", "client.key"),
    );
    // Of several client certificates, the server gets the one from its CA.
    certificate(dir, "other", "stranger");
    let (first, its_key) = (("stranger.cert", "a.cert"), ("stranger.key", "a.key"));
    let options = with(dir, &closed.host, &[ca, first, its_key, cert, key]);
    push(
        &repository(&closed.host, "app", options, &none),
        "1",
        &content(40, 100_000),
    )
    .await;

    let failure = async |host: &str, options| {
        repository(host, "app", options, &none)
            .manifest("1")
            .await
            .unwrap_err()
    };
    let error = failure(&closed.host, with(dir, &closed.host, &[ca])).await;
    assert_eq!(error.kind(), ErrorKind::Unavailable);
    assert!(error.to_string().contains("client certificate"), "{error}");

    // An authority that is named counts, for loopback addresses too; without one any certificate will do there.
    let error = failure(&open.host, with(dir, &open.host, &[("other.crt", "ca.crt")])).await;
    assert!(
        error
            .to_string()
            .contains("x509: certificate signed by unknown authority"),
        "{error}"
    );
    push(
        &repository(&open.host, "app", quick(), &none),
        "1",
        &content(41, 10),
    )
    .await;

    let error = failure(&open.host, with(dir, &open.host, &[cert])).await;
    assert!(error.to_string().contains("missing key"), "{error}");
    let plain = DockerRegistry::start();
    let error = failure(&plain.host, with(dir, &plain.host, &[ca])).await;
    assert!(
        error
            .to_string()
            .contains("server gave HTTP response to HTTPS client"),
        "{error}"
    );
}

#[tokio::test]
async fn self_signed_certificate_is_trusted_only_for_its_own_names() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    // What the registry's manual has its readers create.
    let own =
        "-addext basicConstraints=critical,CA:TRUE -addext subjectAltName=IP:127.0.0.1 -subj /CN=registry";
    for name in ["domain", "twin"] {
        openssl(
            dir,
            &format!("req -x509 {KEY} {own} -keyout {name}.key -out {name}.crt"),
        );
    }
    let path = dir.display();
    let registry = DockerRegistry::with(
        &format!("  tls:\n    certificate: {path}/domain.crt\n    key: {path}/domain.key\n"),
        "",
    );
    let (host, none) = (&registry.host, RegistryAuth::default());
    let trusting = |host: &str, file| with(dir, host, &[(file, "ca.crt")]);
    push(
        &repository(host, "app", trusting(host, "domain.crt"), &none),
        "1",
        &content(42, 10),
    )
    .await;

    let read = async |host: &str, options| repository(host, "app", options, &none).manifest("1").await;
    let error = read(host, trusting(host, "twin.crt")).await.unwrap_err();
    assert!(
        error.to_string().contains("signed by unknown authority"),
        "{error}"
    );
    let alias = host.replace("127.0.0.1", "localhost");
    let error = read(&alias, trusting(&alias, "domain.crt")).await.unwrap_err();
    assert!(error.to_string().contains("not valid for name"), "{error}");
    let insecure = RegistryOptions {
        insecure: vec![host.clone()],
        ..trusting(host, "twin.crt")
    };
    read(host, insecure).await.unwrap();

    let expired = Command::new("faketime")
        .args(["-f", "-10d", "openssl"])
        .args(format!("req -x509 {KEY} {own} -keyout old.key -out old.crt").split(' '))
        .env("OPENSSL_CONF", "openssl.cnf")
        .current_dir(dir)
        .output();
    assert!(
        expired
            .expect("faketime is needed: apt-get install faketime")
            .status
            .success()
    );
    let old = DockerRegistry::with(
        &format!("  tls:\n    certificate: {path}/old.crt\n    key: {path}/old.key\n"),
        "",
    );
    let error = read(&old.host, trusting(&old.host, "old.crt")).await.unwrap_err();
    assert!(error.to_string().contains("expired"), "{error}");
}
