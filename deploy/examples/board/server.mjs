import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createAdapter } from "@socket.io/redis-adapter";
import express from "express";
import Redis from "ioredis";
import { Server } from "socket.io";

const moderator = hash("sha256", `Bearer ${readFileSync("/run/secrets/moderator_token", "utf8").trim()}`);
// Commands wait while Redis is unreachable.
const redis = new Redis(process.env.REDIS_URL, { maxRetriesPerRequest: null });
const app = express();
const server = createServer(app);
const io = new Server(server, { adapter: createAdapter(redis, redis.duplicate()) });

io.on("connection", async (socket) => socket.emit("cards", await redis.lrange("cards", 0, 99)));

app.get("/api/cards", async (_request, response) => response.json(await redis.lrange("cards", 0, -1)));
app.post("/api/cards", express.urlencoded(), async (request, response) => {
  const text = request.body?.text;
  if (typeof text !== "string" || text === "") return response.sendStatus(400);
  await redis.lpush("cards", text);
  io.emit("card", text);
  response.sendStatus(201);
});
app.delete("/api/cards/:text", async (request, response) => {
  if (hash("sha256", request.get("authorization") ?? "") !== moderator) return response.sendStatus(403);
  response.sendStatus((await redis.lrem("cards", 0, request.params.text)) > 0 ? 204 : 404);
});
app.use("/assets", express.static("dist/assets", { immutable: true, maxAge: "1y" }));
app.use(express.static("dist"));

server.listen(3000);
process.on("SIGTERM", () => io.close(() => process.exit(0)));
