import { createHash } from "node:crypto";
import { createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CreelError, type PromiseClient } from "@creel/shared";
import type {
  BuildReply,
  BuildsServer,
  FileSource,
  ReceiveFilesRequest,
  RunStepRequest,
  StepRecord,
  StepResult,
  WriteFilesRequest,
} from "@creel/shared/gen/engine/v1/build.ts";
import { Image, type ImagesServer, type PullRequest } from "@creel/shared/gen/engine/v1/engine.ts";

type Files = Record<string, string>;
type Calls = PromiseClient<BuildsServer>;

/** What a command of `RUN` does. */
export interface Command {
  text: string;
  request: RunStepRequest;
  /** Aborts when the caller ends the step. */
  signal: AbortSignal;
  write(text: string): void;
}

const hash = (...parts: unknown[]) =>
  `sha256:${createHash("sha256").update(JSON.stringify(parts)).digest("hex")}`;

/**
 * An engine in memory, for tests of what the builder asks for. Its files have content but neither modes nor owners, and a
 * command only does what `run` says.
 */
export class MemoryEngine {
  /** Directories of the client. */
  readonly directories: Record<string, Files> = {};
  /** Images of the node and of a registry, by name. */
  readonly local = new Map<string, Image>();
  readonly remote = new Map<string, Image>();
  /** What was executed, in order: the steps' descriptions. */
  readonly executed: string[] = [];
  readonly received: ReceiveFilesRequest[] = [];
  readonly commands: RunStepRequest[] = [];
  readonly written: WriteFilesRequest[] = [];
  readonly created: { layers: string; config: Record<string, unknown>; names: string[] }[] = [];
  /** Returns the exit status. */
  run: (command: Command) => Promise<number> = async () => 0;
  readonly #cache = new Map<string, StepResult>();
  readonly #files = new Map<string, Files>();
  readonly #diffIds = new Map<string, string[]>([["", []]]);
  readonly #servers: Server[] = [];
  #count = 0;

  /** Adds an image with one layer. */
  addImage(to: Map<string, Image>, name: string, config: Record<string, unknown> = {}): Image {
    const diffIds = [hash("layer", name)];
    const history = [{ created: "2020-01-01T00:00:00Z", created_by: "base" }];
    const platform = { os: "linux", architecture: process.arch === "x64" ? "amd64" : process.arch };
    const document = { ...platform, config, history, rootfs: { type: "layers", diff_ids: diffIds } };
    const configJson = Buffer.from(JSON.stringify(document));
    const image = Image.fromPartial({
      id: hash(document),
      diffIds,
      configJson,
      repoDigests: [`${name}@${hash(name)}`],
    });
    this.#diffIds.set(image.id, diffIds);
    to.set(name, image);
    return image;
  }

  readonly images = {
    inspect: async ({ ref }: { ref: string }) => {
      const found = this.local.get(ref) ?? [...this.local.values()].find(({ id }) => id === ref);
      if (!found) throw new CreelError("no_such_image", { ref });
      return found;
    },
    pull: async function* (this: MemoryEngine, { ref, cacheKey }: PullRequest) {
      const found = this.remote.get(ref);
      this.executed.push(`pull ${ref}`);
      if (!found) throw new CreelError("registry_not_found", { message: `manifest for ${ref} not found` });
      const { id: image, diffIds, configJson: config } = found;
      this.#cache.set(cacheKey, { image, diffIds, config, size: 1, createdNanos: "0" });
      yield { kind: { $case: "done" as const, value: { ids: [], refs: found.repoDigests } } };
    }.bind(this),
  } as unknown as PromiseClient<ImagesServer>;

  readonly builds = {
    begin: async function* (_request, { signal } = {}) {
      yield { id: "build" };
      await new Promise<void>((resolve) => signal?.addEventListener("abort", () => resolve()));
    },
    receiveFiles: async function* (this: MemoryEngine, request: ReceiveFilesRequest) {
      this.received.push(request);
      yield this.#received(this.directories[request.name] ?? {});
    }.bind(this),
    receiveArchive: async function* (this: MemoryEngine) {
      const path = join(tmpdir(), `creel-archive-${process.pid}-${this.#count++}.sock`);
      let text = "";
      const server = createServer((socket) => socket.on("data", (data) => (text += data)));
      this.#servers.push(server);
      await new Promise<void>((resolve) => server.listen(path, resolve));
      const ended = new Promise<void>((resolve) =>
        server.on("connection", (socket) => socket.on("end", resolve)),
      );
      yield { kind: { $case: "socket", value: path } };
      await ended;
      yield this.#received(JSON.parse(text) as Files);
    }.bind(this),
    readFile: async ({ source, path }) => {
      const content = this.#filesOf(source)[path.slice(1)];
      return { exists: content !== undefined, data: Buffer.from(content ?? "") };
    },
    checksum: async ({ selection }) => {
      const files = Object.entries(this.#filesOf(selection?.source));
      const found = selection!.paths.map((path) => {
        const inside = files.filter(
          ([name]) => `/${name}` === path || `/${name}/`.startsWith(path.replace(/\/*$/, "/")),
        );
        if (inside.length === 0 && path !== "/")
          throw new CreelError("dockerfile_invalid", { message: `"${path}": not found` });
        return inside;
      });
      return { digest: hash(found), files: found.length };
    },
    findStep: async ({ key }) =>
      this.#cache.get(key) ?? { image: "", diffIds: [], size: 0, createdNanos: "0", config: Buffer.alloc(0) },
    run: async function* (this: MemoryEngine, request: RunStepRequest, { signal }: { signal: AbortSignal }) {
      this.commands.push(request);
      this.executed.push(request.record!.description);
      const replies: BuildReply[] = [];
      const write = (text: string) =>
        void replies.push({ kind: { $case: "output", value: { stream: 1, data: Buffer.from(text) } } });
      const status = await this.run({ text: request.spec!.cmd.at(-1)!, request, signal, write });
      yield* replies;
      if (signal.aborted) return;
      yield status === 0
        ? this.#result(request.image, request.record!)
        : { kind: { $case: "exitCode" as const, value: status } };
    }.bind(this),
    writeFiles: async function* (this: MemoryEngine, request: WriteFilesRequest) {
      this.written.push(request);
      this.executed.push(request.record!.description);
      yield this.#result(request.image, request.record!);
    }.bind(this),
    rebase: async ({ image, layer, record }) => {
      this.executed.push(`rebase ${record!.description}`);
      const reply = this.#result(image, record!, this.#diffIds.get(layer)!.at(-1));
      return reply.kind!.value as StepResult;
    },
    createImage: async ({ layers, config, names }) => {
      this.created.push({ layers, config: JSON.parse(config.toString()), names });
      return { ref: `sha256:${createHash("sha256").update(config).digest("hex")}` };
    },
  } as Partial<Calls> as Calls;

  close(): void {
    for (const server of this.#servers) server.close();
  }

  #received(files: Files): BuildReply {
    const id = `files-${this.#count++}`;
    this.#files.set(id, files);
    return { kind: { $case: "files", value: { id, size: 0, digest: "" } } };
  }

  #filesOf(source: FileSource | undefined): Files {
    const { $case, value = "" } = source?.kind ?? {};
    return $case === "files" ? this.#files.get(value)! : { [value]: "" };
  }

  /** A new layer, another one at each call, as times make it in the real engine. */
  #result(below: string, { key }: StepRecord, diffId = hash("layer", this.#count++)): BuildReply {
    const diffIds = [...this.#diffIds.get(below)!, diffId];
    const value = {
      image: hash("image", diffIds),
      diffIds,
      size: 1,
      config: Buffer.alloc(0),
      createdNanos: `${1_600_000_000 + this.#count}000000000`,
    };
    this.#diffIds.set(value.image, diffIds);
    if (key !== "") this.#cache.set(key, value);
    return { kind: { $case: "result", value } };
  }
}
