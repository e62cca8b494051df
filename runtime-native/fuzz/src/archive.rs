use tar::{Builder, EntryType, Header};

use crate::Rng;

const KINDS: [u8; 12] = *b"0123456S1LKx";

/// An archive of a few entries, many of which lead somewhere else. `outside` is where none of them may come.
pub fn archive(rng: &mut Rng, outside: &str) -> Vec<u8> {
    let up = format!("../../../../../../../..{outside}/victim");
    let far = format!("{outside}/victim");
    let long = "d/".repeat(300);
    let names = [
        "a",
        "b",
        "a/b",
        "b/a",
        "a/b/c",
        ".",
        "./",
        "/",
        "..",
        "a/..",
        "a/../b",
        ".wh.a",
        "a/.wh.b",
        ".wh..wh..opq",
        ".wh..",
        ".wh.",
        ".wh..wh.plnk/x",
        "link",
        "link/x",
        "link/victim",
        "",
        "\u{1f512}",
        &up,
        &far,
        &long,
    ];
    let targets = [
        ".",
        "..",
        "/",
        "a",
        "../a",
        "link",
        outside,
        &up,
        &far,
        "/proc/self/root",
        "",
    ];
    let mut tar = Builder::new(Vec::new());
    for _ in 0..=rng.below(12) {
        let mut header = Header::new_ustar();
        let kind = *rng.pick(&KINDS);
        header.set_entry_type(EntryType::new(kind));
        let name = names[rng.below(names.len())];
        let target = targets[rng.below(targets.len())];
        let fields = header.as_ustar_mut().unwrap();
        fill(&mut fields.name, name);
        fill(&mut fields.linkname, target);
        header.set_mode([0o644, 0o4755, 0o1777, 0, 0o7777][rng.below(5)]);
        header.set_uid(rng.below(3) as u64 * 1000);
        header.set_gid(0);
        header.set_mtime(rng.any() >> rng.below(64));
        let numbers = [(0, 0), (1, 3), (8, 0), (u32::MAX >> 11, u32::MAX >> 11)];
        let (major, minor) = *rng.pick(&numbers);
        header.set_device_major(major).unwrap();
        header.set_device_minor(minor).unwrap();
        let data = content(rng, kind, &[name, target, &up, &far]);
        header.set_size(data.len() as u64);
        header.set_cksum();
        tar.append(&header, &data[..]).unwrap();
    }
    let mut bytes = tar.into_inner().unwrap();
    if rng.once_in(2) {
        crate::bytes(rng, &mut bytes);
        if rng.once_in(2) {
            fix_checksums(&mut bytes);
        }
    }
    bytes
}

fn fill(field: &mut [u8], value: &str) {
    let n = field.len().min(value.len());
    field[..n].copy_from_slice(&value.as_bytes()[..n]);
}

fn content(rng: &mut Rng, kind: u8, words: &[&str]) -> Vec<u8> {
    const KEYS: [&str; 14] = [
        "path",
        "linkpath",
        "size",
        "uid",
        "gid",
        "mtime",
        "GNU.sparse.name",
        "GNU.sparse.realsize",
        "GNU.sparse.major",
        "GNU.sparse.map",
        "GNU.sparse.offset",
        "GNU.sparse.numbytes",
        "SCHILY.xattr.trusted.overlay.opaque",
        "SCHILY.xattr.user.x",
    ];
    const VALUES: [&str; 9] = [
        "",
        "0",
        "1",
        "y",
        "-1",
        "18446744073709551615",
        "0,5,10",
        "5,18446744073709551615",
        "1.5",
    ];
    if kind != b'x' {
        return match rng.below(3) {
            0 => Vec::new(),
            1 => rng.pick(words).as_bytes().to_vec(),
            _ => vec![rng.any() as u8; rng.below(3000)],
        };
    }
    let mut records = String::new();
    for _ in 0..=rng.below(4) {
        let value = if rng.once_in(2) {
            *rng.pick(words)
        } else {
            *rng.pick(&VALUES)
        };
        let record = format!(" {}={value}\n", rng.pick(&KEYS));
        let length = (1..6)
            .map(|digits| digits + record.len())
            .find(|n| n.to_string().len() + record.len() == *n);
        records += &format!("{}{record}", length.unwrap_or(1));
    }
    records.into_bytes()
}

/// Makes damaged headers valid again as far as their checksum goes, so that the rest of them is looked at.
fn fix_checksums(bytes: &mut [u8]) {
    for block in bytes
        .chunks_exact_mut(512)
        .filter(|block| block[257..262] == *b"ustar")
    {
        let mut header = Header::new_ustar();
        header.as_mut_bytes().copy_from_slice(block);
        header.set_cksum();
        block.copy_from_slice(header.as_bytes());
    }
}
