import { join } from "node:path";
import { root } from "../root.ts";
import { type PackageName, REGISTRY } from "./packages.ts";
import type { Stage } from "./stage.ts";

const NEEDS: PackageName[] = [
  ...REGISTRY,
  "busybox",
  "openssl",
  "faketime",
  "umoci",
  "btrfs",
  "mkfs.ext4",
  "nft",
  "iptables",
  "ip",
  "conntrack",
  "xz",
  "bzip2",
  "zstd",
  "runc",
];

/** The modules whose unit tests need root. */
const KERNEL_MODULES = [
  ...["capabilities", "device_filter", "listening_ports", "overlay", "removal"],
  ...["seccomp", "systemd", "tree", "unsynced", "user_namespace"],
].map((name) => `${name}::`);

/** Cargo locks its build folder and uses all cores, so its stages are one queue. */
function cargo(name: string, args: string[], more: Partial<Stage> = {}): Stage {
  return { name, area: "rust", queue: "cargo", command: ["cargo", ...args], ...more };
}

/** The checks and tests of the cargo workspace. */
export function rustStages(isLong: boolean): Stage[] {
  // The profile of setup, so that each crate is compiled once for programs and tests.
  const options = [...(isLong ? ["--release"] : []), "--locked", "--workspace", "-q"];
  // Otherwise the engine's tests call cargo themselves, as root.
  const engine = JSON.stringify(join(root, "target", isLong ? "release" : "debug", "creel-engine"));
  const test = ["test", ...options, "--no-fail-fast", `--config=env.CREEL_ENGINE=${engine}`];
  const unit = [...test, "--lib", "--bins", "--"];
  const integration = { needs: NEEDS, root: true, rest: true };
  const buildkit = cargo(
    "cargo test: with BuildKit's client",
    [...test, "--test=session", "--test=engine", "--", "--ignored"],
    { ...integration, needs: [...NEEDS, "go"] },
  );
  const references = cargo(
    "cargo test: formats beside their references",
    [...test, "--lib", "reference_tests", "--", "--ignored"],
    { root: true, needs: ["go", "python-seccomp"] },
  );
  const conntrack = cargo(
    "cargo test: full conntrack tables",
    [...test, "--test=net", "conntrack::", "--", "--ignored"],
    integration,
  );
  return [
    cargo("rustfmt", ["fmt", "--check", "--all"]),
    cargo("cargo test: unit", [...unit, ...KERNEL_MODULES.map((name) => `--skip=${name}`)], {
      needs: ["apparmor"],
    }),
    cargo("cargo test: unit, as root", [...unit, ...KERNEL_MODULES], { root: true }),
    // creel-net's tests run that example.
    cargo("cargo test: compile", ["build", ...options, "--test=*", "--example=tunnel"], { rest: true }),
    cargo("cargo test: integration", [...test, "--test=*"], integration),
    cargo(
      "cargo test: beside runc",
      [...test, "--test=shim", "runc_comparison", "--", "--ignored"],
      integration,
    ),
    ...(isLong ? [buildkit, references, conntrack] : []),
    cargo("clippy", ["clippy", ...options, "--all-targets", "--", "-D", "warnings"], { rest: true }),
  ];
}
