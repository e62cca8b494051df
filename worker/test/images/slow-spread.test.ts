import assert from "node:assert/strict";
import { CreelError, createLogger, seededRandom, sleep } from "@creel/shared";
import type { ReadContentRequest } from "@creel/shared/gen/cluster/v1/images.ts";
import { PeerDownloads } from "../../src/images/peer-downloads.ts";
import type { ImagePeer } from "../../src/images/peers.ts";
import { TransferTracker } from "../../src/images/transfer-tracker.ts";
import { steppedClock } from "../stepped-clock.ts";

const DIGEST = `sha256:${"1".repeat(64)}`;
const CHUNK = new Uint8Array(1 << 20);
const CHUNKS = 4;
const SIZE = CHUNKS * CHUNK.length;
/** How many times the engine requests a blob. */
const ATTEMPTS = 5;
const logger = createLogger("fatal");
const { signal } = new AbortController();

/** How long things take on a node, in milliseconds. */
interface Pace {
  transfer: number;
  store(node: number): number;
  /** `chance` is from 0 to 1. A response after the caller's timeout is lost. */
  answer(node: number, chance: number): number;
}
const FAST: Pace = { transfer: 400, store: () => 0, answer: () => 0 };

/** The first node has a blob that all others pull. Resolves with the copies that each has sent, and how many have it in the end. */
async function spread(
  count: number,
  pace: Pace,
  seed: number,
): Promise<{ copies: number[]; holders: number }> {
  const { clock, pass } = steppedClock();
  const random = seededRandom(seed);
  const holders = new Set([0]);
  const nodes = Array.from({ length: count }, (_, n) => ({
    n,
    copies: 0,
    transfers: new TransferTracker(clock),
  }));

  const peers = nodes.map((node): ImagePeer => {
    const calls = {
      async stat(_request: unknown, { timeoutMs }: { timeoutMs: number }) {
        const stat = node.transfers.stat(DIGEST, holders.has(node.n) ? SIZE : -1);
        const ms = pace.answer(node.n, random.next());
        if (ms > 0) await sleep(clock, Math.min(ms, timeoutMs));
        if (ms > timeoutMs) throw new CreelError("timeout", { what: "a node", ms: timeoutMs });
        return { blobs: [stat] };
      },
      async *read({ offset, sent }: ReadContentRequest) {
        const transfer = node.transfers.startSending(DIGEST, SIZE, offset, sent);
        if (!transfer) throw new CreelError("content_busy");
        node.copies++;
        for (let i = 0; i < CHUNKS; i++) {
          await sleep(clock, pace.transfer / CHUNKS);
          transfer.add(CHUNK.length);
          yield { data: CHUNK };
        }
        transfer.end();
      },
    } as unknown as ImagePeer["calls"];
    const state = {
      likely: true,
      hasImage: node.n === 0 || undefined,
      isAvailable: () => true,
      markFailed() {},
    };
    return { id: `id${node.n}`, hostname: `node${node.n}`, calls, ...state };
  });

  async function pull({ n, transfers }: (typeof nodes)[number]): Promise<void> {
    const others = { list: async () => peers.toSpliced(n, 1) };
    const downloads = new PeerDownloads({ image: "app:1", nodes: others, transfers, clock, random, logger });
    for (let attempt = 0; attempt < ATTEMPTS && !holders.has(n); attempt++) {
      const download = await downloads.blob(DIGEST, 0, signal);
      if (download === "absent") break;
      if (download === "busy") continue;
      const chunks = await Array.fromAsync(download.bytes).catch(() => []);
      if (chunks.length < CHUNKS) continue;
      await sleep(clock, pace.store(n));
      holders.add(n);
    }
    downloads.close();
  }

  let pulling = count - 1;
  for (const node of nodes.slice(1)) void pull(node).finally(() => pulling--);
  while (pulling > 0 && clock.now() < 600_000) await pass(1_000);
  return { copies: nodes.map(({ copies }) => copies), holders: holders.size };
}

describe("a blob that one node has", () => {
  const paces: Record<string, Partial<Pace>> = {
    "transfers are slow": { transfer: 20_000, store: () => 1_000 },
    "disks are slow": { store: () => 8_000 },
    "answers come late": { store: () => 3_000, answer: (_, chance) => (chance < 0.2 ? 4_000 : 0) },
    "answers are lost": { store: () => 20_000, answer: (n, chance) => (n > 0 && chance < 0.2 ? 9_000 : 0) },
  };
  for (const [when, pace] of Object.entries(paces))
    it(`reaches five others, and that node sends at most two copies, also if ${when}`, async () => {
      for (let seed = 1; seed <= 10; seed++) {
        const { copies, holders } = await spread(6, { ...FAST, ...pace }, seed);
        assert.ok(
          holders === 6 && (copies[0] ?? 0) <= 2,
          `seed ${seed}: ${holders} have it; sent: ${copies}`,
        );
      }
    });

  it("reaches the others although those that got it first never store it", async () => {
    let stores = 0;
    const store = () => (++stores <= 2 ? Number.POSITIVE_INFINITY : 0);
    assert.equal((await spread(6, { ...FAST, store }, 1)).holders, 4);
  });

  it("is polled half as often if the nodes respond slowly", async () => {
    const queries = async (ms: number) => {
      let count = 0;
      const answer = () => {
        count++;
        return ms;
      };
      assert.equal((await spread(6, { ...FAST, transfer: 40_000, answer }, 1)).holders, 6);
      return count;
    };
    const [quick, slow] = [await queries(0), await queries(400)];
    assert.ok(slow < quick / 2, `${slow} queries, and ${quick} with quick answers`);
  });

  it("reaches 49 others although each transfer takes 15 s", async () => {
    const { copies, holders } = await spread(50, { ...FAST, transfer: 15_000 }, 1);
    assert.equal(holders, 50, `sent: ${copies}`);
  });
});
