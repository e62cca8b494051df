import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import Redis from "ioredis";

const { REDIS_URL, RELEASE, BIND = "0.0.0.0" } = process.env;
const redis = new Redis(REDIS_URL, { maxRetriesPerRequest: 1 });
redis.on("error", (error) => console.error(`redis: ${error.message}`));

async function handle(request) {
  switch (`${request.method} ${request.url.split("?")[0]}`) {
    case "GET /v1/":
      return [200, { release: Number(RELEASE), entries: await redis.llen("entries") }];
    case "GET /v1/entries":
      return [200, await redis.lrange("entries", 0, -1)];
    case "POST /v1/entries":
      return [201, await redis.rpush("entries", await text(request))];
    case "DELETE /v1/entries": {
      const token = await readFile("/run/secrets/moderator_token", "utf8");
      if (request.headers.authorization !== `Bearer ${token}`) return [401, "wrong token"];
      return [200, await redis.lrem("entries", 0, await text(request))];
    }
    default:
      return [404, "not found"];
  }
}

const server = createServer({ keepAliveTimeout: 75_000 }, async (request, response) => {
  const [status, body] = await handle(request).catch((error) => {
    console.error(error);
    return [500, "internal error"];
  });
  response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
});
server.listen(8000, BIND);
process.on("SIGTERM", () => server.close(() => process.exit()));
