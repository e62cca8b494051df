//! The zstd and gzip encoders, and which of them a client accepts.

use crate::protocol::headers::tokens;
use bytes::Bytes;
use flate2::write::GzEncoder;
use hyper::header::{ACCEPT_ENCODING, HeaderMap};
use std::io::{self, Write};
use tokio::sync::{Semaphore, SemaphorePermit};

const GZIP_LEVEL: u32 = 4;
const ZSTD_LEVEL: i32 = 3;
const ZSTD_WINDOW_LOG: u32 = 16;

/// Each takes up to a megabyte. Further answers pass as they are.
static COMPRESSORS: Semaphore = Semaphore::const_new(128);

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Coding {
    Zstd,
    Gzip,
}

impl Coding {
    pub fn name(self) -> &'static str {
        match self {
            Self::Zstd => "zstd",
            Self::Gzip => "gzip",
        }
    }

    /// The one that the client likes best.
    pub fn accepted(fields: &HeaderMap) -> Option<Self> {
        let weight = |coding: Self| {
            let mut offers = tokens(fields, ACCEPT_ENCODING).flat_map(str::from_utf8);
            let weight = offers.find_map(|offer| {
                let (name, weight) = offer.split_once(';').unwrap_or((offer, "q=1"));
                name.trim().eq_ignore_ascii_case(coding.name()).then_some(weight)
            });
            weight
                .and_then(|it| it.split_once('=')?.1.trim().parse::<f32>().ok())
                .unwrap_or(0.0)
        };
        let (zstd, gzip) = (weight(Self::Zstd), weight(Self::Gzip));
        (zstd.max(gzip) > 0.0).then_some(if zstd >= gzip { Self::Zstd } else { Self::Gzip })
    }
}

pub struct Compressor {
    encoder: Encoder,
    pub has_ended: bool,
    _turn: SemaphorePermit<'static>,
}

enum Encoder {
    Zstd(Box<zstd::Encoder<'static, Vec<u8>>>),
    Gzip(Box<GzEncoder<Vec<u8>>>),
}

impl Compressor {
    pub fn new(coding: Coding) -> Option<Self> {
        let turn = COMPRESSORS.try_acquire().ok()?;
        let encoder = match coding {
            Coding::Gzip => Encoder::Gzip(Box::new(GzEncoder::new(
                Vec::new(),
                flate2::Compression::new(GZIP_LEVEL),
            ))),
            Coding::Zstd => {
                let mut encoder = zstd::Encoder::new(Vec::new(), ZSTD_LEVEL).ok()?;
                encoder.window_log(ZSTD_WINDOW_LOG).ok()?;
                Encoder::Zstd(Box::new(encoder))
            }
        };
        Some(Self {
            encoder,
            has_ended: false,
            _turn: turn,
        })
    }

    /// All that a client needs to read `data`.
    pub fn compress(&mut self, data: &[u8], is_last: bool) -> io::Result<Bytes> {
        self.has_ended = is_last;
        let written = match &mut self.encoder {
            Encoder::Zstd(encoder) => {
                encoder.write_all(data)?;
                if is_last {
                    encoder.do_finish()
                } else {
                    encoder.flush()
                }?;
                encoder.get_mut()
            }
            Encoder::Gzip(encoder) => {
                encoder.write_all(data)?;
                if is_last {
                    encoder.try_finish()
                } else {
                    encoder.flush()
                }?;
                encoder.get_mut()
            }
        };
        Ok(std::mem::take(written).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;

    #[test]
    fn picks_the_clients_preferred_encoding() {
        for (offers, coding) in [
            ("gzip, deflate, br, zstd", Some(Coding::Zstd)),
            ("zstd;q=0.5, GZIP", Some(Coding::Gzip)),
            ("gzip; q=0, br", None),
            ("identity", None),
        ] {
            let fields = HeaderMap::from_iter([(ACCEPT_ENCODING, offers.parse().unwrap())]);
            assert_eq!(Coding::accepted(&fields), coding, "{offers}");
        }
    }

    #[test]
    fn each_chunk_is_flushed_and_decodable() {
        for coding in [Coding::Zstd, Coding::Gzip] {
            let decoder = |packed: Vec<u8>| -> Box<dyn Read> {
                match coding {
                    Coding::Zstd => Box::new(zstd::Decoder::new(io::Cursor::new(packed)).unwrap()),
                    Coding::Gzip => Box::new(flate2::read::GzDecoder::new(io::Cursor::new(packed))),
                }
            };
            let mut compressor = Compressor::new(coding).unwrap();
            let (mut packed, mut first) = (compressor.compress(b"one", false).unwrap().to_vec(), [0; 3]);
            decoder(packed.clone()).read_exact(&mut first).unwrap();
            assert_eq!(&first, b"one");
            packed.extend(compressor.compress(b"two", true).unwrap());
            assert_eq!(io::read_to_string(decoder(packed)).unwrap(), "onetwo");
        }
    }
}
