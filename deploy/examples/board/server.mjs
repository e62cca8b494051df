import { createServer } from "node:http";
import { createAdapter } from "@socket.io/redis-adapter";
import express from "express";
import Redis from "ioredis";
import { Server } from "socket.io";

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
app.use("/assets", express.static("dist/assets", { immutable: true, maxAge: "1y" }));
app.use(express.static("dist"));

server.listen(3000);
process.on("SIGTERM", () => io.close(() => process.exit(0)));
