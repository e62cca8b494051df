import { type PackageName, REGISTRY } from "./packages.ts";
import type { Stage } from "./stage.ts";

const NEEDS: PackageName[] = [
  ...REGISTRY,
  "busybox",
  "openssl",
  "faketime",
  "umoci",
  "btrfs",
  "nft",
  "iptables",
  "ip",
  "conntrack",
  "xz",
  "bzip2",
  "runc",
  "apparmor",
];

/** Cargo locks its build folder and uses all cores, so its stages are one queue. */
function cargo(name: string, args: string[], needs: PackageName[] = []): Stage {
  return {
    name,
    area: "rust",
    queue: "cargo",
    command: ["cargo", ...args],
    needs,
  };
}

/** The checks and tests of the cargo workspace. */
export function rustStages(isLong: boolean): Stage[] {
  // The profile of setup, so that each crate is compiled once for programs and tests.
  const options = [...(isLong ? ["--release"] : []), "--locked", "--workspace", "-q"];
  const test = ["test", ...options, "--tests", "--no-fail-fast"];
  const ignored = (...selection: string[]): string[] => ["test", ...options, ...selection, "--", "--ignored"];
  const clippy = ["clippy", ...options, "--all-targets", "--", "-D", "warnings"];
  return [
    cargo("rustfmt", ["fmt", "--check", "--all"]),
    // creel-net's tests run that example.
    cargo("cargo test: compile", ["build", ...options, "--tests", "--example", "tunnel"]),
    cargo("cargo test", test, NEEDS),
    cargo("cargo test: beside runc", ignored("--test", "shim", "runc_comparison"), NEEDS),
    ...(isLong
      ? [
          cargo(
            "cargo test: with BuildKit's client",

            ignored("--test", "session", "--test", "engine"),
            [...NEEDS, "go"],
          ),
          cargo("cargo test: formats beside their references", ignored("--lib", "reference_tests"), [
            "go",
            "python-seccomp",
          ]),
        ]
      : []),
    cargo("clippy", clippy),
  ];
}
