//! Compares the decisions of our filters with libseccomp's, for seeded random profiles.

use std::process::Command;

use creel_fuzz::Rng;
use serde_json::{Value, json};

use super::arch::Abi;
use super::tests::{filter, run};
use super::{Filter, Instruction};

const COMPILE: &str = r#"
import json, seccomp, sys
def action(name):
    return seccomp.ERRNO(1) if name == "SCMP_ACT_ERRNO" else getattr(seccomp, name[9:])
profile = json.loads(sys.argv[1])
compiled = seccomp.SyscallFilter(action(profile["defaultAction"]))
for rule in profile["syscalls"]:
    args = [seccomp.Arg(a["index"], getattr(seccomp, a["op"][9:]), a["value"], a["valueTwo"]) for a in rule["args"]]
    if rule["action"] != profile["defaultAction"]:
        compiled.add_rule(action(rule["action"]), rule["names"][0], *args)
compiled.export_bpf(sys.stdout)
"#;
const ACTIONS: [&str; 5] = ["ALLOW", "ERRNO", "LOG", "TRAP", "KILL_PROCESS"];
const OPERATORS: [&str; 7] = ["EQ", "NE", "LT", "LE", "GT", "GE", "MASKED_EQ"];
const VALUES: [u64; 7] = [0, 1, 5, 0xffff_ffff, 1 << 32, (5 << 32) + 6, u64::MAX];
/// Every profile names this call. Newer ones get ENOSYS, which runc adds to libseccomp's filter.
const NEWEST: &str = "openat2";

fn libseccomp(profile: &str) -> Filter {
    let output = Command::new("/usr/bin/python3")
        .args(["-c", COMPILE, profile])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let program = output.stdout.chunks(8).map(|bytes| Instruction {
        code: u16::from_ne_bytes([bytes[0], bytes[1]]),
        jump_true: bytes[2],
        jump_false: bytes[3],
        operand: u32::from_ne_bytes(bytes[4..].try_into().unwrap()),
    });
    Filter {
        program: program.collect(),
        flags: 0,
    }
}

fn random_rule(rng: &mut Rng, name: &str) -> Value {
    let mut args = Vec::new();
    for index in 0..6 {
        if rng.once_in(5) {
            let (op, value) = (format!("SCMP_CMP_{}", rng.pick(&OPERATORS)), rng.pick(&VALUES));
            args.push(json!({"index": index, "op": op, "value": value, "valueTwo": rng.pick(&VALUES)}));
        }
    }
    json!({"names": [name], "action": format!("SCMP_ACT_{}", rng.pick(&ACTIONS)), "args": args})
}

#[test]
#[ignore = "needs libseccomp's Python module"]
fn filters_decide_like_libseccomp() {
    let mut rng = Rng::new(creel_fuzz::seed());
    let abi = Abi::native();
    let newest = abi.number(NEWEST).unwrap();
    let names = include_str!("syscalls.txt")
        .lines()
        .filter_map(|line| line.split(' ').next());
    // libseccomp 2.5 does not know the calls for probes.
    let is_known = |name: &&str| abi.number(name).is_some_and(|n| n < newest) && !name.ends_with("probe");
    let names: Vec<_> = names.filter(is_known).collect();
    for _ in 0..40 {
        let mut rules = vec![random_rule(&mut rng, NEWEST)];
        for name in &names {
            if rng.once_in(6) {
                rules.push(random_rule(&mut rng, name));
            }
        }
        let default = format!("SCMP_ACT_{}", rng.pick(&ACTIONS));
        let profile = json!({"defaultAction": default, "syscalls": rules}).to_string();
        let (ours, theirs) = (filter(&profile, &[]), libseccomp(&profile));
        for number in (0..=newest).cycle().take(10_000) {
            let args = std::array::from_fn(|_| *rng.pick(&VALUES));
            let is_its = |rule: &&Value| abi.number(rule["names"][0].as_str().unwrap()) == Some(number);
            assert_eq!(
                run(&ours, abi.audit(), number, args),
                run(&theirs, abi.audit(), number, args),
                "call {number} with {args:?}: {:?}",
                rules.iter().find(is_its)
            );
        }
    }
}
