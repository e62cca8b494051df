import assert from "node:assert/strict";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const IDLE = "image: busybox, command: sleep 1000, stop_signal: SIGKILL";
const UP = ["up", "--probation", "0s"];

describe("service policies", () => {
  const fixture = useLab({ nodes: 1 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });
  const project = (name: string, compose: string) =>
    new Project(fixture.lab, name).write({ "compose.yaml": compose });

  it("list settings without effect after up and in status, and --strict refuses them [main]", async () => {
    const compose = (more: string) => `services: {db: {${IDLE}, ${more}}}`;
    const typo = "deploy: {labels: {creel.drain: stop_first}}";
    const shop = project("shop", compose(`${typo}, privileged: true, storage_opt: {size: 1G}`));
    const all =
      /shop_db: .*creel.drain must be stop-first.*\n.*storage_opt is ignored.*\n.*privileged is ignored.*\n?$/;
    const risks = async (count: number): Promise<string> => {
      let found: string[] = [];
      await until(`${count} risks`, async () => {
        const { Risks }: { Risks: { Kind: string; Summary: string }[] } = JSON.parse(
          await shop.ok("status", "--json"),
        );
        found = Risks.filter(({ Kind }) => Kind === "ineffective-setting").map(({ Summary }) => Summary);
        return found.length === count;
      });
      return found.join("\n");
    };

    assert.match(await shop.fails(...UP, "--strict"), all);
    assert.match(await shop.fails("up", "--dry-run", "--strict"), all);
    assert.match(await shop.ok("up", "--dry-run"), all);
    assert.equal(await shop.ok("service", "ls", "-q", "--filter", "name=shop_db"), "");

    assert.match(await shop.ok(...UP), all);
    assert.match(await risks(3), all);
    const tasks = await shop.ok("service", "ps", "-q", "shop_db");
    assert.equal(JSON.parse((await shop.run([...UP, "--json"])).stdout).Ineffective.length, 3);

    shop.write({ "compose.yaml": compose(typo) });
    assert.match(await shop.ok(...UP), /Nothing to change/);
    assert.match(await risks(1), /creel.drain/);

    shop.write({ "compose.yaml": compose("") });
    assert.doesNotMatch(await shop.ok(...UP, "--strict"), /no effect/);
    await risks(0);
    assert.equal(await shop.ok("service", "ps", "-q", "shop_db"), tasks);
  });

  it("refuse an unknown label and isolation that would be dropped, until they are corrected", async () => {
    const compose = (more: string, networks = "{}") =>
      `{services: {app: {${IDLE}, ${more}}}, networks: ${networks}}`;
    const apart = '{default: {driver_opts: {com.docker.network.bridge.enable_icc: "false"}}}';
    const torrent = project("torrent", "");
    for (const [file, error] of [
      [compose("labels: {creel.basic-auth: users}"), /did you mean creel.http.basic-auth\?/],
      [
        compose("network_mode: 'container:vpn'"),
        /isolation:\n.*no services have the name or container_name vpn/,
      ],
      [compose("network_mode: 'service:vpn'"), /isolation:\n.*has to be an active service/],
      [compose("network_mode: non"), /isolation:\n.*"non" is not host, none/],
      [compose("runtime: runsc"), /isolation:\n.*runtime runsc is ignored.*--host-access=true/],
      [compose("security_opt: ['label=type:app_t']"), /isolation:\n.*Creel sets no SELinux labels/],
      [compose("", apart), /isolation:\n.*enable_icc=false has no effect/],
    ] as const)
      assert.match(await torrent.write({ "compose.yaml": file }).fails(...UP), error);
    torrent.write({ "compose.yaml": compose("network_mode: 'container:vpn'") });
    assert.match((await torrent.run(["stack", "run", "app", "true"])).stderr, /without their isolation/);
    assert.equal(await torrent.ok("service", "ls", "-q", "--filter", "name=torrent_app"), "");

    await project("tunnel", `services: {vpn: {${IDLE}, container_name: vpn}}`).ok(...UP);
    assert.doesNotMatch(await torrent.ok(...UP, "--strict"), /ignored/);
  });

  it("refuse an env_file that newly overrides a stored variable", async () => {
    const compose = (more: string) => ({
      "compose.yaml": `services: {app: {${IDLE}, env_file: app.env, ${more}}}`,
    });
    const mail = project("mail", "").write({ ...compose(""), "app.env": "PASSWORD=dev" });
    await mail.ok(...UP);
    assert.equal((await mail.run(["env", "set", "PASSWORD"], "stored")).code, 0);
    assert.match(await mail.ok(...UP), /PASSWORD of app comes from the files/);
    await mail.write(compose("environment: [PASSWORD=$PASSWORD]")).ok(...UP);
    assert.match(await mail.write(compose("")).fails(...UP), /env_file would override.*\n.*add PASSWORD: /);
    assert.equal(await mail.sh("app", "echo $PASSWORD"), "stored");
    await mail.write(compose("environment: [PASSWORD=dev]")).ok("up", "--dry-run");
  });

  it("show the same facts in a dry run and in inspect, and follow overrides", async () => {
    const blog = project(
      "blog",
      `services:
  db: {${IDLE}, volumes: ["data:/data"]}
  cache: {${IDLE}, volumes: ["cache:/cache"], labels: {creel.volumes: anywhere}}
  queue: {${IDLE}, restart: "no", environment: [DB_ADDRESS=db], labels: {creel.role: worker}}
  seed: {image: busybox, command: "true", labels: {creel.role: job, creel.depends-on: db}}
volumes: {data: {}, cache: {}}`,
    );
    const plan = await blog.ok("up", "--dry-run", "--verbose");
    await blog.ok(...UP, "--strict");
    for (const [service, lines] of Object.entries({
      db: ["updates: stop-first (writes to volume blog_data)", "owned by stack blog"],
      cache: ["data: only caches (label creel.volumes)"],
      queue: ["role: worker (label creel.role)", "depends on: blog_db (guess: named in DB_ADDRESS)"],
      seed: ["role: job (label creel.role)", "depends on: blog_db (label creel.depends-on)"],
    }))
      for (const output of [plan, await blog.ok("service", "inspect", "--pretty", `blog_${service}`)])
        for (const line of lines) assert.ok(output.includes(line), `no "${line}" in:\n${output}`);
    assert.match(await blog.ok(...UP, "--strict"), /Nothing to change/);
  });

  it("never run two versions with creel.drain under labels, and read no label of an image", async () => {
    const wiki = project(
      "wiki",
      `services:
  single: {build: ., ports: ["8081:80"], labels: {creel.drain: stop-first}}
  control: {build: ., ports: ["8082:80"]}`,
    );
    const deploy = async (version: number): Promise<string[]> => {
      wiki.write({
        Dockerfile: `FROM busybox
LABEL creel.drain=stop-first creel.http.hosts=image.internal version=${version}
STOPSIGNAL SIGKILL
CMD ["busybox", "httpd", "-f"]`,
      });
      await wiki.ok(...UP, "--strict");
      return await Promise.all(
        ["single", "control"].map((key) =>
          wiki.ok("container", "ls", "-q", "-l", "--filter", `name=wiki_${key}`),
        ),
      );
    };
    const timeOf = async (field: string, id = "") =>
      Date.parse(await wiki.ok("container", "inspect", "-f", `{{.State.${field}}}`, id));
    const [old, fresh] = [await deploy(1), await deploy(2)];
    const overlaps = async (i: number) =>
      (await timeOf("StartedAt", fresh[i])) < (await timeOf("FinishedAt", old[i]));
    assert.deepEqual([await overlaps(0), await overlaps(1)], [false, true]);
    assert.doesNotMatch(await wiki.ok("route", "ls"), /image.internal/);
  });
});
