// Swarm-style services behind a published port, with the default settings and no health check.
import { setTimeout as delay } from "node:timers/promises";
import { until } from "../../src/wait.ts";
import type { World } from "../world.ts";

const WEB = "plain_web";
const API = ["--network=plain", "--env=REDIS_URL=redis://plain_redis", "--env=RELEASE=1", "guestbook:1"];
/** A wrapper that keeps running after its server exits, like many entrypoint scripts. */
const WRAPPER =
  'eval "$PRELUDE"; node server.mjs & echo $! > /dev/shm/pid; trap exit TERM; busybox sleep 999999 & wait';
const REMOVED_WITHIN_MS = 2_000;
const REQUESTS = 60;

export async function createServices(world: World): Promise<void> {
  const { version } = await world.checkOut();
  const redis = [
    "--mount=src=plain_entries,dst=/data",
    "redis:7",
    "--appendonly",
    "yes",
    "--appendfsync",
    "always",
  ];
  const web = [`--name=${WEB}`, "--replicas=3", `--publish=${world.app.withoutStack?.port}:8000`];
  await world.ok(["build", "--tag=guestbook:1", "."]);
  await world.ok(["network", "create", "--driver=overlay", "plain"]);
  await world.ok(["service", "create", "--name=plain_redis", "--network=plain", ...redis]);
  await world.deploy(version, ["service", "create", ...web, ...API, "sh", "-c", WRAPPER]);
}

export const update = (world: World): Promise<void> => updateWith(world);

/** Deploys a good release with additional options. It must exit with code 0 and not be rolled back. */
async function updateWith(world: World, ...options: string[]): Promise<void> {
  const { version } = await world.checkOut();
  await world.deploy(version, ["service", "update", `--env-add=RELEASE=${version}`, ...options, WEB]);
}

export async function openMetricsFirst(world: World): Promise<void> {
  await updateWith(
    world,
    "--env-add=PRELUDE=busybox httpd -p 9090; busybox sleep 25",
    "--update-parallelism=2",
  );
  await updateWith(world, "--env-rm=PRELUDE", "--update-parallelism=1");
}

export async function turnDebuggerOff(world: World): Promise<void> {
  const check = ["--health-cmd=busybox netstat -ltn | busybox grep -q :8000", "--health-interval=2s"];
  await updateWith(world, "--env-add=PRELUDE=busybox httpd -p 9229", "--publish-add=9229:9229", ...check);
  await expectOutput(world, ["service", "update", "--env-rm=PRELUDE", WEB], 0, /Warning: .*not on port 9229/);
  await updateWith(world, "--publish-rm=9229", "--no-healthcheck");
}

/** Restarts the only replica of a server that needs 40 s to listen. */
export async function restartSlowServer(world: World): Promise<void> {
  await updateWith(world, "--env-add=PRELUDE=busybox sleep 40", "--replicas=1", "--update-order=start-first");
  await world.deploy(world.version, ["service", "update", "--force", WEB]);
  await updateWith(world, "--env-rm=PRELUDE", "--replicas=3");
  await world.ok(["service", "update", "--update-order=stop-first", WEB]);
}

export async function updateToLocalhost(world: World): Promise<void> {
  await expectOutput(
    world,
    ["service", "update", "--env-add=BIND=127.0.0.1", WEB],
    1,
    /paused.*only at localhost/,
  );
  await expectAllServed(world);
  await world.deploy(world.version, ["service", "rollback", WEB]);
}

/** The service converges, as in Swarm, but must not be reported as healthy. */
export async function createWithWrongPort(world: World): Promise<void> {
  const create = ["service", "create", "--name=wrong", "--publish=8081:3000", ...API];
  await expectOutput(world, create, 0, /Warning: wrong\.1 .*port 3000/);
  await expectExplained(world, "wrong", /listens on port 8000, but not on port 3000/);
  await world.ok(["service", "rm", "wrong"]);
}

export async function killServer(world: World): Promise<void> {
  const cause = /has stopped listening on port 8000/;
  await world.ok(["exec", `${WEB}.1`, "sh", "-c", "kill -9 $(cat /dev/shm/pid)"]);
  if (world.settings.busyMachine) await expectExplained(world, WEB, cause);
  await delay(REMOVED_WITHIN_MS);
  await expectAllServed(world);
  await expectExplained(world, WEB, cause);
  await world.deploy(world.version, ["service", "update", "--force", WEB]);
}

async function expectOutput(world: World, args: string[], exitCode: number, text: RegExp): Promise<void> {
  const { code, stdout, stderr } = await world.creel(args);
  if (code !== exitCode || !text.test(stdout + stderr))
    world.report("exit codes", [`expected exit code ${exitCode} and ${text}, but got ${code}: ${stderr}`]);
}

async function expectExplained(world: World, service: string, cause: RegExp): Promise<void> {
  for (const args of [["status"], ["why", service]]) {
    const explains = async (): Promise<boolean> =>
      cause.test((await world.creel(args, { quiet: true })).stdout);
    await until(`${args[0]} says ${cause}`, explains, world.deadlineMs, 1_000).catch((error: Error) =>
      world.report("status", [error.message]),
    );
  }
}

/** Opens enough connections to reach each replica that receives traffic, and reports failures. */
async function expectAllServed(world: World): Promise<void> {
  const visitor = world.production.visitor();
  const views = await Promise.allSettled(Array.from({ length: REQUESTS }, () => world.app.view(visitor)));
  visitor.close();
  const failed = views.filter(({ status }) => status === "rejected").length;
  if (failed > 0)
    world.report("visitors", [`${failed} of ${REQUESTS} requests failed, although two replicas listen`]);
}
