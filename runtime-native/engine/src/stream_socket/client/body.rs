//! The framing of HTTP/1.1 bodies, on connections whose headers creeld has handled.

use std::io::{self, BufRead, IoSlice, Read, Write};

/// The longest line with the size of a chunk, including extensions.
const MAX_LINE: u64 = 16 << 10;

/// The content of a request's body. One that is cut off fails to read, wherever it ends.
pub(super) struct Body<R> {
    pub(super) reader: R,
    /// What is left of the chunk, or of the whole body.
    left: u64,
    next: Next,
}

/// What follows the bytes that are left.
#[derive(PartialEq)]
enum Next {
    Unframed,
    ChunkSize,
    ChunkEnd,
    End,
}

impl<R: BufRead> Body<R> {
    pub(super) fn until_end(reader: R) -> Self {
        Self::new(reader, 0, Next::Unframed)
    }

    pub(super) fn chunked(reader: R) -> Self {
        Self::new(reader, 0, Next::ChunkSize)
    }

    pub(super) fn of_length(reader: R, length: u64) -> Self {
        Self::new(reader, length, Next::End)
    }

    fn new(reader: R, left: u64, next: Next) -> Self {
        Self { reader, left, next }
    }

    fn line(&mut self) -> io::Result<Vec<u8>> {
        let mut line = Vec::new();
        let size = (&mut self.reader).take(MAX_LINE).read_until(b'\n', &mut line)?;
        match line.last() {
            Some(b'\n') => Ok(line),
            _ if size as u64 == MAX_LINE => Err(malformed()),
            _ => Err(cut_off()),
        }
    }

    fn begin_chunk(&mut self) -> io::Result<()> {
        if self.next == Next::ChunkEnd && self.line()? != b"\r\n" {
            return Err(malformed());
        }
        let line = self.line()?;
        // httparse takes a line without digits for the last chunk.
        let (true, Ok(httparse::Status::Complete((_, size)))) =
            (line[0].is_ascii_hexdigit(), httparse::parse_chunk_size(&line))
        else {
            return Err(malformed());
        };
        self.left = size;
        self.next = if size == 0 { Next::End } else { Next::ChunkEnd };
        // Until the trailers have been read, the client may be sending.
        while size == 0 && self.line()? != b"\r\n" {}
        Ok(())
    }
}

impl<R: BufRead> Read for Body<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.next {
            Next::Unframed => return self.reader.read(buffer),
            Next::ChunkSize | Next::ChunkEnd if self.left == 0 => self.begin_chunk()?,
            _ => {}
        }
        let wanted = self.left.min(buffer.len() as u64) as usize;
        if wanted == 0 {
            return Ok(0);
        }
        let size = self.reader.read(&mut buffer[..wanted])?;
        self.left -= size as u64;
        if size == 0 { Err(cut_off()) } else { Ok(size) }
    }
}

/// Writes a chunk of a response, but never the empty one that ends it.
pub(super) fn write_chunk(out: &mut impl Write, data: &[u8]) -> io::Result<()> {
    if data.is_empty() {
        return Ok(());
    }
    let size = format!("{:x}\r\n", data.len());
    let mut parts = [size.as_bytes(), data, b"\r\n"].map(IoSlice::new);
    let mut parts = &mut parts[..];
    while !parts.is_empty() {
        match out.write_vectored(parts)? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            sent => IoSlice::advance_slices(&mut parts, sent),
        }
    }
    Ok(())
}

fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the request has an invalid chunk")
}

fn cut_off() -> io::Error {
    let text = "the client disconnected before the end of the request";
    io::Error::new(io::ErrorKind::UnexpectedEof, text)
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use super::*;

    fn content(mut body: impl Read) -> io::Result<String> {
        let mut text = String::new();
        body.read_to_string(&mut text).map(|_| text)
    }

    const CHUNKS: &[u8] = b"3\r\none\r\nA;name=value\r\n\r\n0\r\n\r\ntwo\r\n0\r\nTrailer: 1\r\n\r\n";

    #[test]
    fn chunks_may_arrive_in_any_pieces() {
        for size in 1..CHUNKS.len() {
            let body = Body::chunked(BufReader::with_capacity(size, CHUNKS));
            assert_eq!(content(body).unwrap(), "one\r\n0\r\n\r\ntwo");
        }
    }

    #[test]
    fn a_body_that_is_cut_off_is_an_error() {
        for size in 0..CHUNKS.len() {
            let error = content(Body::chunked(&CHUNKS[..size])).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof, "{size}");
        }
        assert!(content(Body::of_length(&b"abc"[..], 4)).is_err());
        assert_eq!(content(Body::of_length(&b"abc"[..], 2)).unwrap(), "ab");
    }

    #[test]
    fn invalid_chunks_are_an_error() {
        let long = format!("1;{}\r\n", "x".repeat(20_000));
        for text in [
            "x\r\n",
            "\r\n\r\n",
            "1\r\nab\r\n0\r\n\r\n",
            "11111111111111111\r\n",
            &long,
        ] {
            let error = content(Body::chunked(text.as_bytes())).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{text:.30}");
        }
    }

    #[test]
    fn an_empty_write_does_not_end_the_response() {
        let mut out = Vec::new();
        write_chunk(&mut out, b"").unwrap();
        write_chunk(&mut out, b"0123456789").unwrap();
        assert_eq!(out, b"a\r\n0123456789\r\n");
    }
}
