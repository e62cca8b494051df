//! Percent-encodes what clients leave raw in a URL and the `http` crate refuses, as in `?query=up{job="x"}`. That has to happen
//! before hyper or h2 read the bytes.

use bytes::Bytes;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, ReadBuf};

/// A short reference of HTTP/2 can stand for a long path. So the scan pauses until the reader has taken this much.
const MAX_MENDED_BYTES: usize = 128 << 10;

/// None if the target is fine as it is.
pub fn escape(target: &[u8]) -> Option<Vec<u8>> {
    if !target
        .iter()
        .any(|byte| matches!(byte, b'"' | b'<' | b'>' | b'`' | 0x80..))
    {
        return None;
    }
    let is_text = str::from_utf8(target).is_ok();
    let (mut escaped, mut in_query) = (Vec::with_capacity(target.len() + 16), false);
    for &byte in target {
        in_query |= byte == b'?';
        let is_refused = match byte {
            b'<' | b'>' => true,
            b'"' => in_query,
            b'`' => !in_query,
            _ => !byte.is_ascii() && !is_text,
        };
        match is_refused {
            true => escaped.extend(percent_encoding::percent_encode_byte(byte).bytes()),
            false => escaped.push(byte),
        }
    }
    (escaped.len() > target.len()).then_some(escaped)
}

/// What to do with the bytes that come next.
pub enum Step {
    /// So many stay as they are, also if they have not all come.
    Pass(usize),
    /// That cannot be told before more have come.
    Wait,
    /// The reader is not to have them yet. Nothing more is read until it has.
    Pause,
    Replace(usize, Vec<u8>),
}

/// Finds the targets of requests in a protocol's bytes.
pub trait Scan {
    fn step(&mut self, data: &[u8]) -> Step;
}

/// Bytes that need no change are not copied.
pub struct Mender<S> {
    pub scan: S,
    passing: usize,
    held: Vec<u8>,
    is_paused: bool,
    ready: Bytes,
}

impl<S: Scan> Mender<S> {
    /// The first `passing` bytes are not scanned.
    pub fn new(scan: S, passing: usize) -> Self {
        Self {
            scan,
            passing,
            held: Vec::new(),
            is_paused: false,
            ready: Bytes::new(),
        }
    }

    /// Whether bytes have come, or are known to come, that the reader has not got.
    pub fn has_more(&self) -> bool {
        self.passing > 0 || !self.held.is_empty() || !self.ready.is_empty()
    }

    pub fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Whoever ends a pause has to wake the reader.
    pub fn poll_read(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        context: &mut Context,
        into: &mut ReadBuf,
    ) -> Poll<io::Result<()>> {
        while self.ready.is_empty() {
            if std::mem::take(&mut self.is_paused) {
                self.ready = self.scan_on(&[]).unwrap_or_default().into();
                if self.is_paused && self.ready.is_empty() {
                    return Poll::Pending;
                }
                continue;
            }
            let start = into.filled().len();
            match ready!(Pin::new(&mut *stream).poll_read(context, into)) {
                // TLS has ended without close_notify. HTTP itself tells whether a request is whole.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
                read => read?,
            }
            let Some(mended) = self.mend(&into.filled()[start..]) else {
                return Poll::Ready(Ok(()));
            };
            into.set_filled(start);
            self.ready = mended.into();
        }
        into.put_slice(&self.ready.split_to(self.ready.len().min(into.remaining())));
        Poll::Ready(Ok(()))
    }

    /// What the reader gets instead of `read`; None: the same.
    pub fn mend(&mut self, read: &[u8]) -> Option<Vec<u8>> {
        match read {
            [] => Some(std::mem::take(&mut self.held)).filter(|held| !held.is_empty()),
            _ => self.scan_on(read),
        }
    }

    fn scan_on(&mut self, read: &[u8]) -> Option<Vec<u8>> {
        let mut joined = std::mem::take(&mut self.held);
        let was_held = !joined.is_empty();
        if was_held {
            joined.extend_from_slice(read);
        }
        let data = if was_held { &joined } else { read };
        let (mut at, mut copied, mut mended) = (0, 0, Vec::new());
        loop {
            let passed = self.passing.min(data.len() - at);
            (at, self.passing) = (at + passed, self.passing - passed);
            if at == data.len() {
                break;
            }
            let step = match mended.len() < MAX_MENDED_BYTES {
                true => self.scan.step(&data[at..]),
                false => Step::Pause,
            };
            self.is_paused = matches!(step, Step::Pause);
            match step {
                Step::Pass(length) => self.passing = length,
                // Without a copy, as the bytes may come one by one.
                Step::Wait | Step::Pause if was_held && at == 0 => {
                    self.held = joined;
                    return Some(Vec::new());
                }
                Step::Wait | Step::Pause => {
                    self.held = data[at..].to_vec();
                    break;
                }
                Step::Replace(length, replacement) => {
                    mended.extend_from_slice(&data[copied..at]);
                    mended.extend(replacement);
                    at += length;
                    copied = at;
                }
            }
        }
        (was_held || copied > 0 || at < data.len()).then(|| {
            mended.extend_from_slice(&data[copied..at]);
            mended
        })
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// What a reader gets if `input` comes in parts of this size.
    pub fn in_parts(mut mender: Mender<impl Scan>, input: &[u8], size: usize) -> Vec<u8> {
        let parts = input.chunks(size).chain([&[][..]]);
        parts
            .flat_map(|part| mender.mend(part).unwrap_or_else(|| part.to_vec()))
            .collect()
    }

    #[test]
    fn makes_each_visible_byte_acceptable_and_changes_no_other() {
        for byte in (0x21..=0x7e).chain(0x80..=0xff) {
            for target in [vec![b'/', byte], vec![b'/', b'?', byte]] {
                let is_accepted = |target: &[u8]| hyper::Uri::try_from(target).is_ok();
                assert_eq!(escape(&target).is_none(), is_accepted(&target), "{target:?}");
                assert!(
                    escape(&target).is_none_or(|escaped| is_accepted(&escaped)),
                    "{target:?}"
                );
            }
        }
        assert_eq!(escape("/bücher?q=ü".as_bytes()), None);
    }
}
