import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Build, BuildEvent, Builder, BuildRequest, BuildResult } from "@creel/builder";
import type { CheckPolicyRequest, OpenSessionRequest } from "@creel/shared/gen/engine/v1/build.ts";
import { PolicyDecision, PolicySource } from "@creel/shared/gen/moby/buildkit/v1/policy.ts";
import type { EngineBackend } from "../../src/mod.ts";

const TIME = 1_700_000_000_000;

/** A builder in memory: each build has one step, and results count up. */
export class FakeBuilder implements Builder {
  readonly requests: BuildRequest[] = [];
  readonly exported: { result: BuildResult; names: string[] }[] = [];
  readonly files: unknown[] = [];
  /** Runs within each build, after its step began. */
  work: (signal: AbortSignal) => Promise<void> = async () => {};
  ended = 0;

  async begin(listener: (event: BuildEvent) => void, signal: AbortSignal): Promise<Build> {
    const step = { digest: "sha256:1", name: "[1/1] RUN make", inputs: [], started: TIME };
    signal.addEventListener("abort", () => this.ended++);
    return {
      solve: async (request) => {
        this.requests.push(request);
        listener({ type: "step", step });
        listener({ type: "output", step: step.digest, stream: 1, data: Buffer.from("made\n"), time: TIME });
        await this.work(signal);
        listener({ type: "step", step: { ...step, completed: TIME + 5 } });
        return { layers: `sha256:layers${this.requests.length}`, config: { os: "linux" } };
      },
      inspect: () => Promise.reject(new Error("not used")),
      exportImage: async (result, names) => {
        this.exported.push({ result, names });
        return `sha256:image${this.exported.length}`;
      },
      exportFiles: async (result, to) => {
        this.files.push({ result, ...to });
      },
      end: () => {},
      waitUntilDeleted: async () => {},
    };
  }
}

/** An engine that knows sessions, and sends back what it receives on them. */
export class FakeEngine {
  readonly sessions: OpenSessionRequest[] = [];
  readonly #dir = mkdtempSync(join(tmpdir(), "creel-sessions-"));
  readonly #socket = join(this.#dir, "session.sock");
  readonly #server: Server = createServer({ allowHalfOpen: true }, (socket) => socket.pipe(socket));

  async listen(): Promise<EngineBackend> {
    await new Promise<void>((resolve) => this.#server.listen(this.#socket, resolve));
    const unused = () => Promise.reject(new Error("not used"));
    return {
      engine: { info: async () => ({ architecture: "aarch64" }) },
      networks: { inspect: async () => ({ gateway: "172.17.0.1" }) },
      builds: {
        openSession: async (request: OpenSessionRequest) => {
          this.sessions.push(request);
          return { socket: this.#socket };
        },
        begin: async function* () {
          yield { id: "files" };
        },
        fetchUrl: async function* () {
          yield { kind: { $case: "transfer", value: { current: 4, total: 4, files: 0 } } };
          yield { kind: { $case: "files", value: { id: "fetched", size: 4, digest: "" } } };
        },
        readFile: async ({ path }: { path: string }) => ({
          exists: path === "/bake.json",
          data: Buffer.from("text"),
        }),
        listFiles: async ({ path }: { path: string }) => {
          const file = { mode: 0o100644, uid: 0, gid: 0, size: 4, modifiedNanos: "5", link: "" };
          if (path === "/") {
            const entries = ["a.hcl", "bake.json"].map((name) => ({ ...file, name }));
            return { file: { ...file, name: "", mode: 0o40755 }, entries };
          }
          return { file: path === "/bake.json" ? { ...file, name: "bake.json" } : undefined, entries: [] };
        },
        credentials: async () => ({ username: "", password: "", identityToken: "", registryToken: "" }),
        // the source's name says what the policy answers
        checkPolicy: async ({ source }: CheckPolicyRequest) => {
          const name = PolicySource.decode(source).source?.identifier.replace("local://", "") ?? "";
          const action = ["allowed", "denied", "converted"].indexOf(name);
          const decision = PolicyDecision.encode({ action, denyMessages: [{ message: "because" }] }).finish();
          return action < 0 ? {} : { decision };
        },
        prune: unused,
        diskUsage: unused,
      },
    } as unknown as EngineBackend;
  }

  close(): void {
    this.#server.close();
    rmSync(this.#dir, { recursive: true, force: true });
  }
}
