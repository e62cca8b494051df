import { appendFileSync, cpSync, globSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { thawCgroups } from "../../tools/src/lab/cgroups.ts";
import type { DebianRelease } from "../../tools/src/lab/servers/tree.ts";
import { weighContainers } from "../../tools/src/lab/shares.ts";
import { isUp } from "../../tools/src/lab/state.ts";
import { root } from "../../tools/src/root.ts";
import { buildRelease, PREVIOUS_RELEASE } from "../release/releases.ts";
import { FolderRepository } from "../src/database/backups.ts";
import { startServers } from "../src/lab/servers.ts";
import { startLab } from "../src/lab/temporary-lab.ts";
import { StorageServer } from "../src/servers/storage-servers.ts";
import { Webhooks } from "../src/servers/webhooks.ts";
import { createServices } from "./events/services.ts";
import { type Event, type Step, stepName } from "./events/table.ts";
import { GROWTH_SAMPLES } from "./invariants.ts";
import { judgeStep } from "./judge.ts";
import { type Finding, knownAs } from "./known-failures.ts";
import { ALERTS_PATH, Monitor } from "./monitor.ts";
import { Timeline } from "./timeline.ts";
import { Visitor } from "./visitor.ts";
import { PRODUCTION, type Settings, World } from "./world.ts";

const TYPICAL_CONTAINERS = 6;
/** A closed port, so that no registry is contacted in the moment between a node's boot and its isolation. */
const NO_REGISTRIES = "--https-proxy=http://127.0.0.1:1";

export interface RunOptions extends Settings {
  nodes: number;
  /** Runs the nodes as servers of this Debian release, with the package installed. */
  debian?: DebianRelease | undefined;
  steps: Iterable<Step>;
  /** Sets up no repository, for steps that need none. */
  withoutBackups?: boolean;
  /** The time limit for starting steps, counted from the first deployment. */
  minutes?: number;
  /** Continues after a violation. */
  keepGoing?: boolean;
  /** Ends the run and removes its lab. */
  signal?: AbortSignal;
}

export interface Outcome {
  failures: Finding[];
  /** The subjects of the known failures that occurred. */
  known: Set<string>;
  /** The folder with the logs. It is removed unless there are failures. */
  logs: string;
}

/** Takes an application through the steps, until one has a violation that is not a known failure. */
export async function runAcceptance(options: RunOptions): Promise<Outcome> {
  const { app, nodes, minutes = Infinity, keepGoing, signal } = options;
  const timeline = new Timeline();
  const outcome: Outcome = { failures: [], known: new Set(), logs: timeline.dir };
  const aborted = new Promise<never>((_, reject) =>
    signal?.addEventListener("abort", () => reject(signal.reason)),
  );
  // It is awaited only during steps.
  aborted.catch(() => {});
  const steps = Iterator.from(options.steps);
  let next = steps.next().value;
  let end: number | undefined;
  const isOver = (): boolean => (outcome.failures.length > 0 && !keepGoing) || Date.now() > (end ?? Infinity);

  // If a step leaves the cluster broken, the remaining steps get a new one.
  while (next && !isOver()) {
    timeline.print(
      `${app.name} on ${nodes} node${nodes > 1 ? "s" : ""}: building images and the lab. Logs, kept after a failure: ${timeline.dir}`,
    );
    await using cleanup = new AsyncDisposableStack();
    const installation = next.some(({ name }) => name.startsWith("upgrade"))
      ? buildRelease(PREVIOUS_RELEASE)
      : undefined;
    const { world, monitor } = await createWorld(options, timeline, cleanup, installation);
    const play = async (step: Step): Promise<boolean> => {
      signal?.throwIfAborted();
      const { findings, isIntact } = await Promise.race([judgeStep(world, monitor, step), aborted]);
      for (const finding of findings) {
        const subject = knownAs(finding, findings);
        if (subject) outcome.known.add(subject);
        else outcome.failures.push(finding);
        timeline.print(
          `  ${subject ? `known (${subject})` : "FAILED"} ${finding.invariant}: ${finding.message}`,
        );
      }
      return isIntact;
    };
    const earlierFailures = outcome.failures.length;
    let isIntact = await play([FIRST_DEPLOYMENT]);
    end ??= Date.now() + minutes * 60_000;
    const played: string[] = [];
    for (; next && isIntact && !isOver(); next = steps.next().value) {
      played.push(stepName(next));
      isIntact = await play(next);
    }
    if (world.usage.length < GROWTH_SAMPLES)
      timeline.print(
        `growth was not judged: that takes ${GROWTH_SAMPLES} deployments, as in the event many-releases`,
      );
    if (outcome.failures.length > earlierFailures) {
      const { stdout, stderr } = await world.creel(["stack", "logs", PRODUCTION, "--timestamps"], {
        quiet: true,
      });
      appendFileSync(join(timeline.dir, "services.log"), stdout + stderr);
      timeline.print(
        `replay: npm run acceptance -- --app ${app.name} --nodes ${nodes}${options.debian ? ` --debian ${options.debian}` : ""} --events ${played.join() || "release"}${options.probation ? ` --probation ${options.probation}` : ""}`,
      );
      timeline.print(`logs: ${timeline.dir}`);
    }
    // The first deployment has failed.
    if (played.length === 0) break;
  }
  if (outcome.failures.length === 0) timeline.remove();
  return outcome;
}

/** A cluster with the application's images, alerts, backups and a deployer for CI. */
export async function createWorld(
  options: RunOptions,
  timeline: Timeline,
  cleanup: AsyncDisposableStack,
  installation?: string,
): Promise<{ world: World; monitor: Monitor }> {
  const { app, nodes, debian } = options;
  const images = await app.images();
  options.signal?.throwIfAborted();
  const diskMegabytes = 20_000;
  const { lab, remove } = await (debian
    ? startServers({ count: nodes, debian, installation: installation ?? root, diskMegabytes, join: true })
    : startLab({ nodes, installation, diskMegabytes, flags: [NO_REGISTRIES] }));
  cleanup.defer(remove);
  const { dir } = lab;
  weighContainers(lab, TYPICAL_CONTAINERS);
  cleanup.defer(() => {
    for (const log of globSync("node*/{.,run,data,data/proxy}/*.log", { cwd: dir }))
      cpSync(join(dir, log), join(timeline.dir, basename(dir), log));
    // A frozen server runs no command.
    thawCgroups(lab.cgroup);
    for (const { name } of debian ? lab.nodes.filter(isUp) : [])
      writeFileSync(
        join(timeline.dir, basename(dir), name, "journal.log"),
        lab.exec(name, ["journalctl"]).stdout,
      );
  });
  const repository = options.withoutBackups
    ? undefined
    : cleanup.adopt(await StorageServer.sftp(lab), (server) => server.kill());
  const webhooks = cleanup.adopt(await Webhooks.start(lab), (server) => server.stop());
  const world = cleanup.adopt(new World(lab, options, timeline, repository), (each) => each.stop());
  const password = `--password-file=${new FolderRepository(lab).passwordFile}`;
  const context = join(dir, "ci.context");
  for (const command of [
    ...(options.busyMachine ? [["swarm", "update", "--dispatcher-heartbeat=60s"]] : []),
    ["alert", "add", webhooks.url(ALERTS_PATH)],
    ...(repository ? [["backup", "init", ...repository.initArguments, password]] : []),
    [
      "user",
      "add",
      "ci",
      "--role=deployer",
      `--stack=${app.name}`,
      `--stack=${app.name}-preview-*`,
      `--output=${context}`,
    ],
    ["context", "import", "ci", context],
  ])
    await world.ok(command, { quiet: true });
  await world.publish(images);
  return { world, monitor: cleanup.adopt(new Monitor(world, webhooks), (monitor) => monitor.stop()) };
}

export const FIRST_DEPLOYMENT: Event = {
  name: "first-deployment",
  async run(world) {
    const { app, lab, production } = world;
    if (app.withoutStack) await createServices(world);
    else await world.deploy((await world.checkOut()).version);
    await app.setUp?.(production);
    for (let i = 0; i < Math.max(2, lab.nodes.length); i++)
      world.audience.add(new Visitor(production.origin, () => world.addressFor(i)));
  },
};
