import assert from "node:assert/strict";
import { CreelError, ERRORS, fromGrpc, isCreelError, messageWithHint, toGrpc } from "@creel/shared";

describe("errors", () => {
  it("have the text with its parameters, and the HTTP status", () => {
    const error = new CreelError("no_such_image", { ref: "foo:latest" });
    assert.equal(error.message, "No such image: foo:latest");
    assert.equal(error.status, 404);
    assert.ok(isCreelError(error, "no_such_image"));
  });
  it("are restored by a gRPC client", () => {
    const received = fromGrpc(
      toGrpc(new CreelError("published_port_taken", { port: 80, service: "web" })),
      "node1",
    );
    assert.equal(received.code, "published_port_taken");
    assert.equal(received.message, "port '80' is already in use by service 'web' as an ingress port");
  });
  it("can be sent by gRPC whatever their text", () => {
    for (const message of ["😀".repeat(2_000), `a${"😀".repeat(2_000)}`, "half \ud83d"]) {
      const { details } = toGrpc(new CreelError("conflict", { message }), { leader: "bücher.example:2377" });
      // as grpc-js does
      assert.ok(decodeURI(encodeURI(details)).startsWith(message.slice(0, 5)));
    }
  });
  it("have text without the engine's escapes", () => {
    assert.match(fromGrpc({ details: "Get http://r/search%3Fq=a%23b" }, "engine").message, /search\?q=a#b$/);
  });
  it("name the clocks as the cause of a certificate that is not valid yet", () => {
    const details =
      "No connection established. Last error: Error: certificate is not yet valid. Resolution note: ";
    const received = fromGrpc({ code: 14, details }, "10.0.0.1:2377");
    assert.match(
      messageWithHint(received),
      /10\.0\.0\.1:2377: certificate is not yet valid \(compare the clocks/,
    );
  });
  it("have a valid HTTP status", () => {
    for (const [code, entry] of Object.entries(ERRORS)) {
      assert.ok(entry.status >= 300 && entry.status < 600, code);
    }
  });
});
