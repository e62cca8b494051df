import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { inventory } from "../../src/faults/crash/inventory.ts";
import { Killer } from "../../src/faults/crash/killer.ts";
import type { ProgramKind } from "../../src/faults/crash/programs.ts";
import { SECOND_NETWORK } from "../../src/faults/crash/side-operations.ts";
import { User } from "../../src/faults/crash/user.ts";
import { note, seconds } from "../../src/faults/faults.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { findLeaks } from "../../src/inspect/host-leaks.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { randomFrom } from "../../src/random.ts";
import { until } from "../../src/wait.ts";

/** `CREEL_TEST_SEED=n CREEL_TEST_POINTS=2000` repeats a run, or makes it longer; `npm run test:long` has 200 points. */
const SEED = Number(process.env.CREEL_TEST_SEED);
const POINTS = Number(process.env.CREEL_TEST_POINTS ?? (process.env.CREEL_TEST_LONG ? 200 : 50));
const USERS = 6;
/** The maximum delay of a kill after the previous one, or after the daemon responds again. */
const LONGEST_WAIT_MS = 100;
/** How many of ten kills of creeld or the engine are followed by another before the daemon responds again. */
const SOON_AGAIN = 3;
/** The victims of every twenty kills. creeld is rare, because it takes longest to restart. */
const VICTIMS: ProgramKind[] = [
  ...Array<ProgramKind>(9).fill("engine"),
  ...Array<ProgramKind>(10).fill("shim"),
  "creeld",
];
/** Only a few more addresses than clients, so that a leak soon exhausts them. */
const SUBNET = "10.99.0.0/28";

describe(`crashes of creeld, engine and shims (seed ${SEED})`, function () {
  this.timeout(60_000 + POINTS * 2000);
  const fixture = useLab({ nodes: 1, managers: 1, join: false });

  it(`lose and leave nothing, at ${POINTS} random points`, async () => {
    const { lab } = fixture;
    const rest = lab.rest("node1");
    const random = randomFrom(SEED);
    const killer = new Killer(lab, "node1", random);
    await rest.post("/images/load", await busyboxImage());
    const before = inventory(lab, "node1");
    await rest.post("/networks/create", { Name: "crash", IPAM: { Config: [{ Subnet: SUBNET }] } });
    await rest.post("/networks/create", { Name: SECOND_NETWORK });
    const users = Array.from({ length: USERS }, (_, i) => {
      const restarts = i % 3 === 1;
      const ports = i % 2 === 0 ? { "80/tcp": [{ HostPort: String(20_000 + i) }] } : {};
      const spec = {
        Image: "busybox",
        Cmd: ["sleep", "1000"],
        Volumes: { "/scratch": {} },
        HostConfig: {
          NetworkMode: "crash",
          PortBindings: ports,
          RestartPolicy: { Name: restarts ? "unless-stopped" : "no" },
        },
      };
      return new User(`user${i}`, spec, restarts, rest, randomFrom(SEED + i + 1), killer);
    });
    const begun = performance.now();
    const done = new AbortController();
    const all = users.map(async (user) => {
      while (!done.signal.aborted) await user.step();
    });
    const failed = Promise.all(all).then(() => {});
    for (let point = 0; point < POINTS; ) {
      await Promise.race([delay(random(LONGEST_WAIT_MS)), failed]);
      const victim = VICTIMS[random(VICTIMS.length)]!;
      if (killer.kill(victim)) point++;
      if (victim === "shim" || random(10) < SOON_AGAIN) continue;
      await Promise.race([until("creeld and engine answer", () => rest.get("/containers/json")), failed]);
    }
    done.abort();
    await failed;
    const answers = (kind: "done" | "refused" | "lost") =>
      users.reduce((sum, user) => sum + user.outcomes[kind], 0);
    note(`killed in ${seconds(performance.now() - begun)}: ${JSON.stringify(killer.kills)}`);
    note(
      `${answers("done")} operations done, ${answers("refused")} refused, ${answers("lost")} not answered`,
    );
    await until("creeld and engine answer", () => rest.get("/containers/json"));
    await until("what runs is all there is", async () => {
      const found = await findLeaks(lab, "node1");
      if (found.length > 0) throw new Error(found.join("\n"));
      return true;
    });
    for (const user of users) await user.cleanUp();
    for (const { Id } of await rest.get<{ Id: string }[]>("/images/json?all=1")) {
      // includes images from commits that completed but were not acknowledged
      await rest.delete(`/images/${Id}?force=1`).catch(() => {});
    }
    await rest.post("/images/load", await busyboxImage());
    const { Containers } = await rest.get<{ Containers: object }>("/networks/crash");
    assert.deepEqual(Containers, {});
    await rest.delete("/networks/crash");
    await rest.delete(`/networks/${SECOND_NETWORK}`);
    let now: string[] = [];
    await until("all is as it was before", async () => {
      now = inventory(lab, "node1");
      // a spare shim that was killed may be replaced only when a container needs it
      const withSpare = [...now, "process creel-shim"].sort();
      return [now, withSpare].some((found) => found.join() === before.join());
    }).catch(() => assert.deepEqual(now, before));
  });
});
