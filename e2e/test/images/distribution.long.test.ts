import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { type Cli, docker } from "../../src/clients/cli.ts";
import { PROGRAMS } from "../../src/clients/clients.ts";
import { buildQuickly, compiled } from "../../src/conformance/go.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { TestRegistry } from "../../src/servers/registry.ts";

/**
 * A gateway that answers one request with 502. `/fail/N/WHEN` chooses the next one's number, and whether that is `before` or
 * `after` the registry has applied it. Its answer is how many requests came since the last choice.
 */
const GATEWAY = `const http = require("http");
let [count, number, when] = [0, -1, ""];
http.createServer((request, response) => {
  if (request.url.startsWith("/fail/")) {
    response.end(String(count));
    [count, number, when] = [0, ...request.url.split("/").slice(2)];
    return;
  }
  const fails = count++ === Number(number);
  const fail = (stream) => stream.resume().on("end", () => response.writeHead(502).end());
  if (fails && when === "before") return fail(request);
  const { method, url: path, headers } = request;
  request.pipe(http.request({ host: "127.0.0.1", port: 5000, method, path, headers }, (answer) =>
    fails ? fail(answer) : answer.pipe(response.writeHead(answer.statusCode, answer.headers))));
}).listen(5001, "127.0.0.1", () => console.log("ready"))`;

describe("Distribution 3 behind a gateway that fails each request once in turn", function () {
  // the registry is compiled first
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 1, join: false });
  let cli: Cli;
  let gateway: ChildProcess | undefined;

  before(async () => {
    const { lab } = fixture;
    const folder = compiled("distribution", join(PROGRAMS, "distribution"), (go, output) =>
      buildQuickly(go, join(output, "registry"), "."),
    );
    await TestRegistry.start(lab, { program: join(folder, "registry") });
    const [program, ...args] = lab.command("node1", [process.execPath, "-e", GATEWAY]);
    gateway = spawn(program!, args, { stdio: ["ignore", "pipe", "inherit"] });
    await once(gateway.stdout!, "data");
    cli = docker(lab);
  });
  after(() => gateway?.kill());

  function choose(number: number, when: string): number {
    const url = `http://127.0.0.1:5001/fail/${number}/${when}`;
    const { code, stdout, stderr } = fixture.lab.exec("node1", ["curl", "-fsS", "--noproxy", "*", url]);
    assert.equal(code, 0, stderr);
    return Number(stdout);
  }

  for (const when of ["before", "after"])
    it(`pushes and pulls succeed if that is ${when} the registry has applied it`, async () => {
      for (let number = 0, requests = 1; number < requests; number++) {
        const name = `127.0.0.1:5001/${when}-${number}:1`;
        // a layer that the registry can mount would not be uploaded
        const image = await busyboxImage(name, [{ path: "name", content: Buffer.from(name) }]);
        await fixture.lab.rest("node1").post("/images/load", image);
        choose(number, when);
        await cli.ok("push", name);
        await cli.ok("rmi", name);
        requests = choose(number, when);
        assert.ok(requests >= 9, `${requests} requests`);
        assert.equal(await cli.ok("run", "--rm", "--network", "none", name, "cat", "/name"), name);
      }
    });
});
