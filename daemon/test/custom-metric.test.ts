import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { fetchCustomMetric, parseCustomMetric } from "../src/usage/custom-metric.ts";

describe("a task's custom autoscaling metric", () => {
  it("is the whole response body, or the sum of a Prometheus metric's samples", () => {
    assert.equal(parseCustomMetric("42\n", undefined), 42);
    for (const text of ["", "-1", "NaN", "0x10", "1e999", "4 2", "<html>"])
      assert.equal(parseCustomMetric(text, undefined), undefined, text);
    const page =
      '# HELP jobs 9\njobs_total 1000\njobs{queue="a } b"} 3 1700000000\njobs{queue="c"} 1.5e1\r\nlost NaN\n';
    assert.equal(parseCustomMetric(page, "jobs"), 18);
    assert.equal(parseCustomMetric(page, "lost"), undefined);
    assert.equal(parseCustomMetric(page, "job"), undefined);
  });

  it("is missing, with the reason, after any other response", async () => {
    const server = createServer(({ url }, response) => {
      if (url === "/moved") response.writeHead(302, { location: "/queue" }).end();
      else if (url === "/large") response.end(Buffer.alloc(3 * 2 ** 20, "1"));
      else if (url !== "/hangs") response.end(url === "/queue" ? "7" : "secret");
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    const ask = async (path: string): Promise<string> =>
      Object.values(await fetchCustomMetric("127.0.0.1", { port, path })).join();
    try {
      assert.equal(await ask("/queue"), "7");
      assert.match(await ask("/moved"), /with status 302$/);
      assert.match(await ask("/large"), /with more than 2 MiB$/);
      assert.match(await ask("/text"), /with something other than a number of 0 or more$/);
      assert.match(await ask("/hangs"), /^does not respond/);
    } finally {
      server.close();
    }
  });
});
