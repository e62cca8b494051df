import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { root } from "../../../tools/src/root.ts";
import { nodeImage } from "../../src/sites/chat.ts";
import type { Application } from "../application.ts";
import { redisImage } from "../images/redis.ts";
import type { Visitor } from "../visitor.ts";

const POLLING = "/socket.io/?EIO=4&transport=polling";
const STATIC_FILES = 'app.use(express.static("dist"));';

/** Opens and closes a socket.io session. Returns false if a request reached a server that did not know the session. */
async function connects(visitor: Visitor): Promise<boolean> {
  const { sid } = JSON.parse((await visitor.request(POLLING)).text.slice(1)) as { sid: string };
  // The packet 40 joins the main namespace, a GET fetches the reply, and 1 closes the session.
  for (const body of ["40", undefined, "1"]) {
    const { status } = await visitor.request(`${POLLING}&sid=${sid}`, { body, accept: [400] });
    if (status === 400) return false;
  }
  return true;
}

/** The page shows a new card only when it arrives over the socket. */
async function addCard(page: Page): Promise<void> {
  const card = randomUUID();
  await page.getByRole("status").getByText("live").waitFor();
  await page.getByLabel("Card").fill(card);
  await page.getByRole("button", { name: "Add" }).click();
  await page.getByText(card).first().waitFor();
}

/** A Vite build with socket.io and Redis. */
export const board: Application = {
  name: "board",
  files: ["compose.yaml"],
  variables: (environment) => ({ MODERATOR_TOKEN: `for-${environment}` }),
  images: () => Promise.all([nodeImage(join(root, "deploy/examples/board")), redisImage(7), redisImage(8)]),
  release: (checkout, version) => checkout.replace("compose.yaml", 'RELEASE: "1"', `RELEASE: "${version}"`),
  badReleases: {
    crash: { apply: (checkout) => checkout.replace("server.mjs", '"ioredis"', '"redis"') },
    "build-error": { apply: (checkout) => checkout.replace("src/main.mjs", "./style.css", "./styles.css") },
    "missing-assets": {
      apply: (checkout) => checkout.replace("Dockerfile", "/app/dist dist", "/app/dist/index.html dist/"),
    },
    "mistyped-check": {
      apply: (checkout) =>
        checkout.replace("compose.yaml", "labels:", "labels:\n      creel.check: /api/crads"),
      warning: /\/api\/crads.*404|404.*\/api\/crads/,
    },
    "slow-page": {
      apply: (checkout) =>
        checkout.replace(
          "server.mjs",
          STATIC_FILES,
          `app.use((req, res, next) => setTimeout(next, 1500));\n${STATIC_FILES}`,
        ),
      warning: /slower/,
    },
    // The team can revert this one, because Redis 8 only appends to the log that Redis 7 reads.
    "failed-upgrade": {
      apply: (checkout) =>
        checkout.replace(
          "compose.yaml",
          "redis:7",
          "redis:8\n    healthcheck: {test: redis-client ping, interval: 3s}",
        ),
      stops: /may have converted the data/,
      disruption: "the old Redis stops first (docs/deploy/zero-downtime.md)",
    },
    // Without "trust proxy", Express treats every request as plain HTTP.
    "redirect-loop": {
      apply: (checkout) =>
        checkout.replace(
          "server.mjs",
          STATIC_FILES,
          `app.use((req, res, next) => (req.secure ? next() : res.redirect("https://" + req.host + req.url)));\n${STATIC_FILES}`,
        ),
    },
  },

  async view(visitor) {
    const { document, assets } = await visitor.page("/");
    const chunk = /statistics-[\w-]+\.js/.exec(assets.map(({ text }) => text).join())?.[0];
    assert.ok(chunk, "the page's script names no lazily loaded chunk");
    await visitor.request(`/assets/${chunk}`);
    // The cutover to a new version can interrupt one handshake. socket.io's client then reconnects.
    assert.ok(
      (await connects(visitor)) || (await connects(visitor)),
      "socket.io got 400 in two sessions in a row",
    );
    return Number(document.querySelector("meta[name=release]")?.getAttribute("content"));
  },
  async write(visitor, token) {
    await visitor.request("/api/cards", { body: new URLSearchParams({ text: token }) });
  },
  async read(site) {
    const visitor = site.visitor();
    const { text } = await visitor.request("/api/cards").finally(() => visitor.close());
    return { cards: JSON.parse(text) as string[] };
  },
  async browse(page, site) {
    await page.goto(site.origin);
    await addCard(page);
    const release = await page.locator("meta[name=release]").getAttribute("content");
    return async () => {
      await page.getByRole("button", { name: "Statistics" }).click();
      await page.getByText(`counted by release ${release}`).waitFor();
      await addCard(page);
    };
  },

  databases: [{ service: "redis", volume: "cards", process: /^redis-server/ }],
  secret: {
    name: "moderator_token",
    service: "web",
    use: (visitor, token) =>
      visitor.request("/api/cards/spam", {
        method: "DELETE",
        headers: { authorization: `Bearer ${token}` },
        accept: [404],
      }),
  },
};
