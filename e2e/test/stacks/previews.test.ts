import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { creel } from "../../src/clients/cli.ts";
import { imageIds, tracesOfStack, upPreview } from "../../src/clients/previews.ts";
import { Project } from "../../src/clients/project.ts";
import { addUser } from "../../src/clients/users.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { ask } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";

const FILES = {
  "creel.yaml": `previews:
  context: ci
  stack: shop-preview
  files: compose.yaml
  host: "{name}.preview.internal"
  variables: {WHO: "{name}"}`,
  "compose.yaml": `services:
  web:
    build: .
    image: acme/shop
    environment: [WHO]
    ports: ["80:80"]
    volumes: ["data:/data"]
    stop_signal: SIGKILL
    mem_limit: 8g
    deploy:
      placement: {constraints: [node.role==worker]}
      labels: {creel.http.hosts: shop.internal, creel.http.port: "80", creel.http.https: "off"}
  nightly: {image: busybox, labels: {creel.schedule: "0 3 * * *"}}
volumes:
  data: {name: shop_data}`,
  Dockerfile:
    "FROM busybox\nRUN touch /built\nCMD echo $WHO | busybox tee /data/index.html && exec busybox httpd -f -h /data\n",
};

describe("previews, as a deployer", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });

  it("have their own address and data, keep their limits, and leave nothing [main]", async () => {
    const { lab } = fixture;
    const config = join(lab.dir, "projects", ".docker");
    mkdirSync(config, { recursive: true });
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    await addUser(lab, config, "ci", "--role", "deployer", "--stack", "shop-preview-*");
    const shop = new Project(lab, "shop").write(FILES);
    shop.node = undefined;
    const images = () => Promise.all(lab.nodes.map(({ name }) => imageIds(lab, name)));
    const before = await images();
    const shows = (address: string, text: string) =>
      until(
        `${address} answers`,
        async () => (await ask(lab.node("node1").address, address)).body === `${text}\n`,
      );

    const [first, second] = await Promise.all([upPreview(shop, "pr-12"), upPreview(shop, "Fix/Löschen #1")]);
    assert.deepEqual(
      [first.Result, first.Stack, first.Address],
      ["deployed", "shop-preview-pr-12", "http://pr-12.preview.internal"],
    );
    const label = /^shop-preview-(fix-loschen-1-\w{8})$/.exec(second.Stack)?.[1] ?? assert.fail(second.Stack);
    await Promise.all([shows(first.Address, "pr-12"), shows(second.Address, label)]);
    type Service = {
      Spec: { TaskTemplate: { Resources: { Limits: { MemoryBytes: number } } } };
      Endpoint: { Ports?: [] };
    };
    const services = await lab.rest("node1").get<Service[]>("/services");
    assert.deepEqual(
      services.map(({ Spec, Endpoint }) => [
        Spec.TaskTemplate.Resources.Limits.MemoryBytes,
        Endpoint.Ports ?? [],
      ]),
      [first, second].map(() => [1 << 30, []]),
    );

    await until("its log has a line", async () =>
      /pr-12$/.test(await creel(lab).ok("stack", "logs", "--project", first.Stack)),
    );

    const refusals = [
      [["down", "--preview", second.Stack.replace("shop-preview-", "")], /refers to the preview named "Fix/],
      [
        ["--preview", "pr-12", "service", "update", "--publish-add", "8080:80", "web"],
        /cannot have published ports/,
      ],
      [["-c", "ci", "preview", "update", "--memory", "8g"], /a deployer may not/],
      [
        ["-c", "ci", "service", "create", "-d", "--name", "shop-preview-x_web", "busybox"],
        /shop-preview-\* are previews/,
      ],
    ] as const;
    await Promise.all(refusals.map(async ([words, text]) => assert.match(await shop.fails(...words), text)));

    // the other one runs the same image
    assert.equal(await shop.ok("down", "--preview", "pr-12"), "Preview pr-12 is removed");
    await until("nothing of pr-12 is left", async () => (await tracesOfStack(lab, first.Stack)).length === 0);
    await shows(second.Address, label);
    assert.match(
      await shop.ok("preview", "ls"),
      /^NAME.*\nFix\/Löschen #1 +shop-preview-fix\S+ +deployed +http:.* in 7 days$/,
    );

    await creel(lab).ok("preview", "update", "--max-lifetime", "1s");
    await until(
      "the other has expired",
      async () => (await tracesOfStack(lab, second.Stack)).length === 0,
      120_000,
      500,
    );
    for (const { Stack } of [first, second])
      assert.equal((await creel(lab).run(["stack", "logs", "--project", Stack])).stdout, "");
    await until("its image is gone", async () => String(await images()) === String(before));
    assert.equal(await shop.ok("down", "--preview", second.Name), `Preview ${second.Name} does not exist`);
  });
});
