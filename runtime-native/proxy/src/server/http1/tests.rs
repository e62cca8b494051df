use super::*;
use crate::counters::connections::Connections;
use crate::lock;
use crate::protocol::urls;
use crate::response::answers;
use creel_fuzz::Rng;
use hyper::Response;
use percent_encoding::percent_decode;
use std::sync::{LazyLock, Mutex};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

/// The URL and the body of each complete request.
type Requests = Vec<(String, Vec<u8>)>;

/// A connection that carries `size` bytes at a time.
fn connect(size: usize) -> (DuplexStream, Box<Wire<DuplexStream>>) {
    static CONNECTIONS: LazyLock<Connections> = LazyLock::new(|| Connections::new(1000));
    urls::install();
    let connection = CONNECTIONS
        .admit(Role::Http, [192, 0, 2, 1].into(), false)
        .unwrap();
    let (client, server) = duplex(size);
    (client, Box::new(Wire::new(server, -1, connection)))
}

async fn record(seen: &Mutex<Requests>, mut request: Request<RequestBody>) -> Answer {
    let mut body = Vec::new();
    loop {
        tokio::task::yield_now().await;
        match poll_fn(|context| request.body_mut().poll_data(context)).await {
            Ok(Some(data)) => body.extend(data),
            Ok(None) => break,
            Err(_) => return answers::bad_request("broken body"),
        }
    }
    lock(seen).push((request.uri().to_string(), body));
    answers::text(StatusCode::OK, "served")
}

async fn serve_recording(wire: Box<Wire<DuplexStream>>) -> Requests {
    let seen = &Mutex::default();
    serve_requests(wire, |exchange, request| async move {
        let mut answer = record(seen, request).await;
        answer.body_mut().exchange = Some(exchange);
        answer
    })
    .await;
    lock(seen).clone()
}

/// Sends the bytes and closes the sending side. Also returns the responses.
async fn send(sent: &[u8], size: usize) -> (Requests, String) {
    let (client, wire) = connect(size);
    let ((mut reader, mut writer), mut responses) = (tokio::io::split(client), String::new());
    let write = async {
        writer.write_all(sent).await?;
        writer.shutdown().await
    };
    let (seen, ..) = tokio::join!(
        serve_recording(wire),
        write,
        reader.read_to_string(&mut responses)
    );
    (seen, responses)
}

#[tokio::test]
async fn escapes_the_url_of_each_request_and_no_body() {
    let sent = b"POST /?\"1 HTTP/1.1\r\nContent-Length: 21\r\n\r\n\r\n\r\nGET /?\" HTTP/1.1\n\r\n\
        POST /?\"\xfc HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n\
        5;a=b\r\n0\r\n\r\n\r\n012 \r\nGET /?\xfc HTTP/1.1\r\n\r\n0\r\nA: b\r\n\r\n\
        GET /\xe9 HTTP/1.1\nA: b\n\n\
        GET /?\"4 HTTP/1.1\r\n\r\n";
    let expected = [
        ("/?%221", &b"\r\n\r\nGET /?\" HTTP/1.1\n"[..]),
        ("/?%22%FC", b"0\r\n\r\nGET /?\xfc HTTP/1.1\r\n"),
        ("/%E9", b""),
        ("/?%224", b""),
    ]
    .map(|(url, body)| (url.to_owned(), body.to_vec()));
    for size in 1..=sent.len() {
        let (seen, responses) = send(sent, size).await;
        assert_eq!(seen, expected, "{size}");
        assert_eq!(responses.matches("served").count(), 4, "{size}");
    }
}

#[tokio::test]
async fn reads_no_request_after_malformed_chunked_encoding() {
    let head = "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
    for chunks in [
        "0\r\n\n",
        "0\r\nA: b\n\n",
        "0\r\nA: b\n\r\n",
        "0\r\nA: b\r\n\n",
        "0\r\n\r\r\n",
        "0\n\r\n",
        "1;a\nb\r\n0\r\n\r\n",
        "1\r\na\n0\r\n\r\n",
        "1\r\nabc0\r\n\r\n",
        "\r\n\r\n",
        "10000000000000000\r\n\r\n",
    ] {
        let sent = format!("{head}{chunks}GET /next HTTP/1.1\r\n\r\n");
        for size in 1..=sent.len() {
            let (seen, responses) = send(sent.as_bytes(), size).await;
            assert!(
                seen.is_empty() && responses.ends_with("broken body"),
                "{chunks:?} {size}"
            );
        }
    }
}

#[tokio::test]
async fn never_reads_the_body_of_a_rejected_request_as_a_request() {
    for head in [
        "POST http://[a HTTP/1.1",
        "POST http://<a>/ HTTP/1.1",
        "POST / HTTP/1.1\r\nContent-Length: 1",
        "POST / HTTP/1.1\r\nTransfer-Encoding: gzip",
    ] {
        let sent = [
            head.as_bytes(),
            b"\r\nContent-Length: 19\r\n\r\nGET /\xfc HTTP/1.1\r\n\r\n",
        ]
        .concat();
        let (seen, _) = send(&sent, 1000).await;
        assert!(
            seen.iter().all(|(url, _)| url == "/.creel/invalid-url"),
            "{head}: {seen:?}"
        );
    }
}

#[tokio::test]
async fn reports_a_truncated_body() {
    for rest in [
        "Content-Length: 2\r\n\r\na",
        "Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n",
    ] {
        let (_, responses) = send(format!("POST / HTTP/1.1\r\n{rest}").as_bytes(), 1000).await;
        assert!(responses.ends_with("broken body"), "{responses}");
    }
}

#[tokio::test]
async fn gives_the_reason_for_a_refusal_also_in_a_pipeline() {
    let long = "a".repeat(70_000);
    for (sent, refusal) in [
        ("hello", Refusal::BrokenLine),
        ("GET /", Refusal::BrokenLine),
        ("\x16\x03\x01", Refusal::HttpsForHttp),
        ("PROXY TCP4 192.0.2.7 192.0.2.8 1 80", Refusal::UntrustedProxy),
        ("GET /a b HTTP/1.1", Refusal::BrokenHeader),
        ("GET / HTTP/1.1\r\nX A: b", Refusal::BrokenHeader),
        ("GET / HTTP/1.1\r\nContent-Length: a", Refusal::BrokenHeader),
        (&format!("GET /{long} HTTP/1.1"), Refusal::LongUrl),
        (&format!("GET / HTTP/1.1\r\nA: {long}"), Refusal::LargeHeader),
    ] {
        for before in 0..2 {
            let sent = format!("{}{sent}\r\n\r\n", "GET / HTTP/1.1\r\n\r\n".repeat(before));
            let (_, responses) = send(sent.as_bytes(), 4096).await;
            assert!(responses.ends_with(refusal.text()), "{refusal:?}: {responses}");
            assert_eq!(responses.matches("\r\n\r\n").count(), before + 1, "{responses}");
        }
    }
}

#[tokio::test]
async fn timed_out_connection_gets_408_only_within_a_header() {
    for (sent, end) in [
        ("\r\n", None),
        ("GET / HTTP/1.1\r\nA:", Some(Refusal::SlowHeader.text())),
        ("GET / HTTP/1.1\r\n\r\nGET", Some("served")),
    ] {
        let ((mut client, wire), mut responses) = (connect(1000), String::new());
        client.write_all(sent.as_bytes()).await.unwrap();
        wire.shared.is_overdue.store(true, Relaxed);
        tokio::spawn(serve_recording(wire));
        client.read_to_string(&mut responses).await.unwrap();
        assert_eq!(responses.split_once("\r\n\r\n").map(|it| it.1), end);
    }
}

#[tokio::test]
async fn bytes_sent_before_an_upgrade_pass_through_unchanged() {
    let ((mut client, wire), upgrade) = (connect(100_000), &Mutex::new(None));
    let early = b"\r\nGET /?\"\xfc HTTP/1.1\r\n".repeat(1000);
    client
        .write_all(b"GET /\xfc HTTP/1.1\r\nUpgrade: a\r\n\r\n")
        .await
        .unwrap();
    client.write_all(&early).await.unwrap();
    client.shutdown().await.unwrap();
    serve_requests(wire, |_, request| async move {
        *lock(upgrade) = Some(hyper::upgrade::on(request));
        answers::text(StatusCode::SWITCHING_PROTOCOLS, "")
    })
    .await;
    let (upgrade, mut got) = (lock(upgrade).take().unwrap(), Vec::new());
    TokioIo::new(upgrade.await.unwrap())
        .read_to_end(&mut got)
        .await
        .unwrap();
    assert!(got == early);
}

/// Appends a valid request, and returns its URL and its body.
fn add_request(rng: &mut Rng, sent: &mut Vec<u8>) -> (Vec<u8>, Vec<u8>) {
    const BODIES: [&[u8]; 4] = [b"GET /\xfc HTTP/1.1\r\n\r\n", b"0\r\n\r\n", b"\n", b"a"];
    let mut url = rng.pick(&["/", "/", "http://a/"]).as_bytes().to_vec();
    url.extend((0..rng.below(6)).map(|_| rng.pick(b"a/?\"<>`{\xc3\xbc\xff")));
    let parts: Vec<_> = (0..rng.below(3)).map(|_| *rng.pick(&BODIES)).collect();
    sent.extend(
        [
            rng.pick(&["GET ", "POST ", "\r\nPUT "]).as_bytes(),
            &url,
            b" HTTP/1.1\r\n",
        ]
        .concat(),
    );
    let body = parts.concat();
    if rng.once_in(2) {
        sent.extend(
            [
                format!("Content-Length: {}\r\n\r\n", body.len()).as_bytes(),
                &body,
            ]
            .concat(),
        );
    } else {
        sent.extend(b"Transfer-Encoding: chunked\r\n\r\n");
        for part in parts {
            sent.extend([format!("{:x}\r\n", part.len()).as_bytes(), part, b"\r\n"].concat());
        }
        sent.extend(rng.pick(&["0\r\n\r\n", "0;a\r\nA: b\r\n\r\n"]).bytes());
    }
    (url, body)
}

async fn read_by_hyper_alone(sent: &[u8]) -> Requests {
    let seen = &Mutex::default();
    let service = service_fn(|request: Request<Incoming>| async move {
        record(seen, request.map(|body| RequestBody::Http1(body, Arc::default()))).await;
        Ok::<_, Infallible>(Response::new(String::new()))
    });
    let stream = TokioIo::new(tokio::io::join(sent, tokio::io::sink()));
    // an error ends the list
    let _ = builder(Role::Http)
        .half_close(true)
        .serve_connection(stream, service)
        .await;
    lock(seen).clone()
}

/// A valid pipeline arrives as it was sent. In a damaged one, no request is found that hyper alone would not find.
#[test]
fn fuzz_pipelines() {
    // A brace is valid in the same places as the bytes that it replaces, and needs no second attempt.
    let ascii = |bytes: &[u8]| -> Vec<u8> {
        bytes
            .iter()
            .map(|it| if it.is_ascii() { *it } else { b'{' })
            .collect()
    };
    let bodies = |seen: Requests| -> Vec<_> { seen.iter().map(|(_, body)| ascii(body)).collect() };
    let runtime = crate::system::workers::runtime().unwrap();
    creel_fuzz::run(&[], |rng| {
        let (mut sent, size) = (Vec::new(), 1 + rng.below(400));
        let expected: Vec<_> = (0..=rng.below(4)).map(|_| add_request(rng, &mut sent)).collect();
        let (seen, responses) = runtime.block_on(send(&sent, size));
        let decoded = seen
            .into_iter()
            .map(|(url, body)| (percent_decode(url.as_bytes()).collect(), body));
        assert_eq!(decoded.collect::<Vec<_>>(), expected);
        assert_eq!(responses.matches("served").count(), expected.len());

        creel_fuzz::bytes(rng, &mut sent);
        let ours = bodies(runtime.block_on(send(&sent, size)).0);
        let hypers = bodies(runtime.block_on(read_by_hyper_alone(&ascii(&sent))));
        assert!(hypers.starts_with(&ours), "{}", sent.escape_ascii());
    });
}
