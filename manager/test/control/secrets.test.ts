import assert from "node:assert/strict";
import { type ErrorCode, isCreelError, seededRandom, systemClock } from "@creel/shared";
import type { SecretReference, SecretSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { RaftStatus } from "node-raft-server";
import { FEATURES } from "../../src/all-features.ts";
import type { Proposal, RequestContext } from "../../src/control/proposal.ts";
import {
  createSecretOrConfig,
  removeSecretOrConfig,
  rotateSecretOrConfig,
  updateSecretOrConfig,
} from "../../src/control/secrets.ts";
import { createService, updateService } from "../../src/control/services.ts";
import { CONFIGS, SECRETS, type SecretOrConfigKind } from "../../src/state/secrets-and-configs.ts";
import { Store } from "../../src/state/store/mod.ts";
import { aReference, aServiceSpec, aTaskSpec } from "../support/specs.ts";

const spec = (name: string, change: Partial<SecretSpec> = {}): SecretSpec => ({
  name,
  labels: {},
  templating: undefined,
  ...change,
});
const value = (text: string) => Buffer.from(text);

describe("secrets and configs", () => {
  let store: Store;
  let index: number;
  beforeEach(() => {
    store = new Store();
    index = 0;
  });

  const context = (): RequestContext => ({
    checks: FEATURES,
    view: store.view(),
    raft: {} as RaftStatus,
    clock: systemClock,
    random: seededRandom(++index),
  });
  const make = (change: Proposal) => {
    assert.deepEqual(store.apply({ time: index, actions: change.actions }, ++index).refusals, []);
    return change.id;
  };
  const refused = (code: ErrorCode, text: RegExp, change: () => Proposal) =>
    assert.throws(change, (error: unknown) => {
      assert.ok(isCreelError(error, code), `${error}`);
      assert.match(error.message, text);
      return true;
    });
  const create = (name: string, kind: SecretOrConfigKind = SECRETS) =>
    make(createSecretOrConfig(kind, spec(name), value("one"), context()));
  const withSecrets = (...secrets: SecretReference[]) =>
    aServiceSpec("web", 1, { task: aTaskSpec({ container: { image: "web", secrets } }) });

  for (const kind of [SECRETS, CONFIGS]) {
    it(`checks the name and size of a ${kind.name}`, () => {
      const attempt = (name: string, data: Buffer) => () =>
        createSecretOrConfig(kind, spec(name), data, context());
      refused("invalid_parameter", /name must be provided/, attempt("", value("x")));
      for (const name of ["-a", "a-", "a b", "a/b", "x".repeat(65)])
        refused("invalid_parameter", /invalid name, only 64/, attempt(name, value("x")));
      const size = new RegExp(`${kind.name} data must be larger than 0 and less than ${kind.maxBytes} bytes`);
      refused("invalid_parameter", size, attempt("a", value("")));
      refused("invalid_parameter", size, attempt("a", Buffer.alloc(kind.maxBytes)));
      make(createSecretOrConfig(kind, spec("a.b-c_d"), Buffer.alloc(kind.maxBytes - 1), context()));
    });

    it(`updates the labels and the value of a ${kind.name}`, () => {
      const id = create("key", kind);
      const version = () => kind.get(store.view(), id)!.meta!.version;
      const update = (change: Partial<SecretSpec>, data = "") =>
        updateSecretOrConfig(
          kind,
          { id, version: version(), spec: spec("key", change), data: value(data) },
          context(),
        );
      make(update({ labels: { a: "b" } }, "one"));
      assert.deepEqual(kind.get(store.view(), id)!.spec!.labels, { a: "b" });
      assert.equal(String(kind.get(store.view(), id)!.revisions[0]!.data), "one");
      assert.deepEqual(update({ labels: { a: "b" } }, "one").actions, [], "nothing changes");
      make(update({ labels: { a: "b" } }, "two"));
      make(update({ labels: { a: "c" } }, "three"));
      const { revisions, revision, spec: stored } = kind.get(store.view(), id)!;
      assert.deepEqual([revisions.length, revision, String(revisions.at(-1)!.data)], [3, 3, "three"]);
      assert.deepEqual(stored!.labels, { a: "c" });
      refused("invalid_parameter", /only the labels and the value of a \w+ can/, () =>
        update({ name: "other" }),
      );
      refused("out_of_sequence", /out of sequence/, () =>
        updateSecretOrConfig(
          kind,
          { id, version: version() - 1, spec: spec("key"), data: value("") },
          context(),
        ),
      );
    });
  }

  it("refuses invalid templates, and does not quote those of secrets", () => {
    const templated = (kind: SecretOrConfigKind, text: string) => () =>
      createSecretOrConfig(
        kind,
        spec("t", { templating: { name: "golang", options: {} } }),
        value(text),
        context(),
      );
    refused("invalid_parameter", /expanding config t failed: .*unclosed action/, templated(CONFIGS, "{{.A"));
    refused(
      "invalid_parameter",
      /^expanding secret t failed: template parsing error: unclosed action$/,
      templated(SECRETS, "{{.A"),
    );
    for (const text of [
      "{{.A hunter2:=}}",
      "{{.A ~hunter2}}",
      "{{|hunter2}}",
      "{{if .A}}{{else hunter2}}{{end}}",
    ])
      assert.throws(templated(SECRETS, text), ({ message }: Error) => {
        assert.match(message, /^expanding secret t failed: template parsing error: /);
        return !message.includes("hunter2");
      });
    make(templated(SECRETS, '{{secret "other"}}')());
    const jinja = { templating: { name: "jinja", options: {} } };
    refused("invalid_parameter", /unknown template driver jinja/, () =>
      createSecretOrConfig(SECRETS, spec("j", jinja), value("x"), context()),
    );
    const env = aServiceSpec("web", 1, { task: aTaskSpec({ container: { image: "web", env: ["A={{.B"] } }) });
    refused("invalid_parameter", /expanding env failed: .*unclosed action/, () =>
      createService(env, context()),
    );
  });

  it("refuses duplicate names of the same kind", () => {
    create("key");
    refused("secret_name_taken", /secret key already exists/, () =>
      createSecretOrConfig(SECRETS, spec("key"), value("x"), context()),
    );
    create("key", CONFIGS);
  });

  it("does not remove a secret that a service uses, and names the service", () => {
    const id = create("key");
    make(createService(withSecrets(aReference(id, "key", 0)), context()));
    const { actions } = removeSecretOrConfig(SECRETS, id, context());
    const { refusals } = store.apply({ time: 1, actions }, ++index);
    assert.deepEqual(
      refusals.map(({ code, params }) => [code, params.services]),
      [["secret_in_use", "service: web"]],
    );
  });

  it("pins references to the current revision, or to a requested one that still exists", () => {
    const id = create("key");
    const service = make(createService(withSecrets(aReference(id, "key", 0)), context()));
    const pin = () => store.view().service(service)!.spec!.task!.container!.secrets[0]!.revision;
    const version = () => store.view().service(service)!.meta!.version;
    assert.equal(pin(), 1);
    make(rotateSecretOrConfig(SECRETS, { id, data: value("two") }, context()));
    assert.equal(pin(), 2);
    // Clients send back the reference they received, which has no revision.
    const same = withSecrets(aReference(id, "key", 0));
    const before = store.view().service(service)!.specVersion;
    const sent = { id: service, version: version(), spec: same, rollback: false };
    make(updateService(sent, context()));
    assert.equal(store.view().service(service)!.specVersion, before, "nothing to update");
    const back = withSecrets(aReference(id, "key", 1));
    make(updateService({ id: service, version: version(), spec: back, rollback: false }, context()));
    assert.equal(pin(), 1);
  });

  it("refuses invalid references", () => {
    const id = create("key");
    const attempt =
      (...refs: SecretReference[]) =>
      () =>
        createService(withSecrets(...refs), context());
    const at = (name: string, change = {}) => {
      const ref = aReference(id, "key");
      return { ...ref, file: { ...ref.file!, name, ...change } };
    };
    refused("secret_not_found", /secret not found: nokey/, attempt(aReference("x", "nokey")));
    refused("secret_not_found", /secret not found: other/, attempt(aReference(id, "other")));
    refused("invalid_parameter", /malformed secret reference/, attempt(aReference("", "key")));
    for (const outside of ["../key", "a/../../key", "/run/../etc/key"])
      refused("invalid_parameter", /may not contain \.\./, attempt(at(outside)));
    refused("invalid_parameter", /is not the path of a file/, attempt(at("/")));
    refused("invalid_parameter", /is not the path of a file/, attempt(at("keys/")));
    refused("invalid_parameter", /invalid uid: me is not a number/, attempt(at("key", { uid: "me" })));
    refused("invalid_parameter", /conflicting target/, attempt(at("a"), at("/run/secrets/a")));
    const big = Array.from({ length: 66 }, (_, i) => {
      const name = `big${i}`;
      const made = make(
        createSecretOrConfig(SECRETS, spec(name), Buffer.alloc(SECRETS.maxBytes - 1), context()),
      );
      return aReference(made, name, 0);
    });
    refused("invalid_parameter", /may have 33554432 bytes in total; these have/, attempt(...big));
    make(attempt(at("a"), at("/etc/b"))());
  });
});
