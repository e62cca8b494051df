// Projects as they are on a developer's laptop: with a `.env`, and with the ports of their databases published.
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { buildImage } from "../../../tools/src/image.ts";
import { root } from "../../../tools/src/root.ts";
import { installed } from "../clients/clients.ts";
import type { Project } from "../clients/project.ts";
import { distinct } from "../database/programs.ts";
import { copyDjango, djangoImages } from "../images/django.ts";
import { busyboxFiles } from "../images/images.ts";
import { filesIn, python, pythonFiles } from "../images/python.ts";
import { nodeImage } from "../sites/chat.ts";

const BOARD = join(root, "deploy/examples/board");
const FLASK = "flask==3.1.3";
const REDIS = "redis";

/** Its page `/about` is JSON with `version` and `greeting`, the value of the variable GREETING. */
export interface DevelopmentProject {
  name: string;
  /** The source file that contains the version `"v1"` and the variable's name. */
  source: string;
  /** The ports that it publishes on the laptop. */
  ports: number[];
  /** `privateRedis`: an image in a registry that needs a login. */
  create(project: Project, privateRedis: string): void;
}

/** Replaces `from` with `to` in a file. Throws if the file does not contain it. */
export function edit(project: Project, file: string, from: string, to: string): void {
  const text = readFileSync(join(project.dir, file), "utf8");
  if (!text.includes(from)) throw new Error(`${file} does not contain ${from}`);
  project.write({ [file]: text.replace(from, to) });
}

export const DEVELOPMENT_PROJECTS: DevelopmentProject[] = [
  {
    name: "django",
    source: "app/views.py",
    ports: [8000, 5432, 6379],
    create(project) {
      copyDjango(project.dir);
      rmSync(join(project.dir, "compose.prod.yaml"));
      edit(project, "compose.yaml", "  web:\n", "  web:\n    image: django-web\n");
      edit(project, "compose.yaml", "  db:\n", '  db:\n    ports: ["5432:5432"]\n');
      edit(project, "compose.yaml", "  redis:\n", '  redis:\n    ports: ["6379:6379"]\n');
    },
  },
  {
    name: "express",
    source: "server.mjs",
    ports: [3000, 9229, 6379],
    create(project) {
      for (const name of ["package.json", "package-lock.json"])
        project.write({ [name]: readFileSync(join(BOARD, name)) });
      project.write({
        ".env": "GREETING=bonjour\nREDIS_URL=redis://db\n",
        Dockerfile: `FROM node:24-slim
WORKDIR /app
COPY package.json package-lock.json ./
RUN npm ci --omit=dev
COPY server.mjs ./
CMD ["node", "server.mjs"]`,
        "server.mjs": `import express from "express";
import Redis from "ioredis";
const redis = new Redis(process.env.REDIS_URL);
process.on("SIGTERM", () => process.exit());
express()
  .get("/", (_, response) => response.send("Hello"))
  .get("/about", async (_, response) =>
    response.json({ version: "v1", greeting: process.env.GREETING, visits: await redis.incr("visits") }))
  .listen(3000);`,
        "docker-compose.yml": `services:
  app: {build: ., image: acme/express, env_file: .env, ports: ["3000:3000", "9229:9229"], depends_on: [db]}
  db: {image: "redis:7", ports: ["6379:6379"]}`,
      });
    },
  },
  {
    name: "flask",
    source: "app.py",
    ports: [5000, 6380],
    create(project, privateRedis) {
      project.write({
        ".env": "GREETING=bonjour\n",
        Dockerfile:
          'FROM python:3-slim\nWORKDIR /app\nCOPY app.py ./\nCMD ["python", "-m", "flask", "run", "--host=0.0.0.0"]',
        "app.py": `import os, flask, redis
app = flask.Flask(__name__)
@app.get("/")
def home(): return "Hello"
@app.get("/about")
def about(): return {"version": "v1", "greeting": os.environ.get("GREETING"), "visits": redis.Redis("cache").incr("visits")}
`,
        "compose.yaml": `services:
  web: {build: ., env_file: [.env], ports: ["5000:5000"], stop_signal: SIGINT}
  cache: {image: "${privateRedis}", ports: ["6380:6379"]}`,
      });
    },
  },
];

/** Stand-ins for the images that the projects would pull. */
export async function developmentImages(): Promise<Buffer[]> {
  const packages = installed(FLASK, (folder) =>
    python("-m", "pip", "install", "--quiet", "--target", folder, FLASK, REDIS),
  );
  const flask = buildImage({
    tag: "python:3-slim",
    files: distinct([...busyboxFiles(), ...pythonFiles(), ...filesIn(packages, "packages", /^bin\//)]),
    env: ["PATH=/usr/bin:/bin", "PYTHONPATH=/packages"],
  });
  return [...(await djangoImages()), await nodeImage(BOARD), await flask];
}
