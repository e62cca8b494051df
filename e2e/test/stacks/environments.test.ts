import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { addUser } from "../../src/clients/users.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";

const QUICK = "stop_signal: SIGKILL, deploy: {update_config: {monitor: 100ms}}";
const version = (n: number) => ({ Dockerfile: `FROM busybox\nRUN echo ${n} > /version\nCMD sleep 1000\n` });

describe("environments, as a deployer on two clusters", () => {
  const [test, prod] = [useLab({ nodes: 1 }), useLab({ nodes: 1 })];
  const project = (name: string): Project => {
    const made = new Project(test.lab, name);
    made.node = undefined;
    return made;
  };
  before(async () => {
    const config = join(test.lab.dir, "projects", ".docker");
    mkdirSync(config, { recursive: true });
    for (const { lab } of [test, prod]) takeOffline(lab);
    const busybox = await busyboxImage();
    await Promise.all([test, prod].map(({ lab }) => loadEverywhere(lab, [busybox])));
    const deployer = ["--role", "deployer", "--stack"];
    await addUser(test.lab, config, "test", ...deployer, "notes-*");
    await addUser(prod.lab, config, "prod", ...deployer, "notes");
  });

  it("deploys each from its own files, and promotes the very images [main]", async () => {
    const notes = project("notes").write({
      "creel.yaml": `environments:
  staging: {context: test, stack: notes-staging, files: compose.yaml, variables: {WHERE: staging}}
  demo: {context: test, stack: notes-demo, files: compose.yaml, variables: {WHERE: demo}}
  production: {context: prod, stack: notes, files: compose.yaml, env_files: production.env}`,
      "compose.yaml": `services:
  web: {build: ., environment: [WHERE, LAPTOP], ${QUICK}}
  db: {image: busybox, command: sleep 1000, ${QUICK}}`,
      "compose.override.yaml": "services: {web: {environment: {LAPTOP: override}}}",
      ".env": "LAPTOP=env",
      "production.env": "WHERE=production",
      ...version(1),
    });
    const seen = (name: string) =>
      notes.ok(
        "stack",
        "exec",
        "--environment",
        name,
        "web",
        "sh",
        "-c",
        "echo $WHERE $LAPTOP $(cat /version)",
      );
    const digests = async (name: string) =>
      (await notes.ok("-e", name, "service", "inspect", "web", "db")).match(/@sha256:\w+/g);
    assert.match(await notes.fails("up", "-e", "production", "--from", "staging"), /staging is not deployed/);
    await notes.ok("up", "-q", "-e", "staging");
    assert.match(
      await notes.fails("-c", "test", "why", "web"),
      /if web is defined in the Compose file: .* such as --environment staging/,
    );
    notes.write(version(2));

    const [demo = "", production = ""] = await Promise.all(
      ["demo", "production"].map((name) => notes.ok("up", "-e", name, "--from", "staging")),
    );
    assert.doesNotMatch(demo, /Building|Copying/);
    assert.match(production, /Copying notes-staging_web:latest from staging/);
    const names = ["staging", "demo", "production"];
    assert.deepEqual(await Promise.all(names.map(seen)), ["staging 1", "demo 1", "production 1"]);
    const [wanted, ...others] = await Promise.all(names.map(digests));
    assert.equal(wanted?.length, 2);
    assert.deepEqual(others, [wanted, wanted]);
    assert.equal(await creel(prod.lab).ok("stack", "ls", "--format", "{{.Name}}"), "notes");
    assert.match(await notes.ok("up", "-e", "production", "--from", "staging"), /Nothing to change/);
    await notes.ok("down", "-e", "demo");
    assert.equal(await creel(test.lab).ok("stack", "ls", "--format", "{{.Name}}"), "notes-staging");

    notes.write({
      "creel.yaml":
        "environments: {staging: {context: test, stack: notes-staging, files: compose.yaml, variables: {WHERE: staging}}}",
      ...version(1),
    });
    await Promise.all([notes.ok("logs", "web"), notes.ok("stack", "history")]);
    assert.match(await notes.ok("why", "web"), /notes-staging_web/);
    assert.match(await notes.ok("stack", "ps"), /notes-staging_web/);
    assert.match(await notes.fails("down"), /select one/);
    const cached = await notes.run(["up", "-e", "staging"]);
    assert.match(cached.stderr, /^Building web$/m);
    assert.doesNotMatch(cached.stderr, /Step|--->|Successfully/);
    assert.match((await notes.run(["--progress", "plain", "up", "-e", "staging"])).stderr, /Using cache/);
  });

  it("keeps two on one cluster from each other's volumes, secrets and networks [long]", async () => {
    const environments = (more: string) => ({
      "creel.yaml": `environments:
  production: {stack: pair, files: compose.yaml}
  staging: {stack: pair-staging, files: compose.yaml, ${more}}`,
    });
    const pair = new Project(test.lab, "pair").write({
      "creel.yaml": "environments: {production: {stack: pair, files: compose.yaml}}",
      "compose.yaml": `services:
  db: {image: busybox, command: sleep 1000, volumes: ["data:/data"], secrets: [key], ${QUICK}}
volumes: {data: {name: pgdata}}
networks: {default: {name: back}}
secrets: {key: {name: key, file: key}}`,
      key: "production's",
    });
    await pair.ok("up", "-q", "-e", "production");
    pair.write(environments(""));
    assert.match(
      await pair.fails("up", "-e", "staging"),
      /staging would share resources with production: the volume pgdata, the network back, the secret key/,
    );
    const run = await pair.fails("stack", "run", "--environment", "staging", "db", "touch", "/data/x");
    assert.match(run, /staging would share resources with production: the volume pgdata/);
    await pair.ok("up", "-q", "-e", "production");
    await pair.ok("down", "-e", "production");
    assert.match(
      await pair.fails("up", "-e", "staging"),
      /would share resources with production: the volume pgdata\n/,
    );
    pair.write(environments("shared: pgdata"));
    await pair.ok("up", "-q", "-e", "staging");
    await pair.ok("down", "-e", "staging", "-v", "--force");
    assert.match(await creel(test.lab).ok("volume", "ls", "-q"), /^pgdata$/m);
  });
});
