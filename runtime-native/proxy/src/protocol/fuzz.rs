//! Properties of the parsers that read what clients send. runtime-native/fuzz/README.md says how to run them for longer.

use super::origin::Origin;
use super::paths::{self, Found};
use super::{headers, proxy_protocol, urls};
use crate::config::Subnets;
use crate::counters::connections::Connections;
use crate::system::sockets::Role;
use bytes::Bytes;
use creel_fuzz::Rng;
use hyper::Uri;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::percent_decode;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::pin;
use std::task::{Context, Poll, Waker};

/// Up to `most` of the words, which spaces separate. The result is sometimes damaged.
fn text(rng: &mut Rng, words: &str, most: usize) -> Vec<u8> {
    let words: Vec<_> = words.split(' ').collect();
    let mut text = (0..=rng.below(most))
        .flat_map(|_| rng.pick(&words).bytes())
        .collect();
    if rng.once_in(5) {
        creel_fuzz::bytes(rng, &mut text);
    }
    text
}

fn address(rng: &mut Rng) -> IpAddr {
    match rng.below(3) {
        0 => Ipv4Addr::new(10, 0, 0, rng.any() as u8).into(),
        1 => Ipv4Addr::from_bits(rng.any() as u32).into(),
        _ => Ipv6Addr::from_bits(1 << 125 | u128::from(rng.any()) << rng.below(60)).into(),
    }
}

/// The client and the length of the header; none if it is refused.
fn read_proxy_header(sent: &[u8], is_text: bool) -> Option<(Option<IpAddr>, usize)> {
    let (mut rest, context) = (sent, &mut Context::from_waker(Waker::noop()));
    let polled = match is_text {
        true => pin!(proxy_protocol::from_text(&mut rest)).poll(context),
        false => pin!(proxy_protocol::from_binary(&mut rest)).poll(context),
    };
    let Poll::Ready(client) = polled else {
        panic!("a slice is always ready")
    };
    Some((client.ok()?, sent.len() - rest.len()))
}

/// A header gives its client and ends where the specification says. No part of one is accepted.
#[test]
fn fuzz_proxy_protocol() {
    creel_fuzz::run(&[11252377352932123], |rng| {
        let (client, is_text) = (address(rng), rng.once_in(2));
        let (version, family, octets) = match client {
            IpAddr::V4(it) => (4, 0x11, it.octets().to_vec()),
            IpAddr::V6(it) => (6, 0x21, it.octets().to_vec()),
        };
        let mut sent = if is_text {
            let server = if client.is_ipv4() { "192.0.2.1" } else { "::1" };
            format!(
                "PROXY TCP{version} {client} {server} {} 443\r\n",
                rng.any() as u16
            )
            .into_bytes()
        } else {
            let rest = vec![0; octets.len() + 4 + rng.below(300)];
            let length = ((octets.len() + rest.len()) as u16).to_be_bytes();
            [
                &b"\r\n\r\n\0\r\nQUIT\n\x21"[..],
                &[family],
                &length,
                &octets,
                &rest,
            ]
            .concat()
        };
        let length = sent.len();
        sent.extend(b"GET / HTTP/1.1\r\n\r\n");
        assert_eq!(read_proxy_header(&sent, is_text), Some((Some(client), length)));
        assert_eq!(read_proxy_header(&sent[..rng.below(length)], is_text), None);

        creel_fuzz::bytes(rng, &mut sent);
        let Some((client, length)) = read_proxy_header(&sent, is_text) else {
            return;
        };
        if is_text {
            assert_eq!(sent.windows(2).position(|it| it == b"\r\n"), Some(length - 2));
            assert!(length <= 107);
        } else {
            assert_eq!(length, 16 + usize::from(u16::from_be_bytes([sent[14], sent[15]])));
            let addresses = client.map_or(0, |it| if it.is_ipv4() { 12 } else { 36 });
            assert!(length >= 16 + addresses, "{}", sent.escape_ascii());
        }
    });
}

/// Whatever a client claims, a task gets the address and the scheme that the first trusted proxy saw.
#[test]
fn fuzz_forwarded_headers() {
    const NAMES: &str = "x-forwarded-for x_forwarded_for x.forwarded-for x-forwarded-proto x_forwarded_proto x-forwarded-host \
        x-real-ip x_real_ip forwarded proxy creel-task creel_route connection";
    const VALUES: &str = "10.0.0.1 192.0.2.7 , , \t ::1 [ ] :80 \" https x-forwarded-for x-real-ip host";
    let connections: &Connections = Box::leak(Box::new(Connections::new(100)));
    let trusted = Subnets::try_from(vec!["10.0.0.0/8".to_owned()]).unwrap();
    creel_fuzz::run(&[], |rng| {
        let mut fields = HeaderMap::new();
        for _ in 0..rng.below(6) {
            let name = HeaderName::from_bytes(&text(rng, NAMES, 1));
            if let (Ok(name), Ok(value)) = (name, HeaderValue::from_bytes(&text(rng, VALUES, 5))) {
                fields.append(name, value);
            }
        }
        let client = std::iter::repeat_with(|| address(rng))
            .find(|it| !trusted.contains(*it))
            .unwrap();
        let (mut peer, proxies) = (client, rng.below(3));
        for hop in 0..proxies {
            let mut value = match (peer, rng.below(3)) {
                (IpAddr::V4(it), 0) => it.to_ipv6_mapped().to_string(),
                (_, 1) => SocketAddr::new(peer, 1234).to_string(),
                _ => peer.to_string(),
            }
            .into_bytes();
            // A proxy adds a field, or joins all into one.
            if rng.once_in(2) {
                let earlier = fields
                    .get_all("x-forwarded-for")
                    .iter()
                    .map(HeaderValue::as_bytes);
                value = earlier.chain([&value[..]]).collect::<Vec<_>>().join(&b", "[..]);
                fields.remove("x-forwarded-for");
            }
            fields.append("x-forwarded-for", value.try_into().unwrap());
            fields.append("x-forwarded-proto", HeaderValue::from_static("http"));
            peer = [10, 1, 0, hop as u8].into();
        }
        let connection = connections.admit(Role::Http, peer, proxies > 0).unwrap();
        let origin = Origin::of(&fields, &connection, false, &trusted);
        assert_eq!((origin.client, origin.is_secure), (client, false));
        headers::prepare_request(&mut fields, true);
        origin.write(&mut fields, &connection, HeaderValue::from_static("a"));
        let as_cgi = |variable: &str| -> Vec<_> {
            let is_named = |name: &str| name.replace(|it: char| !it.is_alphanumeric(), "_") == variable;
            fields
                .iter()
                .filter(|it| is_named(it.0.as_str()))
                .map(|it| it.1)
                .collect()
        };
        assert_eq!(as_cgi("x_forwarded_for"), [&client.to_string()]);
        assert_eq!(as_cgi("x_real_ip"), [&client.to_string()]);
        assert_eq!(as_cgi("x_forwarded_proto"), ["http"]);
        assert!(proxies > 0 || as_cgi("x_forwarded_host") == ["a"]);
        for variable in ["forwarded", "proxy", "creel_task", "creel_route", "connection"] {
            assert!(as_cgi(variable).is_empty(), "{variable}");
        }
    });
}

/// A task that builds a URL from an accepted `Host` gets the host that chose the route.
#[test]
fn fuzz_hosts() {
    creel_fuzz::run(&[7289043893092375], |rng| {
        let sent = text(rng, "a B.example . : :80 [::1] [0::A] [ ] @ / ? # _ - %41", 4);
        let name = HeaderValue::from_bytes(&sent)
            .ok()
            .and_then(|it| headers::host_name(&it));
        let Some(name) = name.filter(|name| !name.is_empty()) else {
            return;
        };
        let sent = str::from_utf8(&sent).unwrap();
        let url: Uri = format!("http://{sent}/path").parse().expect(sent);
        let host = url.host().unwrap().to_lowercase();
        let host = match host.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
            Ok(address) => format!("[{address}]"),
            Err(_) => host.strip_suffix('.').unwrap_or(&host).to_owned(),
        };
        assert_eq!((host, url.path()), (name, "/path"), "{sent}");
    });
}

/// The segments that a server finds which has a random choice of the known habits, in a random order.
fn read_path(rng: &mut Rng, path: &str) -> Vec<String> {
    let mut habits: Vec<fn(&str) -> String> = vec![
        |path| percent_decode(path.as_bytes()).decode_utf8_lossy().into(),
        |path| path.replace('\\', "/"),
        |path| path.to_ascii_lowercase(),
        |path| path.split('\0').next().unwrap().into(),
        |path| {
            path.split('/')
                .map(|it| it.split(';').next().unwrap())
                .collect::<Vec<_>>()
                .join("/")
        },
    ];
    let (mut path, mut segments) = (path.to_owned(), Vec::new());
    for _ in 0..=rng.below(habits.len()) {
        path = habits.swap_remove(rng.below(habits.len()))(&path);
    }
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            name => segments.push(name.to_owned()),
        }
    }
    segments
}

/// However a task reads a path, it stays within its route and outside the protected ones.
#[test]
fn fuzz_paths() {
    const ROUTES: [(&str, bool); 4] = [
        ("/api/keys", true),
        ("/admin", true),
        ("/api", false),
        ("/", false),
    ];
    const WORDS: &str =
        "/ / /admin /api /keys api admin ADMIN %61dmin x . .. %2e %2F \\ %5c ; ; %3B %00 % %ff";
    creel_fuzz::run(&[3379270520931097], |rng| {
        for _ in 0..20 {
            let path = format!("/{}", String::from_utf8_lossy(&text(rng, WORDS, 8)));
            let Found::Route(index) = paths::find(ROUTES.into_iter(), &path) else {
                continue;
            };
            let read = format!("/{}/", read_path(rng, &path).join("/"));
            let is_in = |prefix: &str| prefix == "/" || read.starts_with(&format!("{prefix}/"));
            assert!(is_in(ROUTES[index].0), "{path} leaves its route as {read}");
            for (prefix, is_protected) in &ROUTES[..index] {
                assert!(!(*is_protected && is_in(prefix)), "{path} is read as {read}");
            }
        }
    });
}

/// Each target is refused with a reason, or becomes a valid URL that means the same.
#[test]
fn fuzz_urls() {
    urls::install();
    creel_fuzz::run(&[], |rng| {
        let start = rng.pick(&["/", "/", "", "http://"]).as_bytes();
        let sent = [start, &text(rng, "/ ? # a \" < > ` % %2 %22 ü { [ @ :", 8)].concat();
        let uri = Uri::from_maybe_shared(Bytes::from(sent.clone())).unwrap();
        if !sent.starts_with(b"/") {
            return;
        }
        let meant = sent.split(|byte| *byte == b'#').next().unwrap();
        let is_visible = meant.iter().all(|byte| *byte != b' ' && !byte.is_ascii_control());
        assert_eq!(
            urls::refusal(&uri).is_none(),
            is_visible,
            "{}",
            sent.escape_ascii()
        );
        assert!(!is_visible || percent_decode(uri.to_string().as_bytes()).eq(percent_decode(meant)));
    });
}
