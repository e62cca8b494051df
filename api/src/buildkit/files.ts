import { posix } from "node:path";
import { CreelError, type PromiseClient } from "@creel/shared";
import type {
  BuildReply,
  BuildsServer,
  FileSource,
  FilesRef,
  ListFilesReply,
} from "@creel/shared/gen/engine/v1/build.ts";
import type { RegistryOptions } from "@creel/shared/gen/engine/v1/engine.ts";
import type { DefinitionTarget } from "./definition.ts";

/** The largest file that a client can read. */
const MAX_FILE = 16 << 20;

type Remote = DefinitionTarget & { kind: "http" | "git" };
type OnTransfer = (current: number, total: number) => void;

/** Files that a client reads itself: of a result, or from a URL (`docker build -f https://…`, `buildx bake https://…`). */
export class ClientFiles {
  readonly #builds: PromiseClient<BuildsServer>;
  readonly #signal: AbortSignal;
  readonly #registry: () => RegistryOptions;
  #id: Promise<string> | undefined;

  /** Files are kept until `signal` aborts. */
  constructor(builds: PromiseClient<BuildsServer>, registry: () => RegistryOptions, signal: AbortSignal) {
    this.#builds = builds;
    this.#registry = registry;
    this.#signal = signal;
  }

  async fetch(remote: Remote, session: string, onTransfer: OnTransfer): Promise<FileSource> {
    const build = await this.#begin();
    const registry = this.#registry();
    const options = { signal: this.#signal };
    const { url, checksum } = remote;
    const replies =
      remote.kind === "http"
        ? this.#builds.fetchUrl(
            { build, url, checksum, fileName: remote.fileName, unpack: remote.unpack, registry },
            options,
          )
        : this.#builds.fetchGit(
            {
              build,
              url,
              checksum,
              ref: remote.ref,
              subdirectory: remote.subdirectory,
              keepGitDir: remote.keepGitDir,
              submodules: remote.submodules,
              session,
              registry,
            },
            options,
          );
    const { id } = await lastFiles(replies, onTransfer);
    return { kind: { $case: "files", value: id } };
  }

  /** Undefined if there is no such file. */
  async read(source: FileSource, path: string): Promise<Buffer | undefined> {
    const build = await this.#begin();
    const request = { build, source, path: posix.join("/", path), maxSize: MAX_FILE };
    const { exists, data } = await this.#builds.readFile(request, { signal: this.#signal });
    return exists ? data : undefined;
  }

  /** A file's properties, and the content of a directory. */
  async list(source: FileSource, path: string): Promise<ListFilesReply> {
    const request = { build: await this.#begin(), source, path: posix.join("/", path) };
    return this.#builds.listFiles(request, { signal: this.#signal });
  }

  /** The engine retains fetched files for as long as this call lasts. */
  #begin(): Promise<string> {
    this.#id ??= (async () => {
      const replies = this.#builds.begin({}, { signal: this.#signal })[Symbol.asyncIterator]();
      const { value } = await replies.next();
      if (value === undefined) throw new CreelError("stopped", { what: "the build" });
      // only waits for the call's end: the first reply had the id
      replies.next().catch(() => {});
      return value.id;
    })();
    return this.#id;
  }
}

async function lastFiles(replies: AsyncIterable<BuildReply>, onTransfer: OnTransfer): Promise<FilesRef> {
  let files: FilesRef | undefined;
  for await (const { kind } of replies) {
    if (kind?.$case === "transfer") onTransfer(kind.value.current, kind.value.total);
    else if (kind?.$case === "files") files = kind.value;
  }
  if (files === undefined) throw new CreelError("stopped", { what: "the transfer" });
  return files;
}
