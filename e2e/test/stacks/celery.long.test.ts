import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { buildImage } from "../../../tools/src/image.ts";
import { redisFiles } from "../../src/apps/storefront.ts";
import { docker } from "../../src/clients/cli.ts";
import { installed } from "../../src/clients/clients.ts";
import { Project } from "../../src/clients/project.ts";
import { distinct } from "../../src/database/programs.ts";
import { busyboxFiles } from "../../src/images/images.ts";
import { filesIn, python, pythonFiles } from "../../src/images/python.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const JOBS = `
import os, celery, redis
from celery.signals import worker_shutting_down
assert os.environ["VERSION"] != "broken"
app = celery.Celery(broker="redis://redis")

@worker_shutting_down.connect
def stopping(**_):
    redis.Redis("redis").set("stopping", os.environ["VERSION"])

@app.task
def work():
    store = redis.Redis("redis")
    store.set("started", os.environ["VERSION"])
    store.blpop("finish")
    store.set("finished", os.environ["VERSION"])
`;

const compose = (version: string): string => `
services:
  redis:
    image: jobs:1
    command: redis-server --protected-mode no
  worker:
    image: jobs:1
    command: python -m celery -A jobs worker --concurrency 1
    environment: { VERSION: ${version} }
    depends_on: [redis]
    restart: always
    stop_grace_period: 15m
`;

function image(): Promise<Buffer> {
  const packages = installed("celery", (folder) =>
    python("-m", "pip", "install", "--quiet", "--target", folder, "celery==5.5.3", "redis==5.2.1"),
  );
  const jobs = { path: "packages/jobs.py", content: Buffer.from(JOBS) };
  return buildImage({
    tag: "jobs:1",
    files: distinct([
      ...busyboxFiles(),
      ...pythonFiles(),
      ...redisFiles(),
      ...filesIn(packages, "packages", /^bin\//),
      jobs,
    ]),
    env: ["PATH=/usr/bin:/bin", "PYTHONPATH=/packages"],
    exposedPorts: ["8000/tcp"],
  });
}

describe("a Celery worker", () => {
  const fixture = useLab({ nodes: 1 });

  it("finishes a job that outlasts the deployment's timeout, and is rolled back if it cannot start", async () => {
    takeOffline(fixture.lab);
    await docker(fixture.lab).run(["load"], { input: await image() });
    const project = new Project(fixture.lab, "jobs");
    const release = (version: string) => project.write({ "compose.yaml": compose(version) });
    const redis = (command: string) =>
      project.sh("redis", `printf '${command}\\r\\nquit\\r\\n' | nc 127.0.0.1 6379`);
    const has = (key: string, version: string) =>
      until(
        `${version} has ${key}`,
        async () => (await redis(`get ${key}`)).includes(version),
        undefined,
        2_000,
      );
    async function startJob(version: string): Promise<void> {
      await project.sh("worker", "python -c 'import jobs; jobs.work.delay()'");
      await has("started", version);
    }

    await release("v1").ok("up");
    await startJob("v1");
    const deployment = release("v2").run(["up", "--timeout=30s"]);
    await has("stopping", "v1");
    assert.equal(await Promise.race([deployment, delay(45_000)]), undefined);
    await redis("rpush finish now");
    const { code, stderr } = await deployment;
    assert.equal(code, 0, stderr);
    await has("finished", "v1");

    await release("broken").fails("up", "--probation=2m");
    await startJob("v2");
    await redis("rpush finish now");
    await has("finished", "v2");
  }).timeout(900_000);
});
