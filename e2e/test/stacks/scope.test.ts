import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { allCommands } from "../../../tools/src/generate/reference/commands.ts";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";
import { CHANGING, READING, UNSCOPED } from "./scope-table.ts";

const OF_PRODUCTION = { "com.docker.stack.namespace": "shop" };
const ENVIRONMENTS = `environments:
  production: {stack: shop, files: [compose.yaml, production.yaml]}
  staging: {stack: shop-staging, files: compose.yaml, variables: {HOST: staging.internal}}
previews: {stack: shop-preview, files: compose.yaml, host: "{name}.internal", idle: never}`;
const FILES = {
  "creel.yaml": ENVIRONMENTS,
  "compose.yaml": `services:
  web:
    image: busybox
    command: busybox httpd -f -h /uploads
    stop_signal: SIGKILL
    volumes: ["uploads:/uploads"]
    networks: [back]
    secrets: [api_key]
    configs: [settings]
    deploy:
      update_config: {monitor: 100ms}
      labels: {creel.http.hosts: "\${HOST:-shop.internal}", creel.http.port: "80", creel.http.https: "off"}
  nightly: {image: busybox, command: "true", networks: [back], labels: {creel.schedule: "0 3 29 2 *"}}
volumes: {uploads: {}}
networks: {back: {}}
secrets: {api_key: {file: key}}
configs: {settings: {file: key}}`,
  "production.yaml": `volumes: {uploads: {name: uploads}}
networks: {back: {name: back}}
secrets: {api_key: !override {external: true}}
configs: {settings: {name: settings}}`,
  key: "a key",
  values: "COLOR=red",
};

describe("the table of commands for environments", () => {
  it("has every command, and the changing ones take --environment and --preview", async () => {
    for (const { path, flags } of await allCommands()) {
      const name = path.replace(/^creel (container (?!prune))?/, "");
      const isIt = (each: string) =>
        each.endsWith("*") ? name.startsWith(each.slice(0, -1)) : name === each;
      // these only print their equivalent command
      if (name.startsWith("compose ") && flags.length === 0) continue;
      if ([...READING, ...UNSCOPED].some(isIt)) continue;
      assert.ok(
        CHANGING.some(([line]) => `${line} `.startsWith(`${name} `)),
        `add ${name} to scope-table.ts`,
      );
      // these refuse an environment
      if (name === "stack deploy" || name === "system prune") continue;
      for (const flag of ["--environment", "--preview"])
        assert.ok(flags.includes(flag), `${name} takes ${flag}`);
    }
  });
});

describe("production, beside environments with the same short names", function () {
  this.timeout(1_200_000);
  const fixture = useLab({ nodes: 1 });
  const ids: Record<string, string> = {};
  let shop: Project;
  const get = <T>(path: string): Promise<T> => fixture.lab.rest("node1").get<T>(path);
  const volumes = async (): Promise<string[]> =>
    (await get<{ Name: string }[]>("/creel/volumes")).map(({ Name }) => Name);

  /** All of production that a command could change. */
  async function production(): Promise<unknown> {
    const objects = [
      "services/shop_web",
      "services/shop_nightly",
      "secrets/api_key",
      "configs/settings",
      "networks/back",
    ];
    const spares = ["secrets", "configs", "networks", "volumes"].map((kind) => `${kind}/spare`);
    const records = [
      "creel/env?stack=shop",
      "creel/deployments?stack=shop",
      `containers/${ids.CONTAINER}/json`,
    ];
    const { Mountpoint } = await get<{ Mountpoint: string }>("/volumes/uploads");
    const routes = await get<{ Host: string; Maintenance?: unknown }[]>("/creel/routes");
    const operations = await get<{ Volumes: string[] }[]>("/creel/operations");
    const { Silences } = await get<{ Silences: { Subject: string }[] }>("/creel/alerts");
    return [
      await Promise.all([...objects, ...spares, ...records].map((path) => get(`/${path}`))),
      fixture.lab.exec("node1", ["sh", "-c", `cd ${Mountpoint} && ls && cat file`]),
      routes.filter(({ Host }) => Host === "shop.internal").map(({ Maintenance }) => Maintenance),
      operations.filter(({ Volumes }) => Volumes.includes("uploads") || Volumes.includes("spare")),
      Silences.filter(({ Subject }) => !Subject.startsWith("shop-")),
    ];
  }

  before(async () => {
    const { lab } = fixture;
    const rest = lab.rest("node1");
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    shop = new Project(lab, "shop").write(FILES);
    ids.SECRET = await shop.ok("secret", "create", "api_key", "key");
    await shop.ok("env", "set", "-e", "production", "--from-file", "values");
    await shop.ok("up", "-q", "-e", "production", "--probation", "0s");
    await shop.ok("volume", "cp", "key", "uploads:/file");
    const spare = { Name: "spare", Labels: OF_PRODUCTION };
    for (const kind of ["secrets", "configs"]) await rest.post(`/${kind}/create`, { ...spare, Data: "eA==" });
    await rest.post("/networks/create", { ...spare, Driver: "overlay" });
    await rest.post("/volumes/create", spare);
    await shop.ok(
      "backup",
      "init",
      join(lab.dir, "backups"),
      "--password-file",
      "values",
      "--schedule",
      "off",
      "--verify-schedule",
      "off",
    );
    ids.OPERATION = await shop.ok("backup", "run", "-d", "-e", "production", "uploads");
    await shop.ok("operation", "wait", ids.OPERATION);
    ids.CONTAINER = await shop.ok("ps", "-q", "-e", "production");
  });

  for (const [target, HOST, tier] of [
    ["--environment=staging", "staging.internal", ""],
    ["--preview=pr-1", "pr-1.internal", " [long]"],
  ] as const)
    it(`is unchanged by every command with ${target}${tier}`, async () => {
      const before = await production();
      const values: Record<string, string> = { ...ids, HOST };
      const surprises: string[] = [];
      for (const [line, error] of CHANGING) {
        const { code, stdout, stderr } = await shop.run([
          target,
          ...line.split(" ").map((word) => values[word] ?? word),
        ]);
        assert.deepEqual(await production(), before, line);
        if (error ? code === 0 || !error.test(stderr) : code !== 0)
          surprises.push(`${line}: ${stdout}${stderr}`);
      }
      assert.deepEqual(surprises, []);
      assert.deepEqual(
        (await volumes()).filter((name) => name.endsWith("_uploads") || name.startsWith("shop-preview")),
        [],
      );
    });

  it("is in no list of another environment [long]", async () => {
    for (const group of [
      "service",
      "job",
      "volume",
      "network",
      "secret",
      "config",
      "route",
      "stack",
      "backup",
      "container",
    ]) {
      const list = (...target: string[]) => shop.ok(group, "ls", "--format", "json", ...target);
      assert.notEqual(await list("-e", "production"), "", group);
      assert.equal(await list("--preview", "other"), "", group);
    }
  });

  it("is safe from a checkout without creel.yaml, and from another stack of its files", async () => {
    const before = await production();
    rmSync(join(shop.dir, "creel.yaml"));
    try {
      for (const line of ["down", "down web", "up", "stack restart"])
        assert.match(await shop.fails(...line.split(" ")), /stack shop is the environment production/);
      assert.match(
        await shop.fails("up", "-f", "compose.yaml", "-f", "production.yaml", "--project", "experiment"),
        /stack experiment would share resources with production: .*the volume uploads/,
      );
      assert.match(await shop.ok("stack", "services", "--project", "shop"), /shop_web/);
    } finally {
      shop.write({ "creel.yaml": ENVIRONMENTS });
    }
    assert.deepEqual(await production(), before);
  });

  it("down -v finishes without its client, and takes no volume for its name", async () => {
    const blog = new Project(fixture.lab, "blog").write({
      "compose.yaml": `services:
  db: {image: busybox, command: sleep 1000, stop_grace_period: 2s, volumes: ["data:/data", "old:/old", /anonymous]}
volumes: {data: {}, old: {external: true, name: blog_archive-202612}}`,
    });
    const kept = ["blog_archive-202612", "blog_dump-261231"];
    for (const Name of kept) await fixture.lab.rest("node1").post("/volumes/create", { Name });
    await blog.ok("up", "-q", "--probation", "0s");
    await blog.ok("down", "-v", "--yes", "--detach");
    await until(
      "the removal ends",
      async () => (await get<{ State: string }[]>("/creel/procedures"))[0]?.State === "succeeded",
    );
    assert.deepEqual(
      (await volumes()).filter((name) => name.startsWith("blog")),
      kept,
    );
  });

  it("down -v keeps a volume that the file no longer declares, until --all-volumes", async () => {
    const wiki = new Project(fixture.lab, "wiki");
    for (const name of ["pg15", "pg17"]) {
      wiki.write({
        "compose.yaml": `services:
  db: {image: busybox, command: sleep 1000, stop_signal: SIGKILL, volumes: ["${name}:/data", /anonymous]}
volumes: {${name}: {}}`,
      });
      await wiki.ok("up", "-q", "--probation", "0s", "--accept-loss", "data:pg15:pg17");
    }
    const left = async () => (await volumes()).filter((name) => name.startsWith("wiki"));
    await wiki.ok("down");
    assert.match(await wiki.ok("down", "-v", "--yes"), /volume wiki_pg15 stays: .*--all-volumes/);
    assert.deepEqual(await left(), ["wiki_pg15"]);
    await wiki.ok("down", "--all-volumes", "--yes");
    assert.deepEqual(await left(), []);
  });
});
