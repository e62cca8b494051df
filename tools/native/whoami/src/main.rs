//! `whoami`: a small static HTTP server that answers who it is and who asks. The image that demonstrations, tests and
//! benches run. Paths: `/` the answer, `/bytes/N` N bytes, `/slow/MS` the answer after MS milliseconds, `/exit/CODE`
//! ends the process, `/env/NAME` a variable, `/busy/MS` the answer after so much processor time. Port: $PORT, or 8080.
//! It answers each UDP datagram to that port with its hostname.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use std::{env, fs, process, thread};

static BUSY: AtomicUsize = AtomicUsize::new(0);
/// Connections on which more requests may come.
static KEPT: AtomicUsize = AtomicUsize::new(0);
static STOPPING: AtomicBool = AtomicBool::new(false);

fn main() {
    let port: u16 = env::var("PORT")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(8080);
    exit_on_signals();
    let listener = TcpListener::bind(&any_address(port)[..]).unwrap_or_else(|error| {
        eprintln!("whoami: cannot listen on port {port}: {error}");
        process::exit(1);
    });
    thread::spawn(move || answer_datagrams(port));
    println!("whoami: {} listens on port {port}", hostname());
    for stream in listener.incoming().flatten() {
        let spawned = thread::Builder::new().stack_size(64 * 1024).spawn(move || {
            let _ = serve(stream);
        });
        if let Err(error) = spawned {
            eprintln!("whoami: {error}");
        }
    }
}

/// All addresses of both versions of IP, or else of IPv4.
fn any_address(port: u16) -> [SocketAddr; 2] {
    [
        (Ipv6Addr::UNSPECIFIED, port).into(),
        (Ipv4Addr::UNSPECIFIED, port).into(),
    ]
}

fn canonical(address: SocketAddr) -> SocketAddr {
    (address.ip().to_canonical(), address.port()).into()
}

fn answer_datagrams(port: u16) {
    let mut buffer = [0; 512];
    match UdpSocket::bind(&any_address(port)[..]) {
        Err(error) => eprintln!("whoami: cannot receive datagrams on port {port}: {error}"),
        Ok(socket) => loop {
            if let Ok((_, client)) = socket.recv_from(&mut buffer) {
                let _ = socket.send_to(hostname().as_bytes(), client);
            }
        },
    }
}

/// SIGTERM and SIGINT end the process once requests under way are answered and none has come for a moment, or after eight
/// seconds. Clients are asked to close their connections; unused ones end after five seconds.
fn exit_on_signals() {
    // SAFETY: the set lives on this stack while the calls read it; blocked before any thread starts.
    let set = unsafe {
        let mut set: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&mut set);
        libc::sigaddset(&mut set, libc::SIGTERM);
        libc::sigaddset(&mut set, libc::SIGINT);
        libc::pthread_sigmask(libc::SIG_BLOCK, &set, std::ptr::null_mut());
        set
    };
    thread::spawn(move || {
        let mut signal = 0;
        // SAFETY: both pointers are to locals.
        unsafe { libc::sigwait(&set, &mut signal) };
        STOPPING.store(true, Ordering::SeqCst);
        // a connection that was just made may not have been looked at yet
        let mut quiet = 0;
        for turn in 0..800 {
            let expected = if turn < 500 {
                KEPT.load(Ordering::SeqCst)
            } else {
                0
            };
            quiet = if BUSY.load(Ordering::SeqCst) + expected == 0 {
                quiet + 1
            } else {
                0
            };
            if quiet > 10 {
                break;
            }
            thread::sleep(Duration::from_millis(10));
        }
        process::exit(0);
    });
}

fn serve(stream: TcpStream) -> std::io::Result<()> {
    stream.set_read_timeout(Some(Duration::from_secs(60)))?;
    stream.set_nodelay(true)?;
    let mut reader = BufReader::new(stream.try_clone()?);
    let mut kept = false;
    loop {
        let mut request = String::new();
        let received = (&mut reader).take(8192).read_line(&mut request);
        if kept {
            KEPT.fetch_sub(1, Ordering::SeqCst);
        }
        if received? == 0 {
            return Ok(());
        }
        BUSY.fetch_add(1, Ordering::SeqCst);
        let answered = answer(&stream, &mut reader, &request);
        kept = matches!(answered, Ok(true));
        if kept {
            KEPT.fetch_add(1, Ordering::SeqCst);
        }
        BUSY.fetch_sub(1, Ordering::SeqCst);
        if !answered? {
            return Ok(());
        }
    }
}

/// Answers one request; whether the connection goes on.
fn answer(stream: &TcpStream, reader: &mut BufReader<TcpStream>, request: &str) -> std::io::Result<bool> {
    let mut keep = request.trim_end().ends_with("HTTP/1.1");
    loop {
        let mut header = String::new();
        if reader.take(8192).read_line(&mut header)? == 0 {
            return Ok(false);
        }
        let header = header.trim_end().to_ascii_lowercase();
        if header.is_empty() {
            break;
        }
        if header == "connection: close" {
            keep = false;
        }
    }
    let path = request.split(' ').nth(1).unwrap_or("/");
    let mut parts = path.trim_start_matches('/').splitn(2, '/');
    let (word, value) = (parts.next().unwrap_or(""), parts.next().unwrap_or(""));
    let number = value.parse::<u64>().unwrap_or(0);
    let body = match word {
        "bytes" => vec![b'x'; number.min(1 << 30) as usize],
        "exit" => process::exit(number as i32),
        "env" => env::var(value).unwrap_or_default().into_bytes(),
        "busy" => {
            let end = processor_time() + Duration::from_millis(number.min(60_000));
            while processor_time() < end {}
            introduction(stream)?
        }
        "slow" => {
            thread::sleep(Duration::from_millis(number.min(60_000)));
            introduction(stream)?
        }
        _ => introduction(stream)?,
    };
    keep &= !STOPPING.load(Ordering::SeqCst);
    let connection = if keep { "keep-alive" } else { "close" };
    let head = format!(
        "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: {}\r\nConnection: {connection}\r\n\r\n",
        body.len()
    );
    let mut stream = stream;
    stream.write_all(head.as_bytes())?;
    stream.write_all(&body)?;
    Ok(keep)
}

fn introduction(stream: &TcpStream) -> std::io::Result<Vec<u8>> {
    let task = env::var("TASK").unwrap_or_default();
    let node = env::var("NODE").unwrap_or_default();
    Ok(format!(
        "hostname: {}\ntask: {task}\nnode: {node}\nclient: {}\naddress: {}\n",
        hostname(),
        canonical(stream.peer_addr()?),
        canonical(stream.local_addr()?)
    )
    .into_bytes())
}

fn hostname() -> String {
    fs::read_to_string("/proc/sys/kernel/hostname")
        .map(|name| name.trim().to_owned())
        .unwrap_or_default()
}

/// What this thread has used so far.
fn processor_time() -> Duration {
    // SAFETY: zeros are a valid time, and the call writes only to it.
    let time = unsafe {
        let mut time: libc::timespec = std::mem::zeroed();
        libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &mut time);
        time
    };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
