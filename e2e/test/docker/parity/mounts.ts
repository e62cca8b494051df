// Scenarios about what a mount is, and where its files are.
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { up, writeProject } from "./scenarios.ts";
import type { Side } from "./sides.ts";

const sh = (script: string): string[] => ["sh", "-c", script];
const SERVE = "httpd -p 80 -h /www; httpd -p 81 -h /www; while sleep 0.2; do :; done";

/** From a project on the server. */
export async function mounts(side: Side): Promise<void> {
  await missingPaths(side);
  await renamedData(side);
  await statelessUpdates(side);
  await externalVolume(side);
}

async function missingPaths(side: Side): Promise<void> {
  const paths = [join(side.project.dir, "consume"), join(dirname(side.project.dir), "srv/photos")];
  const services = { app: { volumes: ["./consume:/consume", `${paths[1]}:/photos`] } };
  await up(side, services);
  const first = await side.container("app");
  for (const path of paths) writeFileSync(join(path, "file"), "arrived ");
  await up(side, services);
  side.note("missing paths", {
    files: await side.sh("app", "cat /consume/file /photos/file; echo kept > /consume/written"),
    "same container": first === (await side.container("app")),
  });
  await side.ok("down", "-v");
  side.note("missing paths", { "after down -v": readFileSync(join(side.project.dir, "consume/written")) });
}

/** Each release mounts the same directory under a different name. */
async function renamedData(side: Side): Promise<void> {
  const device = join(side.project.dir, "x");
  mkdirSync(join(device, "db"), { recursive: true });
  const command = sh(`trap 'echo stop >> $$LOG; exit' TERM; echo start >> $$LOG; ${SERVE}`);
  const volumes = { bound: { driver_opts: { type: "none", o: "bind", device } } };
  for (const [source, log] of [
    ["./x/db", "/data/log"],
    ["./x", "/data/db/log"],
    ["bound", "/data/db/log"],
  ]) {
    const db = { command, environment: { LOG: log }, ports: ["8082:80"], volumes: [`${source}:/data`] };
    assert.equal(await up(side, { db }, { volumes }), "succeeds");
  }
  const writers = await side.sh("db", "xargs < /data/db/log");
  assert.equal(writers, "start stop start stop start");
  side.note("renamed data", { writers });
}

/** A client calls a server that takes a while to start. */
async function statelessUpdates(side: Side): Promise<void> {
  // Docker would create it as a directory.
  assert.ok(existsSync("/etc/localtime"));
  const client = {
    command: sh(
      "while sleep 0.2; do timeout 3 wget -qO- http://web/ > /dev/null || echo >> /dev/shm/lost; done",
    ),
    stop_signal: "SIGKILL",
  };
  const server = { command: sh(`sleep 6; ${SERVE}`), stop_signal: "SIGKILL" };
  const volumes = ["/etc/localtime:/etc/localtime"];
  const release = async (version: number, ports: string[]): Promise<string> => {
    const web = { ...server, volumes, ports, environment: { VERSION: version } };
    assert.equal(await up(side, { web, client }), "succeeds");
    const wait = "until timeout 3 wget -qO- http://web/ > /dev/null; do sleep 1; done; sleep 4";
    return await side.sh("client", `${wait}; rm /dev/shm/lost 2> /dev/null && echo true || echo false`);
  };
  await release(1, ["8083:80"]);
  side.note("with the time zone", { "loses requests": await release(2, ["8083:80"]) });
  side.note("with an added port", { "loses requests": await release(2, ["8083:80", "8084:81"]) });
}

async function externalVolume(side: Side): Promise<void> {
  const device = join(side.project.dir, "media");
  mkdirSync(device);
  writeFileSync(join(device, "file"), "media");
  await side.docker.ok(
    "volume",
    "create",
    "-o",
    "type=none",
    "-o",
    "o=bind",
    "-o",
    `device=${device}`,
    "media",
  );
  const reader = { restart: "always", volumes: ["media:/media"] };
  const services = { first: reader, second: { ...reader, depends_on: ["first"] } };
  assert.equal(await up(side, services, { volumes: { media: { external: true } } }), "succeeds");
  await side.reboot();
  for (const name of Object.keys(services))
    side.note("external volume after a reboot", { [name]: await side.sh(name, "cat /media/file") });
}

/** From a project that only Creel's client has. */
export async function laptop(side: Side): Promise<void> {
  const services = { app: { volumes: ["./app.conf:/etc/app.conf"] } };
  side.project.write({ "app.conf": "first" });
  writeProject(side, services);
  await side.ok("run", "--rm", "-T", "app", "true");
  for (const text of ["second", "third"]) {
    side.project.write({ "app.conf": text });
    await up(side, services);
    side.note("run before up", { [text]: await side.sh("app", "cat /etc/app.conf") });
  }
}
