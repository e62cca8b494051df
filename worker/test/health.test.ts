import assert from "node:assert/strict";
import { HealthResult } from "@creel/shared/gen/engine/v1/container.ts";
import { unhealthyText } from "../src/tasks/health.ts";

describe("health checks of compose files", () => {
  it("report a missing program only if the image lacks it", () => {
    const text = (exitCode: number, output: string) =>
      unhealthyText(HealthResult.fromPartial({ exitCode, output }));
    const lacks = /the health check's program is not in the image \(.*curl.*unlike docker compose/;
    assert.match(
      text(-1, 'OCI runtime exec failed: exec: "curl": executable file not found in $PATH'),
      lacks,
    );
    assert.match(text(1, "/bin/sh: 1: curl: not found\n"), lacks);
    assert.equal(text(1, "404 not found\nmore"), "unhealthy container: 404 not found more");
  });

  it("name the exit code if there is no output", () => {
    const text = unhealthyText(HealthResult.fromPartial({ exitCode: 139, output: "\n" }));
    assert.equal(text, "unhealthy container: its health check exited with code 139");
  });

  it("show the cause at the end of a long output", () => {
    const output = `Traceback:\n${"  File app.py\n".repeat(200)}ConnectionError: no broker\n`;
    const text = unhealthyText(HealthResult.fromPartial({ exitCode: 1, output }));
    assert.match(text, /^unhealthy container: Traceback: .{1,300}ConnectionError: no broker$/);
  });
});
