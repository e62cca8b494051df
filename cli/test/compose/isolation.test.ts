import assert from "node:assert/strict";
import { dropHostAccess } from "../../src/commands/stack/host-access.ts";
import { Values } from "../../src/compose/convert/bind-mounts.ts";
import { deployedServices } from "../../src/compose/convert/deployment.ts";
import { stackSpecs } from "../../src/compose/convert/stack.ts";
import type { Context } from "../../src/context.ts";
import { loadOne } from "./support.ts";

const bind = (options: string): string => `volumes: [{type: bind, source: /a, target: /a, ${options}}]`;

/** A service's keys, the dropped one that isolates, and whether there is a warning. Host access is off. */
const CASES: [string, string, boolean][] = [
  ["security_opt: ['label=type:app_t']", "security_opt", true],
  ["security_opt: [no-new-privileges, 'label:level:s0:c1,c2']", "security_opt", true],
  ["userns_mode: keep-id", "userns_mode", true],
  ["userns_mode: [auto]", "userns_mode", true],
  ["network_mode: 'service:vpn'", "network_mode", true],
  ["network_mode: non", "network_mode", true],
  ["runtime: runsc", "runtime", true],
  ["cgroup_parent: small.slice", "cgroup_parent", true],
  [bind("bind: {recursive: readonly}"), "bind.recursive", true],
  [bind("bind: {recursive: false}"), "bind.recursive", true],
  ["security_opt: ['label=disable']", "", true],
  ["security_opt: ['label:type:spc_t']", "", true],
  ["security_opt: [systempaths=unconfined]", "", true],
  ["userns_mode: host", "", true],
  ["runtime: nvidia", "", true],
  ["privileged: true", "", true],
  ["pid: 'service:gone', ipc: 'service:gone'", "", true],
  ["storage_opt: {size: 1G}", "", true],
  ["security_opt: [no-new-privileges], userns_mode: '', runtime: runc", "", false],
  [bind("read_only: true, bind: {recursive: readonly}"), "", false],
  [bind("bind: {recursive: disabled}"), "", false],
];

describe("the isolation that the client drops", () => {
  for (const [keys, expected, warns] of CASES)
    it(`${keys}: ${expected || "none"}`, async () => {
      const stack = loadOne(`services: {web: {image: a, ${keys}}}`);
      const services = deployedServices(stackSpecs("s", stack), stack, ["web"], new Map(), new Values("s"));
      const warnings = [...stack.warnings];
      const client = { call: async () => ({ Spec: {} }) };
      await dropHostAccess(
        { client, warn: (text: string) => warnings.push(text) } as unknown as Context,
        services,
      );
      const dropped = services[0]?.DroppedIsolation?.map(({ Key }) => Key) ?? [];
      assert.deepEqual([dropped.join(), warnings.length > 0], [expected, warns]);
    });
});
