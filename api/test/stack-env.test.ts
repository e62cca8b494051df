import assert from "node:assert/strict";
import { invalid } from "@creel/shared";
import type { ServiceBody } from "@creel/shared/api/service-spec";
import { placeholderFor } from "@creel/shared/env-placeholders";
import { createRedactor } from "@creel/shared/kinds/stack-env";
import { expandTemplate, type TemplateContext } from "@creel/shared/task-template";
import { LOCAL_ADMIN } from "../src/access/access.ts";
import type { ClusterView } from "../src/backend/backend.ts";
import { EnvValues } from "../src/stacks/stack-env.ts";

const PW = placeholderFor("PW");
const TASK = { task: { serviceLabels: {}, slot: 7 }, nodeId: "n", node: {} } as TemplateContext;

/** `stored`: the value of PW in each stack. */
function valuesOf(stored: Record<string, string>, from = Object.keys(stored)): EnvValues {
  const list = () => Object.entries(stored).map(([stack, value]) => ({ stack, name: "PW", value }));
  return new EnvValues({ of: () => ({ list }) } as unknown as ClusterView, LOCAL_ADMIN, from);
}

function filled<C extends object>(values: EnvValues, ContainerSpec: C): C {
  values.fillService({ Name: "web", TaskTemplate: { ContainerSpec } } as ServiceBody);
  return ContainerSpec;
}

describe("the values of creel env in a request", () => {
  it("reach a task as the text that they are", () => {
    for (const value of ["a{{b", "{{.Task.Slot}}", "{{{", "x{", "$& $1 \\ \"'", "one\ntwo é"]) {
      const given = { Env: [`A=${PW}${PW}`, `B=${PW}{{.Task.Slot}}`], Args: [`-p${PW}`] };
      const { Env, Args } = filled(valuesOf({ shop: value }), given);
      const seen = Env.map((entry) => expandTemplate(entry, TASK, "env"));
      assert.deepEqual([...seen, ...Args], [`A=${value}${value}`, `B=${value}7`, `-p${value}`]);
    }
  });

  it("are those of the first stack that has one, and of no stack that is not named", () => {
    const stored = { own: "1", shared: "2", production: "3" };
    assert.deepEqual(filled(valuesOf(stored, ["new", "own", "shared"]), { Args: [PW] }).Args, ["1"]);
    assert.deepEqual(filled(valuesOf(stored, []), { Args: [PW] }).Args, [PW]);
    assert.throws(
      () => filled(valuesOf(stored, ["new"]), { Args: [PW] }),
      /PW is not set in the cluster for stack new/,
    );
  });

  it("go into no field that viewers see", () => {
    for (const container of [{ Labels: { a: PW } }, { Env: [`${PW}=1`] }, { Env: [PW] }, { Image: PW }])
      assert.throws(
        () => filled(valuesOf({ shop: "s3cret" }), container),
        /PW in a field that others can read/,
      );
  });

  it("cannot fill the memory", () => {
    assert.throws(() => filled(valuesOf({ shop: "x".repeat(60_000) }), { Args: [PW.repeat(300)] }), /16 MiB/);
  });

  it("are taken out of errors", async () => {
    const failing = valuesOf({ shop: "s3cret" }).hideInErrors(() => Promise.reject(invalid("bad s3cret")));
    await assert.rejects(failing, { code: "invalid_parameter", message: "bad <hidden>" });
    const hide = createRedactor(["1", "hidden", 'a"b-c', "first line\nsecond line\n"]);
    assert.equal(hide('1 hidden "a\\"b-c" second line'), '1 <hidden> "<hidden>" <hidden>');
  });
});
