// The demo of the main use case: a local cluster, a scaled service and load-balanced responses.

import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { live } from "./src/demo/live.ts";
import { sendRequests, tallyTable } from "./src/demo/requests.ts";
import { converged, createService, scaleService } from "./src/demo/service.ts";
import { Lab } from "./src/lab/lab.ts";
import { root } from "./src/root.ts";

/** The examples in the README and the help publish other ports, so they work in the same lab. */
const PORT = 8000;
const CREEL = join(root, "bin/creel");
const once = process.argv.includes("--once");
const say = (line: string) => console.log(`· ${line}`);
const unknown = process.argv.slice(2).filter((word) => word !== "--once");
if (unknown.length > 0) {
  console.error(
    `creel: unknown option ${unknown.join(" ")}; npm start takes --once: show everything once, then end`,
  );
  process.exit(2);
}

const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => interrupted.abort());
// If the pipe closes (`npm start | head`), the hosts must still be torn down.
for (const stream of [process.stdout, process.stderr]) stream.on("error", () => interrupted.abort());

/** Runs creel in its own session, so that Ctrl-C leaves no half-made lab. */
async function creel(...args: string[]): Promise<string> {
  const env = { ...process.env, CREEL_DEMO: "1" };
  return (await promisify(execFile)("setsid", ["--wait", CREEL, ...args], { env })).stdout;
}

const suffix = randomBytes(3).toString("hex");
const dir = join(tmpdir(), `creel-${suffix}`);
let name = "lab";

async function main(): Promise<void> {
  if ((await creel("context", "ls", "--quiet")).split("\n").includes(name)) name = `lab-${suffix}`;
  say(`creating a lab of three nodes in ${dir}`);
  await creel("lab", "up", name, "--dir", dir);
  const lab = Lab.open(dir);
  say(
    `the cluster runs on bridge ${lab.bridge}: ${lab.nodes.map((node) => `${node.name} ${node.address}`).join(", ")}`,
  );

  const rest = lab.rest("node1");
  const id = await createService(rest, { name: "whoami", image: "whoami:latest", replicas: 3, port: PORT });
  await converged(rest, id, 3, interrupted.signal);
  say(`service whoami runs 3 replicas, published on port ${PORT} of every host`);
  await scaleService(rest, id, 6);
  await converged(rest, id, 6, interrupted.signal);
  say("scaled to 6 replicas");

  const hosts = lab.nodes.map((node) => ({ name: node.name, address: node.address }));
  const tally = await sendRequests(hosts, PORT, 60, interrupted.signal);
  console.log(`\n${tallyTable(tally)}\n`);
  if (tally.failed > 0) throw new Error(`${tally.failed} requests failed: see ${dir}/node*/creeld.log`);
  const answered = tally.tasks.size;
  if (answered !== 6) throw new Error(`only ${answered} of 6 replicas answered`);
  console.log(
    `3 hosts, 6 replicas: ${tally.total} requests to 3 addresses, answered by all ${answered} replicas in turn`,
  );
  if (once) return;

  console.log(`
Try these in a second terminal. \`docker --context ${name}\` works too.
  export PATH="${join(root, "bin")}:$PATH"
  creel -c ${name} node ls
  creel -c ${name} service ls
  creel -c ${name} service scale whoami=9
  curl http://${lab.node("node1").address}:${PORT}/
  creel -c ${name} top
  creel -c ${name} dashboard    # opens it in your browser
  "${join(root, "tools/lab")}" kill --dir ${dir} node3
`);
  await live(lab, hosts, PORT, interrupted.signal);
}

async function cleanUp(): Promise<void> {
  if (!existsSync(dir)) return;
  if (!once) say("removing the lab");
  await creel("lab", "down", name, "--dir", dir);
}

let failure: Error | undefined;
try {
  await main();
} catch (error) {
  if (!interrupted.signal.aborted) failure = error as Error;
}
try {
  if (failure === undefined || process.env.CREEL_KEEP === undefined) await cleanUp();
} catch (error) {
  failure ??= error as Error;
}
if (failure !== undefined) {
  console.error(`creel: ${failure.message}`);
  console.error("creel: run it again with CREEL_KEEP=1 to keep the nodes' logs until `creel lab down`");
}
process.exit(failure === undefined ? 0 : 1);
