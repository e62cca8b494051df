//! Reads the wanted lines of one log, wherever that is, and also while it is moved and compressed.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use super::filter::Filter;
use super::output::Output;
use crate::logs::kept::file::{Block, Unpacker, read_blocks};
use crate::logs::kept::{KeptLogs, Place, TaskLog};
use crate::logs::lines::{Line, Lines};

/// What the readers of one search share.
pub struct Context {
    pub kept: Arc<KeptLogs>,
    pub filter: Filter,
    pub unpacker: Unpacker,
    pub output: Output,
}

enum Open {
    Plain(Box<Lines>),
    Packed(File, VecDeque<Block>),
}

/// A line that waits for those of other logs.
pub struct Ready {
    pub stderr: bool,
    pub time: i64,
    pub text: Vec<u8>,
}

/// A position in a log.
pub struct Reader {
    pub log: TaskLog,
    times: RangeInclusive<i64>,
    /// Lines before the last so many may be left out.
    tail: Option<usize>,
    open: Option<Open>,
    ready: VecDeque<Ready>,
    /// The latest time that has been read.
    reached: i64,
    /// Whether the end of the log's files is not the end of its lines.
    follows: bool,
    /// Whether no more lines will be read.
    is_over: bool,
    /// Why it has ended early.
    pub error: Option<io::Error>,
}

impl Reader {
    /// Reads the lines of these times. Opens no file yet.
    pub fn new(log: TaskLog, times: RangeInclusive<i64>, tail: Option<usize>) -> Self {
        Self {
            log,
            times,
            tail,
            open: None,
            ready: VecDeque::new(),
            reached: i64::MIN,
            follows: false,
            is_over: false,
            error: None,
        }
    }

    /// Reads the lines of these times also when they are written later. `lines`: from where; none: from the beginning.
    pub fn following(log: TaskLog, times: RangeInclusive<i64>, lines: Option<Lines>) -> Self {
        Self {
            open: lines.map(|lines| Open::Plain(Box::new(lines))),
            follows: true,
            ..Self::new(log, times, None)
        }
    }

    /// The time of the next line; none at the present end. Only errors of the output are returned.
    pub fn peek(&mut self, context: &mut Context) -> io::Result<Option<i64>> {
        while self.ready.is_empty() && !self.is_over {
            context.output.flush()?;
            let read = self.read(context);
            // What was read while the files were moved may have a gap.
            let place = context.kept.place(&self.log.id);
            if let Some(place) = place.filter(|place| place.path() != self.log.place.path()) {
                (self.log.place, self.open) = (place, None);
                self.times = *self.times.start().max(&(self.reached + 1))..=*self.times.end();
                self.ready.clear();
                continue;
            }
            match read {
                Ok(Some(reached)) => {
                    self.reached = reached;
                    self.is_over = reached > *self.times.end();
                }
                Ok(None) if self.follows && matches!(self.open, Some(Open::Plain(_))) => break,
                Ok(None) => self.is_over = true,
                Err(error) => {
                    // A log that is not found has passed the limits meanwhile.
                    self.error = (error.kind() != io::ErrorKind::NotFound).then_some(error);
                    self.is_over = true;
                }
            }
        }
        Ok(self.ready.front().map(|line| line.time))
    }

    /// A time before which it has no line.
    pub fn start(&self) -> i64 {
        self.log.first.max(*self.times.start())
    }

    /// Whether it will never have another line.
    pub fn is_done(&self) -> bool {
        self.is_over && self.ready.is_empty()
    }

    /// The line that `peek` has found.
    pub fn take(&mut self) -> Option<Ready> {
        self.ready.pop_front()
    }

    /// Reads on a little. Returns the latest time so far, or none at the end.
    fn read(&mut self, context: &mut Context) -> io::Result<Option<i64>> {
        let open = match &mut self.open {
            Some(open) => open,
            none => none.insert(open(&self.log, &self.times, self.tail)?),
        };
        let (filter, mut reached) = (&context.filter, self.reached);
        let mut take = |line: Line| {
            reached = reached.max(line.time);
            if self.times.contains(&line.time) && filter.takes(&line) {
                self.ready.push_back(Ready {
                    stderr: line.stderr,
                    time: line.time,
                    text: line.text.to_vec(),
                });
            }
        };
        match open {
            Open::Plain(lines) => {
                if !lines.read(&mut take)? {
                    if !self.follows {
                        lines.flush(&mut take);
                    }
                    return Ok(None);
                }
            }
            Open::Packed(file, blocks) => {
                let Some(block) = blocks.pop_front() else {
                    return Ok(None);
                };
                let is_wanted = |text: &[u8]| filter.may_match(text);
                context.unpacker.read(file, &block, is_wanted, &mut take)?;
            }
        }
        Ok(Some(reached))
    }
}

fn open(log: &TaskLog, times: &RangeInclusive<i64>, tail: Option<usize>) -> io::Result<Open> {
    match &log.place {
        Place::Plain(source) => Ok(Open::Plain(Box::new(match *times.start() > log.first {
            true => Lines::before(source, *times.start())?,
            false => Lines::at_tail(source, -1)?,
        }))),
        Place::Packed(path) => {
            let file = File::open(path)?;
            let mut blocks = read_blocks(&file)?;
            let mut later = 0;
            blocks.reverse();
            blocks.retain(|block| {
                let is_needed = tail.is_none_or(|tail| later < tail);
                later += if block.last <= *times.end() {
                    block.lines
                } else {
                    0
                };
                is_needed && block.last >= *times.start() && block.first <= *times.end()
            });
            Ok(Open::Packed(file, blocks.into_iter().rev().collect()))
        }
    }
}
