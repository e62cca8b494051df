import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isCreelError } from "@creel/shared";
import { checkDataFormat } from "../src/data-root/data-format.ts";

describe("the format of a data root", () => {
  it("is checked before anything is written", () => {
    const dir = mkdtempSync(join(tmpdir(), "creeld-"));
    try {
      checkDataFormat(dir);
      checkDataFormat(join(dir, "not-there"));
      const path = join(dir, "format");
      writeFileSync(path, "1\n");
      checkDataFormat(dir);
      writeFileSync(path, "2\n");
      assert.throws(
        () => checkDataFormat(dir),
        (error) =>
          isCreelError(error, "data_format_newer") &&
          error.message ===
            `${path} was written by a newer version of Creel (format 2; this version supports up to 1)`,
      );
      writeFileSync(path, "two\n");
      assert.throws(
        () => checkDataFormat(dir),
        (error) => isCreelError(error, "storage_damaged"),
      );
    } finally {
      rmSync(dir, { recursive: true, force: true });
    }
  });
});
