//! Selects the image of an index that this machine can run.

use serde::Deserialize;

/// The platform that an index states for a manifest.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Platform {
    #[serde(default)]
    pub architecture: String,
    #[serde(default)]
    pub os: String,
    #[serde(default)]
    pub variant: Option<String>,
}

/// This machine's architecture, as images name it.
pub fn host_architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "x86" => "386",
        "powerpc64" if cfg!(target_endian = "little") => "ppc64le",
        "loongarch64" => "loong64",
        other => other,
    }
}

/// The highest x86-64 microarchitecture level that this processor supports, from 1 to 4.
#[cfg(target_arch = "x86_64")]
pub fn host_amd64_level() -> u32 {
    macro_rules! has {
        ($($feature:tt)*) => { $(std::arch::is_x86_feature_detected!($feature))&&* };
    }
    let levels = [
        has!("cmpxchg16b" "popcnt" "sse3" "sse4.1" "sse4.2" "ssse3"),
        has!("avx" "avx2" "bmi1" "bmi2" "f16c" "fma" "lzcnt" "movbe" "xsave"),
        has!("avx512f" "avx512bw" "avx512cd" "avx512dq" "avx512vl"),
    ];
    1 + levels.into_iter().take_while(|has| *has).count() as u32
}

/// Other processors run amd64 images by emulation, for which only the first level is certain.
#[cfg(not(target_arch = "x86_64"))]
pub fn host_amd64_level() -> u32 {
    1
}

/// How well a platform matches this machine; zero means not at all.
pub(super) fn score(platform: Option<&Platform>) -> u32 {
    let Some(platform) = platform else { return 1 };
    if platform.os != "linux" {
        return 0;
    }
    let host = host_architecture();
    let variant = platform.variant.as_deref().unwrap_or("");
    if platform.architecture == host {
        return match (host, variant) {
            ("amd64", "" | "v1") | ("arm64", "" | "v8") | ("arm", "v7") => 10,
            (_, "") => 9,
            ("amd64", _) => (2..=host_amd64_level())
                .find(|level| variant == format!("v{level}"))
                .map_or(3, |level| 10 + level),
            // This machine may lack the instructions of a newer architecture level.
            _ => 3,
        };
    }
    match (host, platform.architecture.as_str()) {
        ("amd64", "386") | ("arm64", "arm") => 2,
        _ => 0,
    }
}
