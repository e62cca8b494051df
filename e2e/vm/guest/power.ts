import assert from "node:assert/strict";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import type { Group } from "./suite.ts";
import { docker, FILES, get, ok, until } from "./tools.ts";

const STACK = "/var/lib/creel-check-ledger";
const COMMITTED = `${STACK}.rows`;
const URL = "http://10.0.2.15:8080/ledger";
/** Long, because PostgreSQL initializes its database under emulation. */
const START_SECONDS = 900;

/** Builds a version of e2e/stacks/ledger under the same tag as the last one, and deploys it. */
async function release(version: number): Promise<void> {
  writeFileSync(`${STACK}/version`, `${version}\n`);
  await ok("creel", "build", "-q", "-t", "ledger:1", STACK);
  await ok("creel", "up", "-d", "-p", "ledger", "-f", `${STACK}/compose.yaml`);
}

/**
 * Checks that what Creel and a database have acknowledged is on disk. A lab cannot show that, as its hosts keep the
 * page cache.
 */
export const powerChecks: Group = {
  name: "after a power failure",
  reboot: "without power",
  async before() {
    cpSync(`${FILES}/ledger`, STACK, { recursive: true });
    await docker("swarm", "init", "--advertise-addr", "10.0.2.15");
    await docker("load", "-i", `${FILES}/programs.tar`);
    await release(1);
    const committed: number[] = [];
    let id = 0;
    const commit = async () => {
      if ((await get(`${URL}?${++id}`)).includes("INSERT 0 1")) committed.push(id);
      return committed.length === 5;
    };
    await until("five rows", commit, START_SECONDS);
    writeFileSync(COMMITTED, committed.join("\n"), { flush: true });
    await release(2);
  },
  async after() {
    await docker("swarm", "leave", "--force");
    await docker("volume", "rm", "ledger_data");
  },
  items: [
    {
      name: "the version that was built and deployed a moment before answers, with every committed row",
      async check() {
        const answer = async () => {
          const text = await get(URL);
          assert.match(text, /^2 2\n[\d\n]*$/);
          return text.split("\n");
        };
        const rows = await until("version 2 answers", answer, START_SECONDS);
        const missing = readFileSync(COMMITTED, "utf8")
          .split("\n")
          .filter((row) => !rows.includes(row));
        assert.deepEqual(missing, []);
        await ok("creel", "image", "verify");
      },
    },
  ],
};
