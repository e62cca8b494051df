import assert from "node:assert/strict";
import { service } from "./cluster.ts";
import { ProbedCluster, site } from "./probed-cluster.ts";

/** The status with which each image of the auth service responds, by port. */
const STATUSES: Record<string, Record<number, number>> = {
  "auth:login": { 9091: 302, 80: 401 },
  "auth:denies": { 9091: 403 },
  "auth:error": { 9091: 500, 9000: 500 },
  "auth:error-too": { 9091: 500 },
  "auth:moved": { 81: 302 },
};
const URL = "http://auth:9091/verify";

interface Version {
  auth: string;
  url?: string;
  web?: string;
  check?: string;
}

function stack({ auth, url, web = "app:1", check }: Version) {
  const labels = {
    ...(url && { "creel.http.forward-auth": url }),
    ...(check && { "creel.check": check }),
  };
  return [service("auth", auth), site("web", web, { labels })];
}

const GOOD = { auth: "auth:login", url: URL };
const FAILING = { auth: "auth:error", url: URL };

/** The title, the old and the new version, and the deployment's expected message. */
const RELEASES: [string, Version, Version, RegExp][] = [
  ["returns 500", GOOD, FAILING, /^failed .*s_web .*forward-auth URL http:\/\/auth:9091\/verify returns 500/],
  ["returns 500, and the site changes too", GOOD, { ...FAILING, web: "app:2" }, /^failed .*returns 500/],
  ["listens on another port", GOOD, { ...GOOD, auth: "auth:moved" }, /^failed .*does not respond/],
  ["is named with a wrong port", GOOD, { ...GOOD, url: "http://auth:1/" }, /^failed .*but not on port 1\b/],
  ["is added with a wrong port", { auth: GOOD.auth }, { ...GOOD, url: "http://auth:1/" }, /^failed/],
  ["is added without a port", { auth: GOOD.auth }, { ...GOOD, url: "http://auth/" }, /^completed $/],
  ["is removed from the route, and fails", GOOD, { auth: "auth:error" }, /^completed $/],
  ["moves together with its URL", GOOD, { auth: "auth:moved", url: "http://auth:81/" }, /^completed $/],
  ["denies the check's request", GOOD, { ...GOOD, auth: "auth:denies" }, /^completed $/],
  ["has always returned 500 to checks", FAILING, { ...FAILING, auth: "auth:error-too" }, /^completed $/],
  ["is new, and returns 500 to checks", GOOD, { ...FAILING, url: "http://auth:9000/" }, /^completed $/],
  [
    "was down before",
    { ...GOOD, url: "http://auth:1/" },
    { ...FAILING, url: "http://auth:1/" },
    /^completed/,
  ],
  ["fails, with creel.check=none", GOOD, { ...FAILING, check: "none" }, /^completed $/],
];

function clusterWith(version: Version): ProbedCluster {
  const sim = new ProbedCluster(stack(version));
  sim.respond = (image, { port }) => (image.startsWith("app") ? 200 : (STATUSES[image]?.[port] ?? 0));
  sim.ports = (image) => STATUSES[image] && Object.keys(STATUSES[image]).map(Number);
  return sim;
}

describe("the verdict on a release whose forward-auth service", () => {
  for (const [title, before, after, says] of RELEASES)
    it(title, async () => {
      const sim = clusterWith(before);
      await sim.probeFor(1_000);
      const { state, error, warnings } = await sim.deploy(stack(after), {
        acceptLosses: ["open:shop.internal:auth"],
      });
      assert.match(`${state} ${error}${warnings.join()}`, says);
      const { auth, url, web = "app:1" } = state === "failed" ? before : after;
      const label = sim.view.serviceByName("s_web")!.spec.labels["creel.http.forward-auth"];
      assert.deepEqual([sim.serving("auth"), sim.serving("web"), label], [auth, web, url]);
    });

  it("is named with a wrong port, after an earlier release has failed", async () => {
    const sim = clusterWith(GOOD);
    await sim.deploy(stack(FAILING));
    assert.equal((await sim.deploy(stack({ ...GOOD, url: "http://auth:1/" }))).state, "failed");
  });

  it("fails meanwhile, but is not part of the release", async () => {
    const sim = clusterWith(GOOD);
    await sim.beginProbation(stack({ ...GOOD, web: "app:2" }));
    sim.respond = (image) => (image.startsWith("app") ? 200 : 500);
    assert.equal((await sim.finish()).state, "completed");
  });
});
