import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import * as fs from "node:fs";
import { type AddressInfo, connect, createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { TLSSocket } from "node:tls";
import { fileURLToPath } from "node:url";
import { systemClock, systemRandom } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Copy, Offer, type Offered } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { ClusterServer, LiveIdentity } from "@creel/shared/tls";
import { copy } from "../src/volumes/copy.ts";
import type { StepContext } from "../src/volumes/environment.ts";
import { VolumeOffers } from "../src/volumes/offers.ts";
import { FILE_TIME_LAG_MS, splitAtNul } from "../src/volumes/programs.ts";

const ENGINE = fileURLToPath(new URL("../../build/native/creel-engine", import.meta.url));
const NODES = ["source", "target", "other"] as const;
const WORDS = "what nobody on the network may read\n";
const CONTENT = Buffer.concat([Buffer.from(WORDS.repeat(1_000)), randomBytes(3 << 20)]);

/** All descendants of this process, with their arguments and environments. */
function descendants(parent = process.pid): { pid: number; command: string; environment: string }[] {
  const read = (pid: number, file: string) => {
    try {
      return fs.readFileSync(`/proc/${pid}/${file}`, "latin1").replaceAll("\0", " ");
    } catch {
      // the process has exited
      return "";
    }
  };
  const children = read(parent, `task/${parent}/children`).match(/\d+/g)?.map(Number) ?? [];
  return children.flatMap((pid) => [
    { pid, command: read(pid, "cmdline"), environment: read(pid, "environ") },
    ...descendants(pid),
  ]);
}

/** Kills the processes of a pass that have these words in their arguments. */
function kill(words: string): void {
  for (const { pid, command } of descendants()) if (command.includes(words)) process.kill(pid, "SIGKILL");
}

describe("a volume transfer between two nodes", () => {
  let dir: string;
  let server: ClusterServer;
  let offers: VolumeOffers;
  /** The network between the nodes: it records what the source sends, and lets `disturb` change it. */
  let network: Server;
  let sent: Buffer[];
  let disturb: (chunk: Buffer, cut: () => void) => void;
  let accepted: TLSSocket;
  let offered: Offered;
  /** Gets the secret of the source's relay, just before that starts; may replace it. */
  let onSecret: (secret: Buffer<ArrayBuffer>) => Buffer<ArrayBuffer>;
  const fileOf = (node: string) => join(dir, node, "data/file");
  const sentBytes = () => sent.reduce((sum, { length }) => sum + length, 0);

  /** A node whose only volume is a folder. */
  function contextOf(nodeId: (typeof NODES)[number]): StepContext {
    const read = (name: string) => fs.readFileSync(join(dir, name), "utf8");
    const identity = new LiveIdentity({
      ...{ nodeId, clusterId: "cluster", role: NodeRole.NODE_ROLE_WORKER },
      ...{ certificate: read(`${nodeId}.crt`), key: read(`${nodeId}.key`) },
      root: NODES.map((node) => read(`${node}.crt`)).join(""),
    });
    const volume = Volume.fromPartial({ driver: "local", mountpoint: join(dir, nodeId, "data") });
    return {
      ...{ dir, runDir: dir, tempDir: dir, identity, clock: systemClock, random: systemRandom },
      ...{ engineBinary: ENGINE, operationId: "1", signal: new AbortController().signal, progress() {} },
      engine: { volumes: { inspect: async () => volume } },
      places: { require: async () => {} },
    } as unknown as StepContext;
  }

  async function pass(
    node: "target" | "other",
    change: Partial<Offered> = {},
    last = true,
    changedSince = 0,
  ): Promise<void> {
    offered = await offers.add(contextOf("source"), Offer.fromPartial({ toNodeId: "target", changedSince }));
    const fromAddr = `127.0.0.1:${(network.address() as AddressInfo).port}`;
    const request = { fromAddr, fromNodeId: "source", last, offered: { ...offered, ...change } };
    await copy(contextOf(node), Copy.fromPartial(request));
  }

  beforeEach(async () => {
    // in memory, since each pass writes the whole file system to its disk
    dir = fs.mkdtempSync(join(fs.existsSync("/dev/shm") ? "/dev/shm" : tmpdir(), "creel-link-"));
    for (const node of NODES) {
      fs.mkdirSync(join(dir, node, "data"), { recursive: true });
      const request = `req -x509 -newkey ed25519 -nodes -keyout ${node}.key -out ${node}.crt`;
      const subject = `/O=cluster/OU=creel-worker/CN=${node}`;
      execFileSync("openssl", [...request.split(" "), "-subj", subject], { cwd: dir, stdio: "ignore" });
    }
    fs.writeFileSync(fileOf("source"), CONTENT);
    const source = contextOf("source");
    offers = new VolumeOffers(source);
    server = new ClusterServer(source);
    server.onTransfer((socket, nodeId) => {
      accepted = socket;
      const exported = socket.exportKeyingMaterial.bind(socket);
      socket.exportKeyingMaterial = (...args) => onSecret(exported(...args));
      offers.serve(socket, nodeId, () => false);
    });
    const port = await server.listen("127.0.0.1:0");
    [sent, disturb, onSecret] = [[], () => {}, (secret) => secret];
    network = createServer((near) => {
      const far = connect(port, "127.0.0.1");
      const cut = () => [near, far].map((socket) => socket.destroy());
      far.on("data", (chunk: Buffer) => {
        sent.push(chunk);
        disturb(chunk, cut);
      });
      far.on("close", () => near.end().resume());
      near.on("error", cut).pipe(far.on("error", cut)).pipe(near);
    });
    await once(network.listen(0, "127.0.0.1"), "listening");
  });
  afterEach(async () => {
    offers.close();
    await server.stop();
    // only ends when no process has its connection any more
    await once(network.close(), "close");
    while (descendants().some(({ command }) => command.includes(dir))) await delay(20);
    fs.rmSync(dir, { recursive: true });
  });

  it("is encrypted, and bypasses creeld", async () => {
    await pass("target");
    assert.ok(fs.readFileSync(fileOf("target")).equals(CONTENT));
    assert.ok(sentBytes() > CONTENT.length && !Buffer.concat(sent).includes(WORDS));
    assert.ok(accepted.bytesWritten < 100);
  });

  for (const restarts of [false, true])
    it(`follows folders that change places between two passes${restarts ? ", also after a restart of creeld" : ""}, and sends no other file again`, async () => {
      const at = (node: string, name: string) => join(dir, node, "data", name);
      for (const name of ["cur", "next"]) {
        fs.mkdirSync(at("source", `${name}/deep`), { recursive: true });
        fs.writeFileSync(at("source", `${name}/deep/version`), name.padEnd(4));
        fs.utimesSync(at("source", `${name}/deep/version`), 1, 1);
      }
      await delay(FILE_TIME_LAG_MS + 100);
      await pass("target", {}, false);
      if (restarts) fs.rmSync(join(dir, "folders"), { recursive: true });
      execFileSync("sh", ["-ec", "mv cur old; mv next cur"], { cwd: at("source", "") });
      await pass("target", {}, true, offered.at);
      assert.equal(fs.readFileSync(at("target", "cur/deep/version"), "utf8"), "next");
      assert.deepEqual(fs.readdirSync(at("target", "")).sort(), ["cur", "file", "old"]);
      assert.deepEqual(splitAtNul(offered.changed).sort(), [
        "./cur/",
        "./cur/deep/",
        "./old/",
        "./old/deep/",
      ]);
      assert.equal(offered.allChanged, false);
    });

  it("requires the ticket, and the node to which it was issued", async () => {
    await assert.rejects(pass("other"), { code: "remote_unreachable" });
    await assert.rejects(pass("target", { relayTicket: "0".repeat(32) }), { code: "remote_unreachable" });
    assert.deepEqual([fileOf("other"), fileOf("target")].filter(fs.existsSync), []);
  });

  it("rejects a relay with the wrong secret", async () => {
    onSecret = () => randomBytes(32);
    await assert.rejects(pass("target"), { code: "remote_unreachable", message: /creel-relay/ });
    assert.ok(!fs.existsSync(fileOf("target")));
  });

  it("shows neither tickets nor the secret in arguments and environments", async () => {
    let [secret, seen]: [Buffer, string] = [Buffer.alloc(0), ""];
    onSecret = (given) => (secret = given);
    disturb = () => {
      if (sentBytes() > WORDS.length * 1_000) seen ||= descendants().flatMap(Object.values).join("\n");
    };
    await pass("target");
    for (const program of ["relay client", "relay server", "--daemon"])
      assert.ok(seen.includes(program), program);
    const forms = (["latin1", "hex", "base64"] as const).map((form) => secret.toString(form));
    for (const key of [offered.relayTicket ?? "", ...forms]) assert.ok(!seen.includes(key));
  });

  for (const [lack, option] of Object.entries({ blocks: "size=1m", inodes: "nr_inodes=2" }))
    it(`fails if the disk has too few ${lack}, also while the tasks run`, async () => {
      execFileSync("mount", ["-t", "tmpfs", "-o", option, "tmpfs", join(dir, "target")]);
      try {
        fs.mkdirSync(join(dir, "target/data"));
        for (const last of [true, false])
          await assert.rejects(pass("target", {}, last), {
            code: "operation_failed",
            message: /not enough disk space/,
          });
      } finally {
        execFileSync("umount", ["--lazy", join(dir, "target")]);
      }
    });

  const faults: Record<string, typeof disturb> = {
    "a cut": (_, cut) => cut(),
    "changed bytes": (chunk) => chunk.fill(0, chunk.length >> 1),
    "the source's stop": () => offers.close(),
    "a kill of the source's rsync": () => kill("--daemon"),
    "a kill of the source's relay": () => kill(`${ENGINE} relay client`),
    "a kill of the target's relay": () => kill(`${ENGINE} relay server`),
  };
  for (const [name, fault] of Object.entries(faults))
    it(`fails at ${name} halfway, and the next pass completes the copy`, async () => {
      const content = Buffer.concat(Array(4).fill(CONTENT));
      fs.writeFileSync(fileOf("source"), content);
      disturb = (chunk, cut) => {
        if (sentBytes() < CONTENT.length) return;
        disturb = () => {};
        fault(chunk, cut);
      };
      await assert.rejects(pass("target"), { code: "remote_unreachable" });
      await pass("target");
      assert.ok(fs.readFileSync(fileOf("target")).equals(content));
    });
});
