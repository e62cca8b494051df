import assert from "node:assert/strict";
import { ALL_CLIENTS, type Operation, selectRows, type Work } from "../src/everyday/operation.ts";

const operation = (part: string, work: Work): Operation => ({
  part,
  name: part,
  work,
  clients: ALL_CLIENTS,
  run: async () => 1,
});
const OPERATIONS = [
  operation("logs.small", "client"),
  operation("logs.tail", "daemon"),
  operation("load", "stream"),
];

describe("the rows of the bench everyday", () => {
  it("are selected by whole words at the beginning of their ids", () => {
    const ids = (parts: string) => selectRows(OPERATIONS, parts).map(({ id }) => id);
    assert.equal(ids("logs").length, 6);
    assert.deepEqual(ids("load.REST,logs.tail.docker"), ["logs.tail.docker", "load.REST"]);
    assert.throws(() => ids("lo"), /lo is not one of logs\.small, logs\.tail, load/);
  });

  it("have a kind of work that follows from the operation and the client", () => {
    assert.equal(
      selectRows(OPERATIONS)
        .map(({ work }) => work)
        .join(" "),
      "client client daemon daemon client daemon stream stream stream",
    );
  });
});
