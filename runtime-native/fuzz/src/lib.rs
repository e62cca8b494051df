//! Random input for tests of parsers. A case depends only on its seed.

mod archive;
mod outside;
pub mod reference;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant, SystemTime};

use serde_json::Value;

pub use archive::archive;
pub use outside::Outside;

/// The number of new cases in a quick run: a count, so that a seed gives the same cases on every machine.
const CASES: u64 = 200;
/// How long the long run searches.
const LONG_SECONDS: u64 = 5;
/// The time limit of a case.
const HUNG: Duration = Duration::from_secs(60);

/// The seed of the test run, from `CREEL_TEST_SEED`, or else a new one. It is printed if the test fails.
pub fn seed() -> u64 {
    let given = std::env::var("CREEL_TEST_SEED")
        .ok()
        .and_then(|text| text.parse().ok());
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let seed = given.unwrap_or(now.unwrap_or_default().as_nanos() as u64 % 1_000_000_000);
    eprintln!("CREEL_TEST_SEED={seed}");
    seed
}

/// Runs `case` for each kept seed and then for 200 new ones, or for more in the long run and until
/// `CREEL_FUZZ_SECONDS` have passed; with `CREEL_FUZZ_SEED` only for that seed.
/// Prints the seed of a case that panics, and aborts the process if one hangs.
pub fn run(kept: &[u64], case: impl Fn(&mut Rng)) {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let watchdog = watch(HUNG, |seed| {
        eprintln!("CREEL_FUZZ_SEED={seed} hangs");
        std::process::abort();
    });
    let once = |seed: u64| {
        watchdog.send(seed).expect("the watchdog runs");
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| case(&mut Rng::new(seed)))) {
            eprintln!("CREEL_FUZZ_SEED={seed} fails again");
            resume_unwind(panic);
        }
    };
    if let Some(seed) = number("CREEL_FUZZ_SEED") {
        return once(seed);
    }
    kept.iter().copied().for_each(once);
    let seconds = std::env::var_os("CREEL_TEST_LONG").map_or(0, |_| LONG_SECONDS);
    let end = Instant::now() + Duration::from_secs(number("CREEL_FUZZ_SECONDS").unwrap_or(seconds));
    let first = seed() << 24;
    let mut cases = 0;
    while cases < CASES || Instant::now() < end {
        once(first + cases);
        cases += 1;
    }
    eprintln!("{cases} cases from seed {first}");
}

/// Calls `hung` with the last seed if no other is sent within `limit`. Dropping the sender ends the watch.
fn watch(limit: Duration, hung: impl FnOnce(u64) + Send + 'static) -> Sender<u64> {
    let (sender, seeds) = channel();
    std::thread::spawn(move || {
        let Ok(mut seed) = seeds.recv() else { return };
        loop {
            match seeds.recv_timeout(limit) {
                Ok(next) => seed = next,
                Err(RecvTimeoutError::Timeout) => return hung(seed),
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    });
    sender
}

/// A random number generator, which is deterministic for a seed.
#[derive(Debug)]
pub struct Rng(u64);

impl Rng {
    /// The numbers of a seed.
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Any number (splitmix64).
    pub fn any(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    /// A number less than `end`, which is not 0.
    pub fn below(&mut self, end: usize) -> usize {
        (self.any() % end as u64) as usize
    }

    /// True with a probability of 1 in `n`.
    pub fn once_in(&mut self, n: usize) -> bool {
        self.below(n) == 0
    }

    /// A random element.
    pub fn pick<'a, T>(&mut self, list: &'a [T]) -> &'a T {
        &list[self.below(list.len())]
    }
}

/// Damages bytes in a few places: flips bits, removes, repeats or replaces ranges, inserts extreme numbers.
pub fn bytes(rng: &mut Rng, data: &mut Vec<u8>) {
    const WORDS: [&[u8]; 8] = [
        b"\0",
        b"\xff\xff\xff\xff\xff\xff\xff\xff",
        b"../",
        b"/",
        b"77777777777",
        b"\x80\0\0\0\xff\xff\xff\xff",
        b"-1",
        b"\n",
    ];
    for _ in 0..=rng.below(8) {
        if data.is_empty() {
            return;
        }
        let at = rng.below(data.len());
        let end = data.len().min(at + 1 + rng.below(600));
        match rng.below(6) {
            0 => data[at] ^= 1 << rng.below(8),
            1 => data[at] = rng.any() as u8,
            2 => drop(data.drain(at..end)),
            3 => data.truncate(at),
            4 => {
                let twice = data[at..end].to_vec();
                data.splice(at..at, twice);
            }
            _ => {
                let word = rng.pick(&WORDS);
                let end = data.len().min(at + word.len());
                data.splice(at..end, word.iter().copied());
            }
        }
    }
}

/// Damages a JSON value in a few places: changes types, inserts extreme numbers and strings, removes or moves
/// members.
pub fn json(rng: &mut Rng, value: &mut Value) {
    for _ in 0..=rng.below(4) {
        damage(rng, value);
    }
}

fn damage(rng: &mut Rng, value: &mut Value) {
    let deeper = !rng.once_in(6);
    match value {
        Value::Object(members) if deeper && !members.is_empty() => {
            let name = members
                .keys()
                .nth(rng.below(members.len()))
                .cloned()
                .unwrap_or_default();
            match rng.below(12) {
                0 => drop(members.remove(&name)),
                1 => {
                    let moved = members.get(&name).cloned().unwrap_or_default();
                    members.insert(format!("{name}s"), moved);
                }
                _ => members
                    .get_mut(&name)
                    .into_iter()
                    .for_each(|child| damage(rng, child)),
            }
        }
        Value::Array(list) if deeper && !list.is_empty() => {
            let at = rng.below(list.len());
            match rng.below(10) {
                0 => drop(list.remove(at)),
                1 => list.push(list[at].clone()),
                _ => damage(rng, &mut list[at]),
            }
        }
        _ => *value = strange(rng),
    }
}

fn strange(rng: &mut Rng) -> Value {
    const TEXTS: [&str; 12] = [
        "",
        "/",
        "..",
        "/../../..",
        "/proc/self/fd/9",
        "a\0b",
        "\u{feff}",
        "CAP_",
        "SCMP_ACT_ERRNO",
        "-1",
        "18446744073709551616",
        "%s%n",
    ];
    match rng.below(9) {
        0 => Value::Null,
        1 => Value::Bool(rng.once_in(2)),
        2 => Value::from(i64::MIN),
        3 => Value::from(u64::MAX >> rng.below(64)),
        4 => Value::from(-(rng.below(1 << 40) as i64)),
        5 => Value::from(1e300),
        6 => Value::from("x".repeat(rng.below(5000))),
        7 => (0..rng.below(80)).fold(Value::Array(Vec::new()), |inner, _| Value::Array(vec![inner])),
        _ => Value::from(*rng.pick(&TEXTS)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_watchdog_reports_a_hanging_case_but_not_a_finished_run() {
        let start = |limit| {
            let (report, reports) = channel();
            let watchdog = watch(limit, move |seed| report.send(seed).unwrap());
            watchdog.send(7).unwrap();
            (watchdog, reports)
        };
        let (_hanging, reports) = start(Duration::ZERO);
        assert_eq!(reports.recv(), Ok(7));
        let (finished, reports) = start(HUNG);
        drop(finished);
        assert!(reports.recv().is_err());
    }

    #[test]
    fn same_seed_gives_the_same_output() {
        let of = |seed| {
            let mut rng = Rng::new(seed);
            let mut data = vec![7; 2000];
            bytes(&mut rng, &mut data);
            let mut value = serde_json::json!({"a": [1, 2, {"b": "c"}], "d": null});
            json(&mut rng, &mut value);
            (data, value)
        };
        assert_eq!(of(1), of(1));
        assert_ne!(of(1), of(2));
    }
}
