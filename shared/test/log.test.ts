import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { redactSecrets } from "@creel/shared";

/** Runs `script` in a new process and returns the lines it logs. */
function logged(script: string): Record<string, unknown>[] {
  const source = `import { createLogger, setLogLevel } from "@creel/shared"; ${script}`;
  const { stderr, status } = spawnSync(process.execPath, ["--input-type=module", "-e", source], {
    encoding: "utf8",
    cwd: import.meta.dirname,
  });
  assert.equal(status, 0, stderr);
  return stderr
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => JSON.parse(line));
}

describe("the logger", () => {
  it("drops lines while the disk is full, and continues", () => {
    const lines = logged(`
      import fs from "node:fs";
      const logger = createLogger("info");
      const { writeSync } = fs;
      fs.writeSync = () => { throw Object.assign(new Error("no space left on device"), { code: "ENOSPC" }); };
      for (let i = 0; i < 3; i++) logger.info("lost");
      fs.writeSync = writeSync;
      logger.info("kept");`);
    assert.deepEqual(
      lines.map(({ msg }) => msg),
      ["kept"],
    );
  });

  it("logs a repeated retry 20 times, then once a minute with the suppressed count", () => {
    const lines = logged(`
      let now = 0;
      performance.now = () => now;
      const logger = createLogger("info").child({ part: "a" });
      for (; now < 86_400_000; now += 200) logger.info({ now }, "no manager; reconnecting");
      for (let i = 0; i < 30; i++) logger.info({ i }, "other");`);
    assert.equal(lines.filter(({ msg }) => msg === "other").length, 30);
    const attempts = lines.filter(({ msg }) => msg !== "other");
    assert.equal(attempts.length, 20 + 24 * 60 - 1);
    assert.equal(attempts.at(-1)!.skipped, 299);
  });

  it("changes the level of existing children", () => {
    const lines = logged(`
      const logger = createLogger("info", { program: "test" });
      const child = logger.child({ part: "a" });
      child.debug("one"); child.info("two");
      setLogLevel(logger, "debug"); child.debug("three");
      setLogLevel(logger, "error"); child.warn("four"); logger.error("five");`);
    assert.deepEqual(
      lines.map(({ msg, part }) => [msg, part]),
      [
        ["two", "a"],
        ["three", "a"],
        ["five", undefined],
      ],
    );
  });

  it("redacts secrets by field name and by format", () => {
    const token = "SWMTKN-1-2qxvb0g0zt1mlw3ruxg1h5sylkhv9mzbl1wcp1hc6omtbmfzqb-0l4n9x0xoiwhqyrzm6eqfpk4h";
    const pem = "-----BEGIN PRIVATE KEY-----\\nMIGH\\n-----END PRIVATE KEY-----\\n";
    const [line] = logged(`
      createLogger("info").info({ token: "t1", deep: { key: "t2", deeper: { JoinTokens: { Worker: "t3" } } },
        headers: { authorization: "t4", "x-registry-auth": "t5" }, note: "${token} refused", pem: "${pem}" }, "t");`);
    const text = JSON.stringify(line);
    for (const secret of ["t1", "t2", "t3", "t4", "t5", "MIGH", token])
      assert.ok(!text.includes(`"${secret}`), text);
    assert.ok(!text.includes("MIGH") && !text.includes(token), text);
    assert.equal(redactSecrets(`join with ${token}.`), "join with SWMTKN-[secret].");
  });
});
