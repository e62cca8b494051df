//! Finds where the last lines of several logs begin. Only their times are held in memory.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io;

use super::filter::Filter;
use super::reader::{Context, Reader};
use crate::logs::kept::{Place, TaskLog};
use crate::logs::lines::{Line, Lines};

/// How many entries more than the wanted lines are tried in turn: a long line has several, and others may lie between them.
const EXTRA_ENTRIES: [usize; 3] = [0, 512, 16_384];
/// The first line of each stream may have begun before the entries that are read.
const PARTIAL_LINES: usize = 2;

/// The lines of a log between two times.
pub struct Part {
    pub log: TaskLog,
    pub first: i64,
    pub last: i64,
}

/// The latest times of many.
struct Latest {
    most: usize,
    times: BinaryHeap<Reverse<i64>>,
    /// The latest of the other times, and how many lines have it.
    dropped: (i64, usize),
}

impl Latest {
    fn add(&mut self, time: i64) {
        self.times.push(Reverse(time));
        if self.times.len() > self.most
            && let Some(Reverse(time)) = self.times.pop()
            && time >= self.dropped.0
        {
            self.dropped = (
                time,
                if time == self.dropped.0 {
                    self.dropped.1 + 1
                } else {
                    1
                },
            );
        }
    }

    /// The time before which no line is among the latest.
    fn floor(&self) -> i64 {
        match self.times.peek() {
            Some(Reverse(time)) if self.times.len() == self.most => *time,
            _ => i64::MIN,
        }
    }
}

/// Raises the `first` time of the parts to that of the last `tail` wanted lines of them all. Returns how many wanted lines they
/// have from there on, which is more than `tail` if several have that time.
pub fn cut(context: &mut Context, parts: &mut [Part], tail: usize) -> io::Result<usize> {
    let mut latest = Latest {
        most: tail,
        times: BinaryHeap::new(),
        dropped: (i64::MIN, 0),
    };
    parts.sort_by_key(|part| Reverse(part.last));
    let matches_all = context.filter.matches_all();
    for part in parts.iter() {
        if part.last < latest.floor() {
            break;
        }
        let guess = start_of_tail(part, &context.filter, tail);
        let first = part.first.max(latest.floor()).max(guess.unwrap_or(i64::MIN));
        let mut reader = Reader::new(part.log.clone(), first..=part.last, matches_all.then_some(tail));
        while let Some(time) = reader.peek(context)? {
            latest.add(time);
            reader.take();
        }
    }
    let floor = latest.floor();
    for part in parts {
        part.first = part.first.max(floor);
    }
    Ok(latest.times.len()
        + if latest.dropped.0 == floor {
            latest.dropped.1
        } else {
            0
        })
}

/// A time after which a container's log has at least `tail` wanted lines, if its end shows one. Errors show when the log is read.
fn start_of_tail(part: &Part, filter: &Filter, tail: usize) -> Option<i64> {
    let Place::Plain(source) = &part.log.place else {
        return None;
    };
    let needed = tail + PARTIAL_LINES;
    let mut tried = None;
    for extra in EXTRA_ENTRIES {
        let mut lines = Lines::at_tail(source, (needed + extra) as i64).ok()?;
        let (mut first, mut count, mut has_more) = (None, 0, true);
        while has_more && count < needed {
            let mut take = |line: Line| {
                first = first.or(Some(line.time));
                count += usize::from(line.time <= part.last && filter.takes(&line));
            };
            has_more = lines.read(&mut take).ok()?;
        }
        if count >= needed {
            return first;
        }
        // The log has no earlier lines.
        if first.is_some() && first == tried {
            break;
        }
        tried = first;
    }
    None
}
