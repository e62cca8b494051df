import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { docker } from "../src/clients/cli.ts";
import { raw } from "../src/clients/raw.ts";
import { type WrongRequest, wrongRequests } from "../src/clients/wrong-requests.ts";
import { loadTestImages } from "../src/images/images.ts";
import { createCluster } from "../src/lab/cluster-setup.ts";
import { useLab } from "../src/lab/fixture.ts";
import { takeOffline } from "../src/lab/offline.ts";
import { randomFrom } from "../src/random.ts";

const seed = Number(process.env.CREEL_TEST_SEED);
/** Sampling rates: one in this many wrong numbers, and other wrong values, is sent. */
const [NUMBERS, OTHERS] = process.env.CREEL_TEST_LONG ? [1, 1] : [4, 15];
/** For these, node2 stays outside of the cluster. */
const OUTSIDE = /\/swarm\/(init|join|unlock)|\/creel\/restore/;
/** The errors for which Docker returns 500: an old version, which its clients rely on, and an unreachable registry. */
const DOCKERS_500 = /update out of sequence|127\.0\.0\.1:1\b/;
const NO_ANSWER = { status: 500, message: "no answer" };

describe(`wrong values (CREEL_TEST_SEED=${seed})`, function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 2, managers: 1, join: false });
  const ids: Record<string, string> = { images: "whoami", tasks: "missing" };

  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadTestImages(lab);
    await createCluster(lab);
    const cli = docker(lab);
    const rest = lab.rest("node1");
    ids.nodes = await cli.ok("info", "--format", "{{.Swarm.NodeID}}");
    await cli.ok("node", "update", "--availability", "drain", ids.nodes);
    ids.containers = await cli.ok("run", "-d", "--name", "probe", "--stop-signal", "KILL", "whoami");
    await cli.ok("network", "create", "probe");
    await cli.ok("volume", "create", "probe");
    await cli.ok(
      "service",
      "create",
      "-d",
      "--no-resolve-image",
      "--name",
      "probe",
      "--replicas",
      "0",
      "whoami",
    );
    for (const kind of ["secrets", "configs"])
      await rest.post(`/${kind}/create`, { Name: "probe", Data: "eA==" });
  });

  /** Sends the request, and undoes its effect if the value turns out to be valid. */
  async function send({ route, query, body }: WrongRequest) {
    const node = OUTSIDE.test(route) ? "node2" : "node1";
    const call = (method: string, path: string, sent?: string) =>
      raw(fixture.lab.socket(node), method, path, sent);
    const rest = fixture.lab.rest(node);
    const [method = "", pattern = ""] = route.split(" ");
    const kind = pattern.replace("/creel", "").split("/")[1]!;
    if (kind === "exec")
      ids.exec = (
        await rest.post<{ Id: string }>(`/containers/${ids.containers}/exec`, { Cmd: ["/whoami", "--help"] })
      ).Id;
    // waits until the exec has started
    if (route === "POST /exec/{id}/resize") await call("POST", `/exec/${ids.exec}/start`, '{"Detach":true}');
    const id = pattern.endsWith("/push") || method === "DELETE" ? "missing" : (ids[kind] ?? "probe");
    const path = pattern.replace(/\{\w+\}/, id);
    let version = "";
    if (path.endsWith("/update") && kind !== "containers" && !/(^|&)version=/.test(query))
      version = `&version=${(await rest.get<{ Version: { Index: number } }>(path.replace("/update", ""))).Version.Index}`;
    const answer = await call(method, `${path}?${query}${version}`, body());
    if (answer.status >= 300) return answer;
    if (path.endsWith("/create") && kind !== "images") {
      const made = JSON.parse(answer.message);
      await call("DELETE", `/${kind}/${encodeURIComponent(made.Id ?? made.ID ?? made.Name)}?v=1`);
    }
    if (route === "POST /swarm/init") await call("POST", "/swarm/leave?force=1");
    if (/\/(stop|kill)$/.test(path)) await call("POST", `/containers/${id}/start`);
    if (path.endsWith("/rename")) await call("POST", `/containers/${id}/rename?name=probe`);
    if (path.endsWith("/connect")) await call("POST", "/networks/probe/disconnect", '{"Container":"probe"}');
    return answer;
  }

  it("get no status 500 on any route", async () => {
    const random = randomFrom(seed);
    const failures: string[] = [];
    for (const request of wrongRequests()) {
      if (random(request.isNumber ? NUMBERS : OTHERS) > 0) continue;
      // a valid time, which the request would wait for
      if (request.route === "GET /events" && request.what === "?until: a large number") continue;
      const { status, message } = await Promise.race([
        send(request),
        delay(60_000, NO_ANSWER, { ref: false }),
      ]);
      if (status === 500 && !DOCKERS_500.test(message))
        failures.push(
          `${request.route} ${request.what}: ${message.slice(0, 80)}…${message.slice(80).slice(-100)}`,
        );
    }
    assert.equal(failures.join("\n"), "");
    for (const { name } of fixture.lab.nodes)
      assert.doesNotMatch(
        readFileSync(join(fixture.lab.dir, name, "creeld.log"), "utf8"),
        /unhandled error|cannot apply|a loop failed/,
      );
  });
});
