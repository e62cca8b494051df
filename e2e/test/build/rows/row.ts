import assert from "node:assert/strict";
import type { TestBuilds } from "../../../src/images/builds.ts";

/** A test case: a Dockerfile, based on busybox unless it has a FROM, and its expected results. */
export interface Row {
  title: string;
  lines: string[];
  /** Flags of `docker build`. */
  args?: string[];
  /** A script in a container of the image, and what it prints. */
  prints?: [script: string, output: string];
  /** Fields of the image's configuration, as `docker inspect` shows them. */
  config?: Record<string, unknown>;
  /** What the client prints if the build fails. */
  fails?: RegExp;
}

/** Registers a test for each row. */
export function testRows(rows: Row[], builds: () => TestBuilds): void {
  for (const { title, lines, args, prints, config, fails } of rows) {
    it(title, async () => {
      if (fails) {
        const { code, stdout, stderr } = await builds().run(lines, args);
        assert.notEqual(code, 0, stdout);
        assert.match(stdout + stderr, fails);
        return;
      }
      const { image } = await builds().ok(lines, args);
      if (prints) assert.equal(await builds().prints(image, prints[0]), prints[1]);
      if (!config) return;
      const seen = JSON.parse(await builds().cli.ok("inspect", "-f", "{{json .Config}}", image));
      assert.deepEqual(Object.fromEntries(Object.keys(config).map((name) => [name, seen[name]])), config);
    });
  }
}
