import assert from "node:assert/strict";
import { tlsStatus } from "../src/commands/node/list.ts";

describe("the TLS status of a node", () => {
  it("shows whether its certificate is from the cluster's current root CA", () => {
    const node = (TLSInfo?: object) => ({
      Description: { Hostname: "node1", Engine: { EngineVersion: "1" }, ...(TLSInfo && { TLSInfo }) },
    });
    const [old, current] = [{ TrustRoot: "old" }, { TrustRoot: "current" }];
    assert.equal(tlsStatus(node(current), current), "Ready");
    assert.equal(tlsStatus(node(old), current), "Needs Rotation");
    assert.equal(tlsStatus(node(), current), "Unknown");
    assert.equal(tlsStatus(node(current), undefined), "Unknown");
  });
});
