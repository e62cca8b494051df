//! Compares a parser with the Go library that defines its format, on seeded random input.

use std::io::{Seek, Write};
use std::process::Command;

use serde_json::Value;
pub use serde_json::json;

use crate::{Rng, seed};

const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../shared/test/support/reference");
const INPUTS: usize = 1000;

/// Between one and `most` of the parts.
pub fn joined(rng: &mut Rng, parts: &[&str], separator: &str, most: usize) -> String {
    let parts: Vec<_> = (0..=rng.below(most)).map(|_| *rng.pick(parts)).collect();
    parts.join(separator)
}

/// Whatever the reference accepts must give the same result.
pub fn compare(format: &str, generate: impl Fn(&mut Rng) -> String, parse: impl Fn(&str) -> Option<Value>) {
    let mut rng = Rng::new(seed());
    let inputs: Vec<_> = (0..INPUTS).map(|_| generate(&mut rng)).collect();
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(json!(inputs).to_string().as_bytes()).unwrap();
    file.rewind().unwrap();
    let output = Command::new("go")
        .args(["run", ".", format])
        .current_dir(PROGRAM)
        .stdin(file)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let results: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap();
    let accepted = inputs.iter().zip(results).filter(|(_, result)| !result.is_null());
    assert!(
        accepted.clone().count() > INPUTS / 20,
        "the reference accepts too few inputs"
    );
    let differences = accepted.filter_map(|(input, expected)| {
        let actual = parse(input).unwrap_or_default();
        (actual != expected).then(|| format!("{input:?}: {actual} instead of {expected}"))
    });
    let examples: Vec<_> = differences.take(10).collect();
    assert!(examples.is_empty(), "{}", examples.join("\n"));
}
