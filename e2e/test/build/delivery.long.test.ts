import assert from "node:assert/strict";
import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Cli, cliFor } from "../../src/clients/cli.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { dockerPlugins } from "../../src/servers/docker-plugins.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { until } from "../../src/wait.ts";

const PORT = 8080;
const DOCKERFILE = `FROM busybox
RUN mkdir /www
RUN echo ready >/www/status
COPY page /www/page
HEALTHCHECK --interval=1s --timeout=2s --retries=2 CMD wget -qO- http://127.0.0.1:${PORT}/page | grep -q works
CMD ["httpd", "-f", "-p", "${PORT}", "-h", "/www"]
`;
const STACK = `services:
  web:
    image: \${REGISTRY}/web:\${VERSION}
    ports: ["${PORT}:${PORT}"]
    deploy:
      replicas: 2
      update_config: { order: start-first, failure_action: rollback, monitor: 5s }
`;

describe("from a change to two clusters", () => {
  const flags = ["--insecure-registry", "10.213.0.0/16"];
  const test = useLab({ nodes: 2, managers: 1, flags });
  const production = useLab({ nodes: 2, managers: 1, flags });
  let dir: string;
  let registry: TestRegistry;
  let cli: Cli;

  const stack = () => join(dir, "stack.yaml");
  const page = async (fixture: typeof test, node = 1) => {
    const url = `http://${fixture.lab.nodes[node]!.address}:${PORT}/page`;
    return (await fetch(url, { signal: AbortSignal.timeout(3000) })).text();
  };
  /** Builds the image with this page, pushes it, and returns the steps that ran. */
  async function deliver(version: string, text: string): Promise<string[]> {
    writeFileSync(join(dir, "page"), text);
    const name = `${registry.address}/web:${version}`;
    const { code, stderr } = await cli.run(["build", "--progress", "plain", "-t", name, dir]);
    assert.equal(code, 0, stderr);
    await cli.ok("push", "-q", name);
    const steps = [...stderr.matchAll(/^#(\d+) \[\d+\/\d+\] (.+)$/gm)];
    return steps.filter(([, id]) => !stderr.includes(`\n#${id} CACHED`)).map(([, , step]) => step!);
  }
  const deploy = (fixture: typeof test, address: string, version: string) =>
    cliFor("docker", fixture.lab.socket("node1"), { REGISTRY: address, VERSION: version }).run([
      ...["stack", "deploy", "--detach=false", "-c", stack(), "app"],
    ]);

  before(async () => {
    dir = mkdtempSync(join(test.lab.dir, "app-"));
    writeFileSync(join(dir, "Dockerfile"), DOCKERFILE);
    writeFileSync(stack(), STACK);
    writeFileSync(join(dir, ".dockerignore"), "stack.yaml\n");
    const httpd = { path: "bin/httpd", link: "busybox" };
    await test.lab.rest("node1").post("/images/load", await busyboxImage("busybox:latest", [httpd]));
    registry = await TestRegistry.start(test.lab);
    cli = cliFor("docker", test.lab.socket("node1"), { DOCKER_CONFIG: dockerPlugins() });
  });

  async function deployFirstVersion(): Promise<void> {
    assert.equal((await deliver("1", "version 1 works\n")).length, 3);
    const { code, stderr } = await deploy(test, registry.address, "1");
    assert.equal(code, 0, stderr);
    await until("its page", async () => (await page(test)) === "version 1 works\n");
  }

  async function rollBackUnhealthyVersion(): Promise<void> {
    await deliver("2", "version 2 is broken\n");
    await deploy(test, registry.address, "2");
    const inspect = ["service", "inspect", "-f", "{{.UpdateStatus.State}}", "app_web"];
    await until("the rollback", async () => (await cli.ok(...inspect)) === "rollback_completed", 90_000);
    assert.equal(await page(test), "version 1 works\n");
  }

  async function deployFixWithCachedSteps(): Promise<void> {
    assert.deepEqual(await deliver("3", "version 3 works\n"), ["COPY page /www/page"]);
    const { code, stderr } = await deploy(test, registry.address, "3");
    assert.equal(code, 0, stderr);
    await until("its page", async () => (await page(test)) === "version 3 works\n");
  }

  async function deploySameImageToProduction(): Promise<void> {
    const mirror = await TestRegistry.start(production.lab, { storage: registry.storage });
    const { code, stderr } = await deploy(production, mirror.address, "3");
    assert.equal(code, 0, stderr);
    await until("its page", async () => (await page(production)) === "version 3 works\n");
    const digest = async (fixture: typeof test) => {
      const image = ["service", "inspect", "-f", "{{.Spec.TaskTemplate.ContainerSpec.Image}}", "app_web"];
      return (await cliFor("docker", fixture.lab.socket("node1"), {}).ok(...image)).split("@")[1];
    };
    assert.match(String(await digest(production)), /^sha256:/);
    assert.equal(await digest(production), await digest(test));
  }

  it("an image is built and deployed, a broken version is rolled back, and its fix runs in both clusters", async () => {
    await deployFirstVersion();
    await rollBackUnhealthyVersion();
    await deployFixWithCachedSteps();
    await deploySameImageToProduction();
  });
});
