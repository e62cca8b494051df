import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { creel, docker } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { useSharedCluster } from "../../src/lab/shared-lab.ts";

const QUICK = "stop_signal: SIGKILL, deploy: {update_config: {monitor: 100ms}}";

describe("a stack's history", () => {
  const fixture = useSharedCluster();
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });
  const version = (n: number) => ({ Dockerfile: `FROM busybox\nRUN echo ${n} > /version\nCMD sleep 1000\n` });
  const taskOf = (service: string) =>
    creel(fixture.lab).ok("service", "ps", "-q", "-f", "desired-state=running", service);

  it("keeps away what was rolled back: through a forced update, a plan and a restart [long]", async () => {
    const shop = new Project(fixture.lab, "shop").write({
      "compose.yaml": `services:
  web: {build: ., ${QUICK}}
  once: {image: busybox, command: echo ran, restart: "no"}`,
      ...version(1),
    });
    await shop.ok("up", "-q");
    await shop.write(version(2)).ok("up", "-q");
    await shop.ok("stack", "rollback", "-q");
    assert.match(
      await shop.ok("service", "update", "-q", "--force", "shop_web"),
      /keeps its image, because shop_web:latest points to one that is from deployment 2/,
    );
    await docker(fixture.lab).ok("service", "update", "-q", "--force", "shop_web");
    assert.equal(await shop.sh("web", "cat /version"), "1");

    const tags = () =>
      shop.ok("images", "--format", "{{.Repository}}:{{.Tag}} {{.ID}}", "-f", "dangling=false");
    const before = await tags();
    assert.match(await shop.write(version(3)).ok("plan", "up"), /shop_web is updated: image/);
    assert.equal(await tags(), before);

    await shop.ok("service", "update", "-q", "--env-add", "NEW=1", "web");
    const previous = () => shop.ok("service", "inspect", "-f", "{{json .PreviousSpec}}", "web");
    const [spec, task] = [await previous(), await taskOf("shop_web")];
    assert.equal(await shop.ok("stack", "restart", "-q"), "Restarting shop_web");
    assert.notEqual(await taskOf("shop_web"), task);
    assert.equal(await shop.sh("web", "echo $NEW $(cat /version)"), "1 1");
    assert.equal(await previous(), spec);
    assert.equal((await shop.ok("stack", "logs", "once")).match(/ran/g)?.length, 1);
    assert.match(await shop.fails("service", "restart", "once"), /shop_once is a job/);

    await shop.ok("build", "-q", "-t", "shop_web", ".");
    await shop.ok("service", "update", "-q", "--force", "web");
    assert.equal(await shop.sh("web", "cat /version"), "3", "an image that is new to the stack is taken");
    await shop.ok("service", "rollback", "-q", "web");
    assert.match(await shop.ok("service", "update", "-q", "--force", "web"), /one that was rolled back/);
    assert.equal(await shop.sh("web", "cat /version"), "1");
    await shop.ok("down");
  });

  it("has the git commit and the file's keys, and commands take the file's names", async () => {
    const file = (more: string) => ({
      "compose.yaml": `services:
  web: {image: busybox, command: sleep 1000, volumes: ["data:/data"], ${QUICK}, ${more}}
  nightly: {image: busybox, command: echo reported, labels: {creel.schedule: "0 3 1 1 *"}}
volumes: {data: }`,
    });
    const blog = new Project(fixture.lab, "blog").write(file("environment: {DEBUG: '0', KEPT: x}"));
    const git = (...args: string[]) =>
      execFileSync("git", ["-c", "user.name=a", "-c", "user.email=a@example.com", ...args], {
        cwd: blog.dir,
        encoding: "utf8",
      });
    git("init", "-q");
    git("add", ".");
    git("commit", "-qm", "Add the blog \u001b[31mnow");
    const id = git("rev-parse", "HEAD").slice(0, 7);
    await blog.ok("up", "-q");
    assert.match(
      await blog.write(file("environment: {DEBUG: '1', KEPT: x}, cpu_shares: 512")).ok("up", "-q"),
      /Updating service blog_web \(id: \w+\): environment\.DEBUG, cpu_shares$/m,
    );
    await blog.ok("stack", "rollback", "-q");
    assert.deepEqual((await blog.ok("stack", "history", "--format", "{{.Commit}}")).split("\n"), [
      `${id} Add the blog [31mnow`,
      `${id}+ Add the blog [31mnow`,
      `${id} Add the blog [31mnow`,
    ]);
    assert.match(await blog.ok("stack", "history"), /\n2 .* web \(environment\.DEBUG, cpu_shares\)/);
    assert.match(await blog.ok("why", "blog"), new RegExp(`commit ${id} "Add the blog`));

    assert.match(await blog.ok("why", "web"), /^blog_web: 1 of 1/);
    assert.match(await blog.ok("why", "task", "web.1"), /blog_web\.1/);
    assert.equal(await blog.ok("job", "run", "nightly"), "reported");
    assert.equal(await blog.ok("service", "scale", "-d", "web=1"), "blog_web scaled to 1");
    assert.equal(await blog.ok("exec", "web", "echo", "data"), "data");
    assert.equal(await blog.ok("volume", "inspect", "-f", "{{.Name}}", "data"), "blog_data");
    assert.match(await blog.fails("service", "rm", "web"), /use its full name: blog_web/);
    await blog.ok("service", "create", "-d", "--name", "web", "--replicas", "0", "busybox");
    assert.match(await blog.ok("why", "web"), /^web: 0 of 0/, "a service with the name itself comes first");
    await blog.ok("service", "rm", "web");
    await blog.ok("down", "-v", "--force");
  });
});
