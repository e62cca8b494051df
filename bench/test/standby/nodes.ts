// Two nodes with their own disks, and the leader's part of a refresh. Only the engine is simulated.
// It is among the benchmarks because it needs both the worker and the lab's disks.
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { createLogger, systemClock, systemRandom } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { StandbyStep, StepResult } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { ClusterServer, LiveIdentity } from "@creel/shared/tls";
import { type FileSystem, NodeDisk } from "../../../tools/src/lab/node-disk.ts";
import type { StepContext } from "../../../worker/src/volumes/environment.ts";
import { MirrorKeeper } from "../../../worker/src/volumes/mirror-keeper.ts";
import { VolumeOffers } from "../../../worker/src/volumes/offers.ts";
import { doStandbyStep } from "../../../worker/src/volumes/standby/steps.ts";

const NODES = ["source", "standby"] as const;
type NodeName = (typeof NODES)[number];

export function contextOf(root: string, nodeId: NodeName): StepContext {
  const read = (name: string) => fs.readFileSync(join(root, name), "utf8");
  return {
    identity: new LiveIdentity({
      ...{ nodeId, clusterId: "cluster", role: NodeRole.NODE_ROLE_WORKER },
      ...{ certificate: read(`${nodeId}.crt`), key: read(`${nodeId}.key`) },
      root: NODES.map((node) => read(`${node}.crt`)).join(""),
    }),
    ...{ dir: join(root, nodeId), runDir: root, tempDir: root, signal: new AbortController().signal },
    ...{ clock: systemClock, random: systemRandom, logger: createLogger("silent"), progress() {} },
    engineBinary: fileURLToPath(new URL("../../../build/native/creel-engine", import.meta.url)),
    places: { require: async () => {}, wasStartedEmpty: () => false },
  } as unknown as StepContext;
}

/** The content and attributes of a folder or file, and of all that is in it. */
export function describeTree(path: string): string[] {
  const script = `find "$1" -printf '%P %M %U %T@ %l\\n' -type f -exec cksum {} +`;
  return String(execFileSync("sh", ["-c", script, "sh", path]))
    .replaceAll(path, "")
    .split("\n")
    .sort();
}

export class Nodes {
  readonly root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "creel-standby-")));
  readonly source = new NodeDisk(join(this.root, "source"));
  readonly standby = new NodeDisk(join(this.root, "standby"));
  readonly data = join(this.source.mountPoint, "data");
  readonly writer = { id: "db", name: "db", state: { status: "running" }, mounts: [{ source: this.data }] };
  copy = StandbyCopy.fromPartial({
    id: "copy",
    sourceNodeId: "source",
    nodeId: "standby",
    sources: [{ name: this.data }],
  });
  pauses = 0;
  /** How far the nodes' clocks are ahead of the times of files, in ms. */
  clockAhead = 0;
  beforePause = () => {};
  afterPause = () => {};
  #generations = 0;
  readonly #offers: VolumeOffers;
  readonly #keeper: MirrorKeeper;
  readonly #server: ClusterServer;
  readonly #port: Promise<number>;

  constructor(kind: FileSystem, megabytes = 400) {
    for (const node of NODES) {
      this[node].format(megabytes, kind).mount();
      const request = `req -x509 -newkey ed25519 -nodes -keyout ${node}.key -out ${node}.crt -subj /O=cluster/OU=creel-worker/CN=${node}`;
      execFileSync("openssl", request.split(" "), { cwd: this.root, stdio: "ignore" });
    }
    const context = contextOf(this.root, "source");
    this.#offers = new VolumeOffers(context);
    this.#keeper = new MirrorKeeper(context);
    this.#server = new ClusterServer(context);
    this.#server.onTransfer((socket, nodeId) => this.#offers.serve(socket, nodeId, () => false));
    this.#port = this.#server.listen("127.0.0.1:0");
  }

  /** The data of the recorded generation. */
  get stored(): string {
    return join(this.standby.mountPoint, "standby/copy", this.copy.generation, "0/_data");
  }

  async ask(node: NodeName, step: Partial<StandbyStep>): Promise<StepResult> {
    const containers = {
      list: async () => ({ containers: [this.writer] }),
      inspect: async () => this.writer,
      pauseFor: async () => {
        this.beforePause();
        this.pauses++;
        this.writer.state.status = "paused";
      },
      unpause: async () => {
        this.writer.state.status = "running";
        this.afterPause();
      },
    };
    const tempDir = fs.mkdtempSync(join(step.last ? this.root : this[node].mountPoint, "temp-"));
    const context = {
      ...contextOf(this.root, node),
      tempDir,
      clock: { ...systemClock, now: () => systemClock.now() + this.clockAhead },
      engine: { containers },
    } as unknown as StepContext;
    try {
      const whole = StandbyStep.fromPartial({ copy: this.copy, ...step });
      return StepResult.fromPartial((await doStandbyStep(context, this.#keeper, this.#offers, whole)) ?? {});
    } finally {
      fs.rmSync(tempDir, { recursive: true });
    }
  }

  /** Returns the step with which the standby receives the capture. */
  async capture(last = false): Promise<StandbyStep> {
    const { numbers } = await this.ask("standby", { action: "prune" });
    const { captured } = await this.ask("source", { action: "capture", capacity: numbers.capacity, last });
    const [generation, fromAddr] = [`g${++this.#generations}`, `127.0.0.1:${await this.#port}`];
    return StandbyStep.fromPartial({
      action: "receive",
      copy: this.copy,
      generation,
      next: { ...this.copy, generation },
      fromAddr,
      offers: captured!.offers,
    });
  }

  record({ generation, offers }: StandbyStep): void {
    this.copy = { ...this.copy, generation, offeredAt: offers[0]!.at };
  }

  async refresh(captured?: StandbyStep): Promise<void> {
    const step = captured ?? (await this.capture());
    const { shrink } = await this.ask("standby", step);
    this.copy.keptGeneration = shrink && this.copy.generation;
    this.record(step);
    await this.ask("standby", { action: "prune" });
  }

  async remove(): Promise<void> {
    this.#keeper.stop();
    this.#offers.close();
    await this.#server.stop();
    for (const node of NODES) await this[node].unmount();
    fs.rmSync(this.root, { recursive: true });
  }
}
