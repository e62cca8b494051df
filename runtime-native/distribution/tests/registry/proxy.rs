//! Registries behind an HTTP proxy.

use creel_distribution::registry::{RegistryAuth, RegistryOptions};

use crate::http::{HttpServer, answer};
use crate::server::{DockerRegistry, content, forward, push, quick, repository};

#[tokio::test]
async fn a_proxy_is_used_for_all_but_loopback_addresses() {
    let registry = DockerRegistry::start();
    push(&registry.repository("app"), "1", &content(60, 10)).await;
    let host = registry.host.clone();
    let proxy = HttpServer::start(move |request, stream| {
        let Some(target) = request.target.strip_prefix("http://registry.test") else {
            return answer(stream, "502 Bad Gateway", "", b"");
        };
        let mut request = request.clone();
        request.target = target.to_owned();
        let (head, body) = forward(&host, &request, stream);
        let _ = std::io::Write::write_all(stream.get_mut(), &[head.as_bytes(), &body].concat());
    });
    let address = format!("ann:secret@{}", proxy.host);
    let options = RegistryOptions {
        http_proxy: address.clone(),
        https_proxy: address,
        insecure: vec!["registry.test".to_owned()],
        ..quick()
    };
    let none = RegistryAuth::default();
    repository("registry.test", "app", options.clone(), &none)
        .manifest("1")
        .await
        .unwrap();
    let targets: Vec<_> = proxy.seen().into_iter().map(|request| request.target).collect();
    let expected = [
        "registry.test:443",
        "http://registry.test/v2/",
        "http://registry.test/v2/app/manifests/1",
    ];
    assert_eq!(targets, expected);
    for request in proxy.seen() {
        assert_eq!(
            request.header("proxy-authorization"),
            Some("Basic YW5uOnNlY3JldA==")
        );
    }
    repository(&registry.host, "app", options, &none)
        .manifest("1")
        .await
        .unwrap();
    assert_eq!(proxy.seen().len(), expected.len());
}
