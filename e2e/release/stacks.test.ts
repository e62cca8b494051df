import assert from "node:assert/strict";
import { root } from "../../tools/src/root.ts";
import { Project } from "../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { takeOffline } from "../src/lab/offline.ts";
import { install, PREVIOUS_RELEASE, useRelease } from "./releases.ts";

const SERVER = "command: busybox httpd -f, stop_signal: SIGKILL";
const compose = (): string => `services:
  web:
    {build: ., ${SERVER}, environment: [DB_ADDRESS=db], depends_on: {migrate: {condition: service_completed_successfully}},
     labels: {creel.http.hosts: shop.internal, creel.http.port: "80", creel.http.https: "off"}}
  single: {build: ., ${SERVER}, ports: ["8081:80"], labels: {creel.drain: stop-first}}
  db: {image: busybox, ${SERVER}, volumes: ["data:/data", /anonymous], labels: {creel.volumes: anywhere}}
  grpc: {image: busybox, ${SERVER}, expose: ["80"], deploy: {restart_policy: {delay: 10s}}}
  members: {image: busybox, ${SERVER}, labels: {creel.members: "true"}}
  migrate: {image: busybox, command: "true"}
  seed: {image: busybox, command: "true", restart: "no"}
  yearly: {image: busybox, command: "true", labels: {creel.schedule: "0 3 29 2 *"}}
volumes: {data: {}}`;

describe("a stack during an upgrade from the previous release", function () {
  const previous = useRelease(PREVIOUS_RELEASE);
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 3, managers: 2, installation: previous });

  it("keeps its tasks, and everyday commands work with either client in each mixture", async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    const shop = new Project(lab, "shop").write({
      "compose.yaml": compose(),
      Dockerfile: "FROM busybox\nENV BUILT=1",
    });
    const blog = new Project(lab, "blog");
    const up = (project: Project, client: string): Promise<string> => {
      project.installation = client;
      return project.ok("up", "--probation", "0s");
    };
    const tasks = async () =>
      (await shop.ok("stack", "ps", "--format", "{{.Name}} {{.ID}} {{.DesiredState}}", "shop"))
        .split("\n")
        .sort();

    async function useBlog(client: string): Promise<void> {
      for (const release of ["1", "2"]) {
        blog.write({
          "compose.yaml": `services: {web: {image: busybox, ${SERVER}, environment: [V=${release}]}}`,
        });
        await up(blog, client);
      }
      await blog.ok("stack", "rollback", "blog");
      await blog.ok("service", "scale", "blog_web=3");
      assert.equal(await blog.ok("exec", "blog_web.3", "sh", "-c", "echo $V"), "1");
      await blog.ok("node", "drain", "--wait", "node3");
      await blog.ok("node", "update", "--availability", "active", "node3");
      await blog.ok("down");
    }

    await shop.ok("node", "update", "--availability", "drain", "node3");
    await up(shop, previous);
    await shop.ok("node", "update", "--availability", "active", "node3");
    const before = await tasks();

    await useBlog(root);
    for (const node of ["node1", "node2", "node3"]) {
      await install(lab, node, root, "creeld");
      for (const client of [previous, root]) {
        await up(shop, client);
        assert.deepEqual(await tasks(), before);
        await useBlog(client);
      }
    }
    assert.match(await up(shop, root), /Nothing to change/);
  });
});
