import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { nodeImage } from "../../src/sites/chat.ts";
import type { Application } from "../application.ts";
import { nginxImage } from "../images/nginx.ts";
import { redisImage } from "../images/redis.ts";

const API_PORTS = { production: "8000", staging: "8001", previews: "8002" };
const BEHIND_NGINX =
  "a service behind nginx is judged by the site's responses (docs/deploy/zero-downtime.md)";

function client(
  prefix: string,
  headers: Record<string, string> = {},
): Pick<Application, "view" | "write" | "read"> {
  return {
    view: async (visitor) => JSON.parse((await visitor.request(`${prefix}/`, { headers })).text).release,
    write: async (visitor, body) => void (await visitor.request(`${prefix}/entries`, { body, headers })),
    async read(site) {
      const visitor = site.visitor();
      const { text } = await visitor.request(`${prefix}/entries`).finally(() => visitor.close());
      return { entries: JSON.parse(text) as string[] };
    },
  };
}

/** An API behind an nginx with persistent upstream connections. Releases do not change the nginx. */
export const guestbook: Application = {
  name: "guestbook",
  files: ["compose.yaml"],
  variables: (environment) => ({ MODERATOR_TOKEN: `for-${environment}`, API_PORT: API_PORTS[environment] }),
  images: () =>
    Promise.all([nodeImage(join(root, "deploy/examples/guestbook")), nginxImage(), redisImage(7)]),
  release: (checkout, version) => checkout.replace("compose.yaml", 'RELEASE: "1"', `RELEASE: "${version}"`),
  badReleases: {
    "wrong-redis-url": {
      apply: (checkout) => checkout.replace("compose.yaml", "redis://redis", "redis://redis:6380"),
      disruption: BEHIND_NGINX,
    },
    "broken-post": {
      apply(checkout) {
        checkout.replace("compose.yaml", /^ +ports: .*\n/m, "");
        checkout.replace("server.mjs", "redis.rpush", "redis.push");
      },
      disruption: BEHIND_NGINX,
    },
    localhost: { apply: (checkout) => checkout.replace("server.mjs", "0.0.0.0", "127.0.0.1") },
    "wrong-target-port": {
      apply(checkout, running) {
        checkout.replace("compose.yaml", /RELEASE: "\d+"/, `RELEASE: "${running}"`);
        checkout.replace("compose.yaml", ':8000"]', ':3000"]');
      },
    },
  },
  ...client(""),
  databases: [{ service: "redis", volume: "entries", process: /^redis-server/ }],
  secret: {
    name: "moderator_token",
    service: "api",
    use: (visitor, token) =>
      visitor.request("/entries", { method: "DELETE", headers: { authorization: `Bearer ${token}` } }),
  },
};

/**
 * The same API, deployed with `service create`. Each request uses a new connection, so that all replicas get
 * traffic.
 */
export const plain: Application = {
  ...guestbook,
  ...client("/v1", { connection: "close" }),
  name: "plain",
  withoutStack: { example: "guestbook", port: 8080, healthPath: "/v1/" },
};
