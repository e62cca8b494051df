use std::collections::BTreeMap;

use oci_spec::runtime::{LinuxSeccompArg, LinuxSeccompOperator};

use super::Instruction;

const LOAD: u16 = 0x20;
const JUMP: u16 = 0x05;
const JUMP_EQUAL: u16 = 0x15;
const JUMP_GREATER: u16 = 0x25;
const JUMP_GREATER_EQUAL: u16 = 0x35;
const AND: u16 = 0x54;
const RETURN: u16 = 0x06;

/// The most values that are tested together, so that conditional jumps reach the end of the list.
const MAX_LIST: usize = 250;

pub(super) const OFFSET_NUMBER: u32 = 0;
pub(super) const OFFSET_ARCH: u32 = 4;

pub(super) type Code = Vec<Instruction>;

/// What to do for a range of system call numbers: the conditions in order, and the action if none applies.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Decision {
    pub(super) conditions: Vec<(Vec<LinuxSeccompArg>, u32)>,
    pub(super) otherwise: u32,
}

pub(super) fn load(offset: u32) -> Instruction {
    Instruction {
        code: LOAD,
        jump_true: 0,
        jump_false: 0,
        operand: offset,
    }
}

pub(super) fn ret(action: u32) -> Instruction {
    Instruction {
        code: RETURN,
        jump_true: 0,
        jump_false: 0,
        operand: action,
    }
}

fn skip(count: usize) -> Instruction {
    Instruction {
        code: JUMP,
        jump_true: 0,
        jump_false: 0,
        operand: count as u32,
    }
}

/// Runs `then` if the accumulator equals the value, otherwise continues after it.
pub(super) fn if_equal(value: u32, then: Code) -> Code {
    let jump = |jump_true, jump_false| Instruction {
        code: JUMP_EQUAL,
        jump_true,
        jump_false,
        operand: value,
    };
    // A conditional jump reaches 255 instructions, an unconditional one any number.
    let mut code = match u8::try_from(then.len()) {
        Ok(count) => vec![jump(0, count)],
        Err(_) => vec![jump(1, 0), skip(then.len())],
    };
    code.extend(then);
    code
}

/// A binary search in ranges. Each starts at its number and ends before the next one. The accumulator contains the system
/// call number.
pub(super) fn search(ranges: &[(u32, Decision)]) -> Code {
    let mut search = Search::default();
    let entry = search.add(ranges);
    search.reach(entry, 0);
    search.backwards.reverse();
    search.backwards
}

/// Generates code from its end to its start, since jumps only go forward, and reuses existing returns. The kernel
/// compiles the program for every container, so it should be short.
#[derive(Default)]
struct Search {
    backwards: Code,
    /// The position of the last return of each action.
    returns: BTreeMap<u32, usize>,
}

#[derive(Clone, Copy)]
enum Entry {
    Return(u32),
    At(usize),
}

impl Search {
    fn add(&mut self, ranges: &[(u32, Decision)]) -> Entry {
        if let [(_, decision)] = ranges {
            if decision.conditions.is_empty() {
                return Entry::Return(decision.otherwise);
            }
            self.backwards.extend(decide(decision).into_iter().rev());
            return Entry::At(self.backwards.len() - 1);
        }
        let (low, high) = ranges.split_at(ranges.len() / 2);
        let (above, below) = (self.add(high), self.add(low));
        let (above, below) = (self.reach(above, 1), self.reach(below, 0));
        let here = self.backwards.len();
        self.backwards.push(Instruction {
            code: JUMP_GREATER_EQUAL,
            jump_true: (here - above - 1) as u8,
            jump_false: (here - below - 1) as u8,
            operand: high[0].0,
        });
        Entry::At(here)
    }

    /// The target for a jump that comes before `between` further instructions. A conditional jump reaches 255.
    fn reach(&mut self, entry: Entry, between: usize) -> usize {
        let here = self.backwards.len();
        let found = match entry {
            Entry::Return(action) => self.returns.get(&action).copied(),
            Entry::At(place) => Some(place),
        };
        if let Some(place) = found.filter(|place| here + between - place <= 256) {
            return place;
        }
        self.backwards.push(match entry {
            Entry::Return(action) => {
                self.returns.insert(action, here);
                ret(action)
            }
            Entry::At(place) => skip(here - place - 1),
        });
        here
    }
}

fn decide(decision: &Decision) -> Code {
    let mut code = Vec::new();
    // Only neighbours are merged, because the first condition that applies decides.
    let lists = decision
        .conditions
        .chunk_by(|a, b| list_key(a).is_some() && list_key(a) == list_key(b));
    for list in lists.flat_map(|list| list.chunks(MAX_LIST)) {
        code.extend(match list_key(&list[0]) {
            Some((index, high, action)) => {
                let lows = list.iter().map(|(args, _)| args[0].value() as u32);
                one_of(index, high, lows.collect(), action)
            }
            None => condition(&list[0].0, list[0].1),
        });
    }
    code.push(ret(decision.otherwise));
    code
}

/// For a condition that is a single test for equality: the argument, the high word of the value, and the action.
fn list_key((args, action): &(Vec<LinuxSeccompArg>, u32)) -> Option<(usize, u32, u32)> {
    let [arg] = &args[..] else { return None };
    (arg.op() == LinuxSeccompOperator::ScmpCmpEq).then(|| (arg.index(), (arg.value() >> 32) as u32, *action))
}

/// Returns the action if the argument has this high word and one of the low words, otherwise continues after it. A run of
/// consecutive values takes two instructions.
fn one_of(index: usize, value_high: u32, mut lows: Vec<u32>, action: u32) -> Code {
    lows.sort_unstable();
    lows.dedup();
    let mut backwards = vec![ret(action)];
    for run in lows.chunk_by(|a, b| a + 1 == *b).rev() {
        let to_return = backwards.len() - 1;
        let to_next = usize::from(to_return == 0);
        match *run {
            [first, .., last] => backwards.extend([
                jump(JUMP_GREATER, last, to_next, to_return),
                jump(JUMP_GREATER_EQUAL, first, 0, to_return + 2),
            ]),
            _ => backwards.push(jump(JUMP_EQUAL, run[0], to_return, to_next)),
        }
    }
    let (low, high) = word_offsets(index);
    backwards.push(load(low));
    backwards.extend([jump(JUMP_EQUAL, value_high, 0, backwards.len()), load(high)]);
    backwards.reverse();
    backwards
}

/// The kernel passes an argument as two 32-bit words: the offsets of the low and the high one.
fn word_offsets(index: usize) -> (u32, u32) {
    let offset = 16 + 8 * index as u32;
    if cfg!(target_endian = "big") {
        (offset + 4, offset)
    } else {
        (offset, offset + 4)
    }
}

fn jump(code: u16, operand: u32, jump_true: usize, jump_false: usize) -> Instruction {
    Instruction {
        code,
        jump_true: jump_true as u8,
        jump_false: jump_false as u8,
        operand,
    }
}

/// Returns the action if all comparisons are true, otherwise continues after it.
fn condition(args: &[LinuxSeccompArg], action: u32) -> Code {
    let mut code = vec![ret(action)];
    for arg in args.iter().rev() {
        let mut checked = compare(arg, code.len());
        checked.extend(code);
        code = checked;
    }
    code
}

/// Continues if the comparison is true, otherwise skips `rest` more instructions.
fn compare(arg: &LinuxSeccompArg, rest: usize) -> Code {
    let (low, high) = word_offsets(arg.index());
    let split = |value: u64| (value as u32, (value >> 32) as u32);
    let and = |mask| Instruction {
        code: AND,
        jump_true: 0,
        jump_false: 0,
        operand: mask,
    };
    let (value_low, value_high) = split(arg.value());
    match arg.op() {
        LinuxSeccompOperator::ScmpCmpEq => vec![
            load(high),
            jump(JUMP_EQUAL, value_high, 0, 2 + rest),
            load(low),
            jump(JUMP_EQUAL, value_low, 0, rest),
        ],
        LinuxSeccompOperator::ScmpCmpNe => vec![
            load(high),
            jump(JUMP_EQUAL, value_high, 0, 2),
            load(low),
            jump(JUMP_EQUAL, value_low, rest, 0),
        ],
        LinuxSeccompOperator::ScmpCmpMaskedEq => {
            // As in libseccomp, the mask applies to both sides.
            let (wanted_low, wanted_high) = split(arg.value_two().unwrap_or(0) & arg.value());
            vec![
                load(high),
                and(value_high),
                jump(JUMP_EQUAL, wanted_high, 0, 3 + rest),
                load(low),
                and(value_low),
                jump(JUMP_EQUAL, wanted_low, 0, rest),
            ]
        }
        LinuxSeccompOperator::ScmpCmpGt => {
            ordered(low, high, value_low, value_high, JUMP_GREATER, true, rest)
        }
        LinuxSeccompOperator::ScmpCmpGe => {
            ordered(low, high, value_low, value_high, JUMP_GREATER_EQUAL, true, rest)
        }
        LinuxSeccompOperator::ScmpCmpLt => {
            ordered(low, high, value_low, value_high, JUMP_GREATER_EQUAL, false, rest)
        }
        LinuxSeccompOperator::ScmpCmpLe => {
            ordered(low, high, value_low, value_high, JUMP_GREATER, false, rest)
        }
    }
}

/// Compares the high words first, and the low words with `last` if the high ones are equal. `wanted` is the required result.
fn ordered(
    low: u32,
    high: u32,
    value_low: u32,
    value_high: u32,
    last: u16,
    wanted: bool,
    rest: usize,
) -> Code {
    let jump = |code, operand, (jump_true, jump_false)| jump(code, operand, jump_true, jump_false);
    let pick = |greater: usize, not: usize| if wanted { (greater, not) } else { (not, greater) };
    let (above, below) = pick(3, 3 + rest);
    vec![
        load(high),
        jump(JUMP_GREATER, value_high, (above, 0)),
        jump(JUMP_EQUAL, value_high, (0, below - 1)),
        load(low),
        jump(last, value_low, pick(0, rest)),
    ]
}
