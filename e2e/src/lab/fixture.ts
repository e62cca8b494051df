import { useSharedLab } from "./shared-lab.ts";
import { type Fixture, type FixtureOptions, startLab, type TemporaryLab } from "./temporary-lab.ts";

export type { Fixture, FixtureOptions };

/**
 * Registers mocha hooks that start a lab before the tests, and remove it after them. For one plain node, see shared-lab.ts.
 * Where only the tests tagged `[main]` run, suites without special options reuse each other's hosts.
 */
export function useLab(options: FixtureOptions = {}): Fixture {
  const { nodes = 3, managers = Math.min(3, nodes), join = true, ...special } = options;
  if (process.env.CREEL_TEST_SHARE_LABS && Object.keys(special).length === 0)
    return useSharedLab(nodes, join ? managers : 0);
  const fixture = {} as Fixture;
  let started: TemporaryLab | undefined;
  globalThis.before(async function () {
    this.timeout(600_000);
    started = await startLab(options);
    fixture.lab = started.lab;
  });
  globalThis.after(async function () {
    this.timeout(600_000);
    await started?.remove();
  });
  return fixture;
}
