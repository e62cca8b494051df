import { deepEqual, equal, notEqual } from "node:assert/strict";
import { Container, ListContainersReply } from "@creel/shared/gen/engine/v1/container.ts";
import { ContainerListDecoder } from "../src/engine/container-list.ts";

const container = (id: string, status = "running") =>
  Container.fromPartial({
    id: id.repeat(64),
    name: `über-${id}`,
    state: { status },
    mergedLabels: { a: id },
  });
const encode = (...containers: Container[]) =>
  Buffer.from(ListContainersReply.encode({ containers }).finish());

describe("a list of containers", () => {
  it("reuses the decoded objects of unchanged containers", () => {
    const decoder = new ContainerListDecoder();
    const before = [container("a"), container("b"), container("c")];
    const first = decoder.decode(encode(...before)).containers;
    deepEqual(first, before);
    const after = [container("d"), container("c"), container("b", "exited")];
    const second = decoder.decode(encode(...after)).containers;
    deepEqual(second, after);
    equal(second[1], first[2]);
    notEqual(second[2], first[1]);
    const third = decoder.decode(encode(...before)).containers;
    deepEqual(third, before);
    notEqual(third[0], first[0], "what was gone is forgotten");
    deepEqual(decoder.decode(encode()).containers, []);
  });
});
