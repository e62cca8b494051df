import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { unpackPackages } from "../../../tools/src/debian-packages.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { CACHE } from "../conformance/go.ts";

const PACKAGES = [
  "knot",
  "libknot13",
  "libdnssec9",
  "libzscanner4",
  "liblmdb0",
  "liburcu8",
  "libcap-ng0",
  "libxdp1",
  "libbpf1",
];

/** The command that runs Knot. Its packages are only unpacked: installing them would start a server. */
export function knotCommand(config: string): string[] {
  const programs = join(CACHE, "debian-bookworm-knot");
  unpackPackages(programs, "bookworm", PACKAGES);
  const libraries = ["usr/lib", "lib"].map((folder) => join(programs, folder, "x86_64-linux-gnu")).join(":");
  return ["env", `LD_LIBRARY_PATH=${libraries}`, join(programs, "usr/sbin/knotd"), "--config", config];
}

/**
 * Runs the name server Knot for `example.org` on the lab's last node. The key `creel`, whose secret it returns, may change the TXT
 * records below the `writable` names by RFC 2136.
 */
export function startKnot(lab: Lab, records: string[], writable: string[]): string {
  const { name, address } = lab.nodes.at(-1)!;
  const dir = join(lab.dir, name, "knot");
  const secret = randomBytes(32).toString("base64");
  mkdirSync(dir);
  const zone = ["$TTL 1", "@ SOA ns admin 1 60 60 600 1", "@ NS ns", `ns A ${address}`, ...records, ""];
  writeFileSync(join(dir, "example.org.zone"), zone.join("\n"));
  writeFileSync(
    join(dir, "knot.conf"),
    `server:\n  listen: ${address}@53\n  rundir: ${dir}
database:\n  storage: ${dir}
log:\n  - target: ${dir}/log\n    any: info
key:\n  - id: creel\n    algorithm: hmac-sha256\n    secret: ${secret}
acl:\n  - id: update\n    key: creel\n    action: update\n    update-type: TXT
    update-owner: name\n    update-owner-match: sub\n    update-owner-name: [${writable.join(", ")}]
zone:\n  - domain: example.org\n    storage: ${dir}\n    acl: update\n`,
  );
  const { code, stderr } = lab.exec(name, [...knotCommand(join(dir, "knot.conf")), "--daemonize"]);
  assert.equal(code, 0, stderr);
  return secret;
}
