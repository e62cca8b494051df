import assert from "node:assert/strict";
import { join } from "node:path";
import { chromium, type Page, type Request } from "playwright-core";
import { readState } from "../../tools/src/lab/state.ts";
import { until } from "../src/wait.ts";
import type { World } from "./world.ts";

/**
 * Runs a release with Chromium on the site. One page is opened before it, and is used again when visitors first see another
 * version. Another is opened afterwards. Their errors count as failed visits.
 */
export async function withBrowser<T>(world: World, release: () => Promise<T>): Promise<T> {
  const { app, production: site, audience } = world;
  if (!app.browse) return await release();
  const { network, bridge, prefix } = readState(world.lab.dir) ?? assert.fail("the lab is down");
  const browser = await chromium.launch({
    executablePath: join(import.meta.dirname, "chromium.sh"),
    env: { ...process.env, LAB_NETWORK_PID: String(network.pid), LAB_BRIDGE: bridge, LAB_PREFIX: prefix },
    args: [
      `--host-resolver-rules=MAP ${new URL(site.origin).host} ${site.address()}, MAP * ~NOTFOUND`,
      "--no-proxy-server",
      "--disable-gpu",
    ],
    handleSIGINT: false,
    handleSIGTERM: false,
    timeout: world.deadlineMs,
  });
  const fail = ({ message }: { message: string }): undefined => {
    audience.visits.push({
      began: Date.now(),
      error: `Chromium: ${message.split("\n")[0]}`,
    });
  };
  const failAsset = (request: Request, why = "failed"): void => {
    const { origin, pathname } = new URL(request.url());
    // A navigation aborts the requests of the page that it leaves.
    if (
      origin === site.origin &&
      /^(script|stylesheet)$/.test(request.resourceType()) &&
      why !== "net::ERR_ABORTED"
    )
      fail({ message: `GET ${pathname}: ${why}` });
  };
  const newPage = async (): Promise<Page> => {
    const page = await browser.newPage({ ignoreHTTPSErrors: true, baseURL: site.origin });
    page.setDefaultTimeout(world.deadlineMs / 3);
    page.on("pageerror", fail);
    page.on("requestfailed", (request) => failAsset(request, request.failure()?.errorText));
    page.on(
      "response",
      (reply) => reply.status() >= 400 && failAsset(reply.request(), `status ${reply.status()}`),
    );
    return page;
  };
  try {
    const resume = await app.browse(await newPage(), site).catch(fail);
    const before = audience.lastVersion;
    let isOver = false;
    const [result] = await Promise.all([
      release().finally(() => {
        isOver = true;
      }),
      until("another version", async () => isOver || audience.lastVersion !== before, Infinity)
        .then(resume)
        .catch(fail),
    ]);
    await app
      .browse(await newPage(), site)
      .then((rest) => rest())
      .catch(fail);
    return result;
  } finally {
    await browser.close();
  }
}
