use std::collections::HashMap;
use std::sync::OnceLock;

use oci_spec::runtime::Arch;

const TABLE: &str = include_str!("syscalls.txt");
const X32_BIT: u32 = 0x4000_0000;
const ARM_PRIVATE: u32 = 0xf_0000;

/// The architectures that a policy can name, by their names in the specification.
pub const ARCHITECTURES: [&str; 5] = [
    "SCMP_ARCH_X86_64",
    "SCMP_ARCH_X86",
    "SCMP_ARCH_X32",
    "SCMP_ARCH_AARCH64",
    "SCMP_ARCH_ARM",
];

/// A system call ABI that a filter distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Abi {
    X86_64,
    X86,
    X32,
    Aarch64,
    Arm,
}

impl Abi {
    /// The ABI of programs on this machine.
    pub(super) fn native() -> Self {
        if cfg!(target_arch = "aarch64") {
            Self::Aarch64
        } else {
            Self::X86_64
        }
    }

    /// The ABI of an OCI architecture; none if its system call numbers are not known here.
    pub(super) fn from_oci(arch: Arch) -> Option<Self> {
        match arch {
            Arch::ScmpArchNative => Some(Self::native()),
            Arch::ScmpArchX86_64 => Some(Self::X86_64),
            Arch::ScmpArchX86 => Some(Self::X86),
            Arch::ScmpArchX32 => Some(Self::X32),
            Arch::ScmpArchAarch64 => Some(Self::Aarch64),
            Arch::ScmpArchArm => Some(Self::Arm),
            _ => None,
        }
    }

    /// The value of seccomp_data.arch. x86_64 and x32 have the same one.
    pub(super) fn audit(self) -> u32 {
        match self {
            Self::X86_64 | Self::X32 => 0xc000_003e,
            Self::X86 => 0x4000_0003,
            Self::Aarch64 => 0xc000_00b7,
            Self::Arm => 0x4000_0028,
        }
    }

    /// The number of a system call, for x32 with its bit; none if the ABI does not have it.
    pub(super) fn number(self, name: &str) -> Option<u32> {
        let column = match self {
            Self::X86_64 => 0,
            Self::X86 => 1,
            Self::X32 => 2,
            Self::Aarch64 => 3,
            Self::Arm => 4,
        };
        let number = table().get(name)?[column]?;
        Some(if self == Self::X32 {
            number | X32_BIT
        } else {
            number
        })
    }

    /// Whether a number is outside of the sequence to which new system calls are added.
    pub(super) fn is_private(self, number: u32) -> bool {
        self == Self::Arm && number >= ARM_PRIVATE
    }

    /// The lowest number of this ABI among those with the same audit value.
    pub(super) fn base(self) -> u32 {
        if self == Self::X32 { X32_BIT } else { 0 }
    }
}

/// Whether any known ABI has this system call.
pub(super) fn known(name: &str) -> bool {
    table().contains_key(name)
}

fn table() -> &'static HashMap<&'static str, [Option<u32>; 5]> {
    static PARSED: OnceLock<HashMap<&'static str, [Option<u32>; 5]>> = OnceLock::new();
    PARSED.get_or_init(|| {
        TABLE
            .lines()
            .filter(|line| !line.starts_with('#'))
            .filter_map(|line| {
                let mut fields = line.split(' ');
                let name = fields.next()?;
                let mut numbers = [None; 5];
                for number in &mut numbers {
                    *number = fields.next()?.parse().ok();
                }
                Some((name, numbers))
            })
            .collect()
    })
}
