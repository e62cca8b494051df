import assert from "node:assert/strict";
import type { Lab } from "../../../tools/src/lab/lab.ts";

/**
 * Removes the default routes of a lab's hosts, so that they reach only each other. A test that tries to contact Docker
 * Hub by mistake fails at once.
 */
export function takeOffline(lab: Lab, names: string[] = lab.nodes.map(({ name }) => name)): void {
  for (const name of names) {
    const script = "busybox ip route del default 2>/dev/null; busybox ip route";
    const { stdout } = lab.exec(name, ["sh", "-c", script]);
    assert.doesNotMatch(stdout, /^default/m, `${name} has a way out`);
  }
}
