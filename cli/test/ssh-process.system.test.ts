import assert from "node:assert/strict";
import { SshProcess } from "../src/ssh/process.ts";
import { parseTarget } from "../src/ssh/target.ts";

describe("an ssh process that has exited", () => {
  it("can be closed repeatedly without leaking listeners", async () => {
    const { PATH } = process.env;
    process.env.PATH = "/nonexistent";
    const ssh = new SshProcess(parseTarget("root@127.0.0.1"), "true");
    process.env.PATH = PATH;
    await ssh.ended;
    for (let attempt = 0; attempt < 20; attempt++) ssh.close();
    assert.equal(ssh.input.listenerCount("connect") + ssh.output.listenerCount("connect"), 0);
  });
});
