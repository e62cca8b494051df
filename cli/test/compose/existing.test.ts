import assert from "node:assert/strict";
import { stackSpecs } from "../../src/compose/convert/stack.ts";
import { checkExternal, type StackObjects, withIds } from "../../src/compose/existing.ts";
import { load } from "./support.ts";

const FILE = `
services:
  web: {image: whoami, ports: ["80:8080"], networks: [front, old], secrets: [s], configs: [c], environment: {B: "1", A: "2"}}
  all: {image: agent, deploy: {mode: global}}
networks: {front: , old: {external: true, name: outside}}
secrets: {s: {content: x}}
configs: {c: {content: y}}`;
const specs = (text = FILE) => stackSpecs("shop", load({ "a.yaml": text }));
const nothing: StackObjects = {
  services: [],
  networks: [{ Id: "n-out", Name: "outside", Scope: "swarm" }],
  secrets: [],
  configs: [],
};

describe("the external objects of a stack", () => {
  it("must exist in the cluster", () => {
    checkExternal(specs(), nothing);
    assert.throws(
      () => checkExternal(specs(), { ...nothing, networks: [] }),
      /network "outside" is declared as external/,
    );
    const local = [{ Id: "n", Name: "outside", Scope: "local" }];
    assert.throws(() => checkExternal(specs(), { ...nothing, networks: local }), /exists on this node only/);
    const text = FILE.replace("secrets: {s: {content: x}}", "secrets: {s: {external: true}}");
    assert.throws(() => checkExternal(specs(text), nothing), /secret "s" is declared as external/);
  });
});

describe("resolving the ids in a spec", () => {
  it("keeps the security options of a service with a credential spec", () => {
    const text = FILE.replace(
      "image: agent",
      "image: agent, security_opt: [no-new-privileges], credential_spec: {config: c}",
    );
    const configs = [{ ID: "c1", Version: { Index: 1 }, Spec: { Name: "shop_c", Labels: {} } }];
    const { TaskTemplate } = withIds(specs(text).services[0]!, { secrets: [], configs });
    assert.deepEqual(TaskTemplate.ContainerSpec.Privileges, {
      NoNewPrivileges: true,
      CredentialSpec: { Config: "c1" },
    });
  });
});
