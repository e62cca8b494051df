import assert from "node:assert/strict";
import { systemRandom } from "@creel/shared";
import { RootCa } from "@creel/shared/gen/cluster/v1/objects.ts";
import { UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import { write } from "@creel/shared/kind";
import { DIRECTORY_ID, USERS } from "@creel/shared/kinds/users";
import { newRoot } from "../../src/cluster/ca/certificates.ts";
import { healthOf, statusOf } from "../../src/diagnostics/status/health.ts";
import { Cluster } from "./support.ts";

const DAY_MS = 86_400_000;

describe("expiry warnings", () => {
  let cluster: Cluster;
  beforeEach(() => {
    cluster = new Cluster();
  });
  const problemsAfter = (days: number): string => {
    const facts = { view: cluster.view, now: cluster.now + days * DAY_MS, sources: [] };
    const { Problems } = statusOf(healthOf(facts, cluster.raftHealth()));
    return Problems.map(({ Summary, Causes }) => [Summary, ...Causes].join("; ")).join("\n");
  };

  it("cover a user's access, unless it is deliberately short-lived", () => {
    const user = (name: string, days: number) => ({
      name,
      createdAt: cluster.now,
      expiresAt: cluster.now + days * DAY_MS,
    });
    const users = [user("ci", 365), user("guest", 7)];
    cluster.apply(write([USERS.put(UserDirectory.fromPartial({ id: DIRECTORY_ID, users }))]));
    assert.equal(problemsAfter(340), "");
    assert.match(problemsAfter(345), /^the access of 1 user expires soon; ci: valid until .*--replace/);
    assert.match(problemsAfter(366), /has expired/);
  });

  it("cover the root certificate", async () => {
    const { certificate } = await newRoot("c", cluster.now, systemRandom);
    const rootCa = RootCa.fromPartial({ certificate: Buffer.from(certificate) });
    cluster.apply({
      kind: { $case: "putCluster", value: { cluster: { ...cluster.view.cluster(), rootCa }, ifVersion: 0 } },
    });
    assert.equal(problemsAfter(20 * 365 - 62), "");
    assert.match(problemsAfter(20 * 365 - 58), /^the root certificate .* expires on .*swarm ca --rotate$/);
  });
});
