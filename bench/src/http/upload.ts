import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { createSite, everywhere, prepareSites } from "../../../e2e/src/sites/sites.ts";
import type { Bench } from "../bench.ts";
import { folder, startCreel } from "../creel.ts";
import { type Measure, measure } from "../measure.ts";
import { type Link, slowLink } from "../slow-link.ts";

const HOST = "upload.internal";
const MEGABYTES = 100;
/** The window is about what Linux's default TCP buffers keep in transit in one direction. */
const LINK: Link = { roundTripMs: 100, bitsPerSecond: 1e9, windowBytes: 3 << 19 };

/** One large upload through a route from a distant client, by HTTP/2 and by HTTP/1.1. */
export const upload: Bench = {
  peers: [],
  needs: ["curl", "dnsmasq", "docker"],
  rounds: 5,
  async run({ cleanup, rounds }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const lab = await startCreel(join(dir, "c"), 1, 1, cleanup);
    await prepareSites(lab);
    await createSite(lab, "site", { hosts: HOST });
    await everywhere(lab, `http://${HOST}/`, 308);
    const link = await slowLink(LINK, { host: lab.node("node1").address, port: 443 });
    cleanup.add("the relay", () => link.close());
    const file = join(dir, "upload");
    writeFileSync(file, randomBytes(MEGABYTES * 1e6));

    async function rateBy(version: string): Promise<number> {
      const { stdout } = await promisify(execFile)("curl", [
        ...["-ksSf", `--http${version}`, "--noproxy", "*", "--connect-to", `::127.0.0.1:${link.port}`],
        ...["-T", file, "-w", "\n%{http_version}\n%{time_total}", `https://${HOST}/`],
      ]);
      const [body = "", used, seconds] = stdout.split("\n");
      assert.deepEqual([JSON.parse(body).bytes, used], [MEGABYTES * 1e6, version]);
      return MEGABYTES / Number(seconds);
    }

    const http1: number[] = [];
    const http2: number[] = [];
    for (let round = 0; round < rounds; round++) {
      http1.push(await rateBy("1.1"));
      http2.push(await rateBy("2"));
    }
    const what = { name: "an HTTP/2 upload at 100 ms round trip", unit: "MB/s", better: "more" } as const;
    return [measure(what, http2, { name: "HTTP/1.1", samples: http1 }, { of: "ratio", atLeast: 0.8 })];
  },
};
