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
function cargo(name: string, workspace: string, args: string[], needs: PackageName[] = []): Stage {
  return {
    name,
    area: "rust",
    queue: "cargo",
    cwd: join(root, workspace),
    command: ["cargo", ...args],
    needs,
  };
}

/** The checks and tests of both cargo workspaces. */
export function rustStages(isLong: boolean): Stage[] {
  const [native, raft] = ["runtime-native", "node-raft-server"];
  // The profile of setup, so that each crate is compiled once for programs and tests.
  const options = [...(isLong ? ["--release"] : []), "--locked", "--workspace", "-q"];
  const test = ["test", ...options, "--tests", "--no-fail-fast"];
  const ignored = (...selection: string[]): string[] => ["test", ...options, ...selection, "--", "--ignored"];
  const clippy = ["clippy", ...options, "--all-targets", "--", "-D", "warnings"];
  return [
    cargo("rustfmt", native, ["fmt", "--check"]),
    cargo("rustfmt (raft)", raft, ["fmt", "--check"]),
    // creel-net's tests run that example.
    cargo("cargo test: compile", native, ["build", ...options, "--tests", "--example", "tunnel"]),
    cargo("cargo test", native, test, NEEDS),
    cargo("cargo test: beside runc", native, ignored("--test", "shim", "runc_comparison"), NEEDS),
    ...(isLong
      ? [
          cargo(
            "cargo test: with BuildKit's client",
            native,
            ignored("--test", "session", "--test", "engine"),
            [...NEEDS, "go"],
          ),
        ]
      : []),
    cargo("cargo test (raft)", raft, test),
    cargo("clippy", native, clippy),
    cargo("clippy (raft)", raft, clippy),
  ];
}
