//! Passwords and tokens.

use creel_distribution::registry::{ErrorKind, Registry, RegistryAuth, Uploaded};

use crate::server::{DockerRegistry, content, push, quick, repository, upload};
use crate::token::{REFRESH_TOKEN, TokenServer};

fn ann(password: &str) -> RegistryAuth {
    RegistryAuth {
        username: "ann".to_owned(),
        password: password.to_owned(),
        ..RegistryAuth::default()
    }
}

fn at(host: &str, auth: RegistryAuth) -> RegistryAuth {
    RegistryAuth {
        server_address: host.to_owned(),
        ..auth
    }
}

#[tokio::test]
async fn basic_auth_needs_the_right_password() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("htpasswd");
    let made = std::process::Command::new("htpasswd")
        .args(["-Bbn", "-C", "4", "ann", "secret"])
        .output();
    std::fs::write(
        &file,
        made.expect("htpasswd is needed: apt-get install apache2-utils")
            .stdout,
    )
    .unwrap();
    let settings = format!(
        "auth:\n  htpasswd:\n    realm: test\n    path: {}\n",
        file.display()
    );
    let registry = DockerRegistry::with("", &settings);
    let host = &registry.host;

    push(
        &repository(host, "app", quick(), &ann("secret")),
        "1",
        &content(30, 10),
    )
    .await;
    let error = registry.repository("app").manifest("1").await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unauthorized);
    assert!(error.to_string().contains("no basic auth credentials"), "{error}");
    let error = repository(host, "app", quick(), &ann("wrong"))
        .manifest("1")
        .await
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        format!(
            "unauthorized: authentication required (GET http://{host}/v2/app/manifests/1: 401 Unauthorized)"
        )
    );

    let client = Registry::new(quick());
    let login = client.login(&at(host, ann("secret"))).await.unwrap();
    assert_eq!(
        (login.status.as_str(), login.identity_token.as_str()),
        ("Login Succeeded", "")
    );
    let error = client.login(&at(host, ann("wrong"))).await.unwrap_err();
    assert_eq!(
        (error.kind(), error.http_status()),
        (ErrorKind::Unauthorized, 401)
    );
    let words = format!(
        "login attempt to http://{host}/v2/ failed with status: 401 Unauthorized: unauthorized: authentication"
    );
    assert!(error.to_string().starts_with(&words), "{error}");
    assert!(!format!("{:?}", ann("secret")).contains("secret"));
}

#[tokio::test]
async fn tokens_are_cached_per_scope_and_renewed_on_expiry() {
    let tokens = TokenServer::start();
    let registry = DockerRegistry::with("", &tokens.settings());
    let host = &registry.host;
    let layer = content(31, 10);
    let private = repository(host, "private/app", quick(), &ann("secret"));
    push(&private, "1", &layer).await;
    assert_eq!(tokens.http.seen().len(), 1);
    private.manifest("1").await.unwrap();
    private.manifest("1").await.unwrap();
    assert_eq!(tokens.http.seen().len(), 2);

    // The token for a mount allows to read its source.
    let public = repository(host, "public/app", quick(), &ann("secret"));
    let mounts = ["private/app".to_owned()];
    assert_eq!(
        upload(&public, &mounts, &layer).await.unwrap(),
        Uploaded::MountedFrom("private/app".to_owned())
    );
    push(&public, "1", &layer).await;

    // Without a name.
    registry.repository("public/app").manifest("1").await.unwrap();
    let error = registry
        .repository("private/app")
        .manifest("1")
        .await
        .unwrap_err();
    let words = format!(
        "pull access denied for {host}/private/app, repository does not exist or may require 'docker login': \
         denied: requested access to the resource is denied (GET http://{host}/v2/private/app/manifests/1: 401 Unauthorized)"
    );
    assert_eq!((error.to_string(), error.http_status()), (words, 404));
    let error = upload(&registry.repository("public/app"), &[], &content(32, 10))
        .await
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        format!(
            "denied: requested access to the resource is denied (POST http://{host}/v2/public/app/blobs/uploads/: 401 Unauthorized)"
        )
    );

    // An expired token is replaced.
    tokens.expired.store(1, std::sync::atomic::Ordering::Relaxed);
    let before = tokens.http.seen().len();
    repository(host, "private/app", quick(), &ann("secret"))
        .manifest("1")
        .await
        .unwrap();
    assert_eq!(tokens.http.seen().len(), before + 2);
}

#[tokio::test]
async fn login_returns_a_reusable_identity_token() {
    let tokens = TokenServer::start();
    let registry = DockerRegistry::with("", &tokens.settings());
    let host = &registry.host;
    let client = Registry::new(quick());
    let login = client.login(&at(host, ann("secret"))).await.unwrap();
    assert_eq!(login.identity_token, REFRESH_TOKEN);
    let error = client.login(&at(host, ann("wrong"))).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unauthorized);
    assert_eq!(
        error.to_string(),
        format!(
            "Get \"http://{host}/v2/\": unauthorized: incorrect username or password (GET http://{}/token: 401 Unauthorized)",
            tokens.http.host
        )
    );

    let kept = RegistryAuth {
        identity_token: login.identity_token,
        ..RegistryAuth::default()
    };
    push(
        &repository(host, "private/app", quick(), &kept),
        "1",
        &content(33, 10),
    )
    .await;
    assert_eq!(tokens.http.seen().last().unwrap().method, "POST");
}
