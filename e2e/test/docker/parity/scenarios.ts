// Scenarios that run on both engines. A scenario never checks which engine it runs on.
import { setTimeout as delay } from "node:timers/promises";
import { until } from "../../../src/wait.ts";
import { Observer, SERVICES } from "./observe.ts";
import { BASE, shopFiles } from "./project.ts";
import type { Side } from "./sides.ts";

/** How long to wait for something that one of the engines never does. */
const PATIENCE_MS = 150_000;
const CRASH = "touch /dev/shm/crash";

/** The quick part of {@link lifecycle}. */
export async function startAndCrash(side: Side): Promise<Observer> {
  const observer = new Observer(side);
  side.project.write(shopFiles());
  await side.ok("up");
  await observer.observe("start");
  for (const service of SERVICES) await crash(side, service);
  await observer.observe("crash");
  return observer;
}

/** The exec may end with its container. */
async function crash(side: Side, service: string): Promise<void> {
  await side.docker.run(["exec", await side.container(service), "sh", "-c", CRASH]);
}

/** Start, crash, reboot, restart, stop, update, scale and down. */
export async function lifecycle(side: Side): Promise<void> {
  const observer = await startAndCrash(side);
  await side.reboot();
  await observer.observe("reboot");
  await side.ok("up");
  await observer.observe("unchanged", []);
  await side.ok("restart");
  await observer.observe("restart");
  await side.ok("stop");
  side.note("stop", { containers: await side.docker.ok("ps", "-q") });
  await side.ok("start");
  await observer.observe("start again");
  await side.ok("stop", "web");
  side.note("stop one", { containers: (await side.docker.ok("ps", "-q")).split("\n").length });
  await side.ok("up");
  await observer.observe("up after stop", ["web"]);
  side.project.write(shopFiles({ version: 2 }));
  await side.ok("up");
  await observer.observe("update", ["db", "web"]);

  const first = await side.container("web");
  side.project.write(shopFiles({ version: 2, replicas: 3 }));
  await side.ok("up");
  const replicas = await side.containers("web");
  side.note("scale up", {
    replicas: replicas.length,
    "first replica stays": replicas.includes(first),
    "third replica": await side.sh(
      "db",
      "for i in $(seq 30); do wget -qO- http://shop-web-3/ && exit; sleep 1; done; echo no",
    ),
    "addresses of the service": await side.sh("db", "nslookup -type=a web. | grep -c ^Name"),
  });
  await side.ok("stop", "web");
  await side.ok("start", "web");
  const started = await side.containers("web");
  side.note("stop and start", { "same replicas": started.sort().join() === replicas.toSorted().join() });
  side.project.write(shopFiles({ version: 2 }));
  await side.ok("up");
  await observer.observe("scale down", []);

  await side.ok("down");
  side.note("down", await leftovers(side));
  await side.ok("up");
  await observer.observe("up again");
  await side.ok("down", "-v");
  side.note("down -v", await leftovers(side));
}

async function leftovers(side: Side): Promise<Record<string, unknown>> {
  const names = (kind: string, name: string): Promise<string> =>
    side.docker.ok(kind, "ls", "--format={{.Name}}", `--filter=name=${name}`);
  return {
    containers: await side.docker.ok("ps", "-q"),
    networks: await names("network", "shop_"),
    "named volume": await names("volume", "shop_named"),
  };
}

/** Writes a compose file whose services have the test image. */
export function writeProject(side: Side, services: Record<string, object>, more: object = {}): void {
  const complete = Object.entries(services).map(([name, service]) => [name, { ...BASE, ...service }]);
  side.project.write({ "compose.yaml": JSON.stringify({ services: Object.fromEntries(complete), ...more }) });
}

export async function up(side: Side, services: Record<string, object>, more: object = {}): Promise<string> {
  writeProject(side, services, more);
  return (await side.run("up", "--remove-orphans")).code === 0 ? "succeeds" : "fails";
}

/** Services that crash or become unhealthy. */
export async function failures(side: Side): Promise<void> {
  const healthcheck = { test: "test ! -e /dev/shm/sick", interval: "1s", retries: 2 };
  const services = {
    "no-policy": {},
    never: { restart: "no", expose: [80] },
    unhealthy: { restart: "always", healthcheck },
    "stale-pid": { restart: "always", command: ["sh", "-c", "test ! -e /pid && touch /pid && exec /server"] },
  };
  side.note("failures", { up: await up(side, services) });
  const runOf = async (service: string): Promise<string> => {
    const [id] = await side.containers(service);
    const result = id ? await side.docker.run(["exec", id, "cat", "/dev/shm/run"]) : undefined;
    return result?.code === 0 ? result.stdout : "";
  };
  const watch = async (service: string): Promise<void> => {
    const first = await until(`${service} starts`, async () => (await runOf(service)) || undefined);
    await (service === "unhealthy" ? side.sh(service, "touch /dev/shm/sick") : crash(side, service));
    let runsAgain = false;
    for (const end = Date.now() + PATIENCE_MS; !runsAgain && Date.now() < end; await delay(3_000))
      runsAgain = !["", first].includes(await runOf(service));
    side.note(`failures: ${service}`, { "runs again": runsAgain });
  };
  await Promise.all(Object.keys(services).map(watch));
}

/** What `up` accepts and repeats. */
export async function deployments(side: Side): Promise<void> {
  const volumes = ["named:/named"];
  const services = {
    migrate: { volumes, command: ["sh", "-c", "echo >> /named/runs"] },
    app: { volumes, depends_on: { migrate: { condition: "service_completed_successfully" } } },
  };
  const deploy = (added: Record<string, object> = {}, more: object = {}): Promise<string> =>
    up(side, { ...services, ...added }, { volumes: { named: {} }, ...more });
  side.note("up", {
    twice: [await deploy(), await deploy()],
    "runs of a one-shot service": await side.sh("app", "wc -l < /named/runs"),
    "with a crash": await deploy({ broken: { restart: "always", command: ["false"] } }),
    "without a health check": await deploy({
      late: { depends_on: { app: { condition: "service_healthy" } } },
    }),
    "with a device": await deploy({ device: { devices: ["/dev/zero:/dev/more"] } }),
    "has the device": await side.sh("device", "test -c /dev/more && echo true || echo false"),
  });
  await deploy({ "laravel.test": {} });
  const [dotted] = (
    await side.docker.ok("ps", "-q", "--filter=label=com.docker.compose.service=laravel.test")
  ).split("\n");
  side.note("a key with a dot", {
    "has its label": Boolean(dotted) || "no",
    "reaches its replica": await side.sh(
      "app",
      `timeout 10 wget -qO- http://${side.name}-laravel.test-1/ || echo no`,
    ),
  });
  const healthcheck = { test: "test -e /dev/shm/well", interval: "1s", start_period: "5m" };
  const deployed = deploy({ slow: { healthcheck } });
  await until("the server listens", () => side.sh("slow", "cat /dev/shm/run"));
  side.note("up", {
    "reaches a starting service": await side.sh("app", "timeout 5 wget -qO- http://slow/ || echo no"),
  });
  await side.sh("slow", "touch /dev/shm/well");
  side.note("up", {
    "with a slow start": await deployed,
    "with a changed network": await deploy({}, { networks: { default: { internal: true } } }),
  });
  await up(side, { app: { deploy: { labels: { "creel.accept-loss": "data:named:none" } } } });
  await side.ok("down", "-v");
  side.note("down -v", {
    "undeclared volume": await side.docker.ok("volume", "ls", "-q", `--filter=name=${side.name}_named`),
  });
}
