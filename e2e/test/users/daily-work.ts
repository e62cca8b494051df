import assert from "node:assert/strict";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { type Cli, cliWith } from "../../src/clients/cli.ts";
import { SshHosts } from "../../src/lab/ssh-hosts.ts";
import { until } from "../../src/wait.ts";
import { QUICK, WAIT_MS, type World } from "./world.ts";

/** Everyday commands, over each transport by which the client reaches a manager. */
export function dailyWork(world: World): void {
  const transports: Record<string, () => Promise<Cli>> = {
    socket: async () => world.admin,
    tls: async () => (await world.deployer("daily", "--stack", "day-tls")).creel,
    async ssh() {
      const hosts = new SshHosts(world.lab);
      hosts.sh(
        "node1",
        `mkdir /run/creel; ln -s ${world.lab.socket("node1")} /run/creel/creel.sock
        ln -s ${root}/bin/creel /usr/bin/creel`,
      );
      return cliWith("creel", { ...hosts.env, DOCKER_HOST: "ssh://root@node1" });
    },
  };

  it(`serves the daily work over ${Object.keys(transports).join(", ")} [long]`, async () => {
    const days = await Promise.allSettled(
      Object.entries(transports).map(async ([name, connect]) =>
        workingDay(world, await connect(), `day-${name}`),
      ),
    );
    assert.deepEqual(
      days.flatMap((day) => (day.status === "rejected" ? day.reason : [])),
      [],
    );
  });
}

async function workingDay({ lab, write, project, dir }: World, client: Cli, stack: string): Promise<void> {
  const service = `${stack}_web`;
  // only the client has the project: the hosts of a lab see this machine's files, unless something is mounted over them
  mkdirSync(join(dir, stack));
  for (const { name } of lab.nodes)
    lab.exec(name, ["mount", "-t", "tmpfs", "-o", "size=1m", "none", join(dir, stack)]);
  const release = (version: number) => {
    write(
      `${stack}/Dockerfile`,
      `FROM base\nRUN --mount=type=secret,id=token echo ${version} $(cat /run/secrets/token) > /version\nVOLUME /of-image\n`,
    );
    write(`${stack}/token`, "token");
    write(`${stack}/app.conf`, `conf ${version}`);
    const web = {
      ...QUICK,
      image: undefined,
      build: { context: ".", secrets: ["token"] },
      command: ["sh", "-c", "echo started; sleep 1000"],
      volumes: ["./app.conf:/app.conf:ro", "data:/data", "/unnamed"],
      labels: { "creel.check": "none" },
    };
    return project(stack, {
      services: { web },
      secrets: { token: { file: "./token" } },
      volumes: { data: {} },
    });
  };
  const seen = () => client.ok("exec", service, "cat", "/version", "/app.conf");

  await client.ok("up", ...release(1));
  assert.equal(await seen(), "1 token\nconf 1");
  await client.ok("exec", service, "sh", "-c", "echo a > /of-image/file; echo b > /unnamed/file");
  assert.match(await client.ok("plan", "up", ...release(2)), new RegExp(`${service} is updated`));
  await client.ok("up", ...release(2));
  assert.equal(await seen(), "2 token\nconf 2");
  assert.equal(await client.ok("exec", service, "cat", "/of-image/file", "/unnamed/file"), "a\nb");
  await until(
    "the log",
    async () => (await client.ok("service", "logs", service)).includes("started"),
    WAIT_MS,
  );
  assert.match(await client.ok("why", service), /1 of 1/);
  await client.ok("cp", write(`${stack}/in`, "copied"), `${service}:/data/file`);
  await client.ok("cp", `${service}:/data/file`, join(dir, stack, "out"));
  assert.equal(readFileSync(join(dir, stack, "out"), "utf8"), "copied");
  const typed = await client.run(
    ["stack", "run", ...release(2), "web", "sh", "-c", "cat - /data/file; exit 7"],
    { input: "typed " },
  );
  assert.deepEqual([typed.stdout, typed.code], ["typed copied", 7], typed.stderr);
  await client.ok("stack", "rollback", stack);
  assert.equal(await seen(), "1 token\nconf 1");
  assert.match(
    await client.ok("down", "-v", "--force", ...release(2)),
    new RegExp(`Removing volume ${stack}_data`),
  );
}
