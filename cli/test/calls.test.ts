import assert from "node:assert/strict";
import { resolveCall } from "@creel/shared/client/calls";
import type { Client } from "../src/rest/client.ts";

describe("calls of the contract's routes", () => {
  it("encode path parameters, preserving slashes only in image names", () => {
    const params = { id: "a/b?", name: "host:5000/a b" };
    assert.equal(resolveCall("GET /services/:id/logs", { params }).path, "/services/a%2Fb%3F/logs");
    assert.equal(resolveCall("GET /images/*name/json", { params }).path, "/images/host%3A5000/a%20b/json");
  });
});

/** Type checking fails if one of these invalid calls compiles. */
export async function mistakes(client: Client): Promise<unknown> {
  // @ts-expect-error no such route
  await client.call("GET /service");
  // @ts-expect-error without its id
  await client.call("GET /services/:id");
  // @ts-expect-error no such parameter
  await client.call("GET /services", { query: { filter: "" } });
  // @ts-expect-error no such field in the body
  await client.call("POST /creel/rebalance", { body: { Max: 1, Dry: true } });
  // @ts-expect-error no such field in the response
  return (await client.call("GET /tasks"))[0]?.ServiceId;
}
