//! The integers and strings of HPACK (RFC 7541). None stands for what cannot be read.

/// The symbols of the Huffman code, which is canonical, by the length of their codes.
const SYMBOLS: [(u32, &[u8]); 21] = [
    (5, b"012aceiost"),
    (6, b" %-./3456789=A_bdfghlmnpru"),
    (7, b":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz"),
    (8, b"&*,;XZ"),
    (10, b"!\"()?"),
    (11, b"'+|"),
    (12, b"#>"),
    (13, b"\0$@[]~"),
    (14, b"^}"),
    (15, b"<`{"),
    (19, b"\\\xc3\xd0"),
    (20, b"\x80\x82\x83\xa2\xb8\xc2\xe0\xe2"),
    (21, b"\x99\xa1\xa7\xac\xb0\xb1\xb3\xd1\xd8\xd9\xe3\xe5\xe6"),
    (
        22,
        b"\x81\x84\x85\x86\x88\x92\x9a\x9c\xa0\xa3\xa4\xa9\xaa\xad\xb2\xb5\xb9\xba\xbb\xbd\xbe\xc4\
        \xc6\xe4\xe8\xe9",
    ),
    (
        23,
        b"\x01\x87\x89\x8a\x8b\x8c\x8d\x8f\x93\x95\x96\x97\x98\x9b\x9d\x9e\xa5\xa6\xa8\xae\xaf\xb4\
        \xb6\xb7\xbc\xbf\xc5\xe7\xef",
    ),
    (24, b"\x09\x8e\x90\x91\x94\x9f\xab\xce\xd7\xe1\xec\xed"),
    (25, b"\xc7\xcf\xea\xeb"),
    (
        26,
        b"\xc0\xc1\xc8\xc9\xca\xcd\xd2\xd5\xda\xdb\xee\xf0\xf2\xf3\xff",
    ),
    (
        27,
        b"\xcb\xcc\xd3\xd4\xd6\xdd\xde\xdf\xf1\xf4\xf5\xf6\xf7\xf8\xfa\xfb\xfc\xfd\xfe",
    ),
    (
        28,
        b"\x02\x03\x04\x05\x06\x07\x08\x0b\x0c\x0e\x0f\x10\x11\x12\x13\x14\x15\x17\x18\x19\x1a\x1b\
        \x1c\x1d\x1e\x1f\x7f\xdc\xf9",
    ),
    (30, b"\x0a\x0d\x16"),
];

pub fn integer(block: &mut &[u8], bits: u32) -> Option<usize> {
    let full = (1 << bits) - 1;
    let mut value = usize::from(*block.split_off_first()?) & full;
    if value < full {
        return Some(value);
    }
    for shift in [0, 7, 14, 21] {
        let byte = *block.split_off_first()?;
        value += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

/// Whether it is in the Huffman code, and its bytes.
pub fn string<'a>(block: &mut &'a [u8]) -> Option<(bool, &'a [u8])> {
    let is_coded = *block.first()? >= 0x80;
    let length = integer(block, 7)?;
    Some((is_coded, block.split_off(..length)?))
}

/// `kind` has the other bits of the first byte.
pub fn write_integer(into: &mut Vec<u8>, kind: u8, bits: u32, value: usize) {
    let full = (1 << bits) - 1;
    into.push(kind | value.min(full) as u8);
    let Some(mut rest) = value.checked_sub(full) else {
        return;
    };
    while rest >= 0x80 {
        into.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    into.push(rest as u8);
}

/// The codes of all symbols that may need an escape begin with seven ones.
pub fn may_have_long_code(coded: &[u8]) -> bool {
    coded.windows(2).any(|pair| {
        let bits = u16::from_be_bytes([pair[0], pair[1]]);
        let two = bits & (bits << 1);
        let four = two & (two << 2);
        four & (four << 3) != 0
    })
}

pub fn decode(coded: &[u8]) -> Option<Vec<u8>> {
    let (mut text, mut bytes) = (Vec::with_capacity(coded.len() * 8 / 5), coded.iter());
    // The next `count` bits are the highest ones.
    let (mut bits, mut count) = (0u64, 0);
    loop {
        while count <= 56
            && let Some(byte) = bytes.next()
        {
            bits |= u64::from(*byte) << (56 - count);
            count += 8;
        }
        if count < 8 && bits.leading_ones() >= count {
            return Some(text);
        }
        let (mut first, mut before) = (0u64, 0);
        let (length, symbol) = SYMBOLS.iter().find_map(|&(length, symbols)| {
            first <<= length - before;
            let index = (bits >> (64 - length)) - first;
            (first, before) = (first + symbols.len() as u64, length);
            Some((length, *symbols.get(index as usize)?))
        })?;
        count = count.checked_sub(length)?;
        bits <<= length;
        text.push(symbol);
    }
}
