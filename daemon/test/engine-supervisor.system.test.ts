import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { createLogger, systemClock } from "@creel/shared";
import { connectEngine } from "@creel/worker";
import { EngineSupervisor } from "../src/engine/engine-supervisor.ts";

describe("the engine supervisor", () => {
  it("reports why creel-engine cannot start", async () => {
    const dir = mkdtempSync(join(tmpdir(), "ce-"));
    const socket = join(dir, "engine.sock");
    const client = connectEngine(socket);
    const options = {
      binary: fileURLToPath(new URL("../../build/native/creel-engine", import.meta.url)),
      socket,
      dataRoot: join(dir, "data"),
      execRoot: join(dir, "run"),
      cgroupParent: "/creel",
      storageDriver: "",
      runtimes: [],
      defaultRuntime: "",
      init: false,
      logDriver: "",
      logOpts: [],
      buildCacheSize: undefined,
      usernsRemap: "nobody-has-this-name",
      logLevel: "info",
      hangLimitMs: () => 120_000,
    };
    const supervisor = new EngineSupervisor(options, client, systemClock, createLogger("fatal"));
    try {
      await assert.rejects(supervisor.start(), /creel-engine did not start: .*nobody-has-this-name/);
    } finally {
      client.close();
      rmSync(dir, { recursive: true, force: true });
    }
  });
});
