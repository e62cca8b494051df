import assert from "node:assert/strict";
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { WebSocket } from "ws";
import { Project } from "../../src/clients/project.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { CHAT, nodeImage } from "../../src/sites/chat.ts";
import { ask, everywhere, siteAuthority } from "../../src/sites/sites.ts";
import { eventually, until } from "../../src/wait.ts";

const HOST = "chat.internal";

/** A client in the chat room. */
class Guest {
  readonly heard: string[] = [];
  closedWith: number | undefined;
  readonly socket: WebSocket;

  constructor(address: string, ca: string) {
    const options = { ca, headers: { host: HOST }, servername: HOST };
    this.socket = new WebSocket(`wss://${address}/socket`, options);
    this.socket.on("message", (text) => this.heard.push(String(text)));
    this.socket.on("error", (error) => this.heard.push(`error: ${error.message}`));
    this.socket.on("close", (code) => (this.closedWith = code));
  }

  async hears(text: string): Promise<void> {
    await eventually(`a guest hears "${text}"`, async () => {
      assert.equal(this.heard.at(-1), text);
    });
  }
}

describe("the example with WebSockets", function () {
  this.timeout(900_000);
  let image: Buffer;
  before(async () => (image = await nodeImage()));
  const fixture = useLab({ nodes: 1 });

  it("keeps its sockets through a bad release, and hands them on to a good one", async () => {
    const { lab } = fixture;
    const { address } = lab.node("node1");
    takeOffline(lab);
    await loadEverywhere(lab, [image]);
    const chat = new Project(lab, "chat");
    cpSync(CHAT, chat.dir, { recursive: true });
    const program = readFileSync(join(CHAT, "server.mjs"), "utf8");
    const up = ["up", "--probation", "2s"];

    await chat.ok(...up);
    const ca = await siteAuthority(lab);
    await everywhere(lab, `https://${HOST}/`, 200, { ca });
    assert.match((await ask(address, `https://${HOST}/`, { ca })).body, /<title>Chat/);
    const [first, second] = [new Guest(address, ca), new Guest(address, ca)];
    for (const guest of [first, second]) await guest.hears("Welcome to the chat.");
    first.socket.send("hello");
    await second.hears("hello");

    chat.write({ "server.mjs": `throw new Error("a bad release");\n${program}` });
    assert.match(await chat.fails(...up), /a bad release/);
    second.socket.send("still here");
    await first.hears("still here");

    chat.write({ "server.mjs": program.replace("Welcome to", "Welcome back to") });
    await chat.ok(...up);
    for (const guest of [first, second])
      assert.equal(await until("the old version ends a socket", async () => guest.closedWith), 1012);
    const again = new Guest(address, ca);
    await again.hears("Welcome back to the chat.");
    again.socket.terminate();
  });
});
