// The programs of the tests of connections. The first argument chooses one.
import { createSocket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import { connect, createServer } from "node:net";
import { hostname } from "node:os";
import { text } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";

const PORT = 8000;
const [program = "", argument = "", count = "1"] = process.argv.slice(2);

const PROGRAMS: Record<string, () => unknown> = {
  /** Reads a number to the end of the stream, and answers with its name after so many milliseconds. */
  server: () =>
    createServer({ allowHalfOpen: true }, (socket) => {
      let request = "";
      socket.on("data", (chunk) => (request += chunk)).on("error", () => {});
      socket.on("end", () => setTimeout(() => socket.end(hostname()), Number(request)));
    }).listen(PORT),

  /** Prints the server's answer, which comes after `count` milliseconds. */
  ask: async () => console.log(await text(connect(PORT, argument).end(count))),

  /** Keeps `count` connections open. */
  hold: () => Array.from({ length: Number(count) }, () => connect(PORT, argument)),

  /** A distant DNS server. It has an address for each name, but never answers for those with `dead`. */
  upstream() {
    const socket = createSocket({ type: "udp4", recvBufferSize: 4 << 20 });
    socket.on("message", (query, { address, port }) => {
      if (query.includes("dead")) return;
      const header = Buffer.from([0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0]);
      const question = query.subarray(12, query.indexOf(0, 12) + 5);
      const record = Buffer.from([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 203, 0, 113, 1]);
      const answer = Buffer.concat([query.subarray(0, 2), header, question, record]);
      setTimeout(() => socket.send(answer, port, address), 500);
    });
    socket.bind(53, argument, () => console.log("listening"));
  },

  /** Asks for a dead domain twenty times a second, then for `count` names at once. Prints the errors of those. */
  async lookups() {
    const lookUp = (name: string) => new Resolver({ timeout: 30_000, tries: 1 }).resolve4(name);
    for (let n = 0; n < 180; n++) {
      lookUp(`${n}.dead.example.org`).catch(() => "it is expected to fail");
      await delay(50);
    }
    const names = Array.from({ length: Number(count) }, (_, n) => `${n}.${argument}`);
    const results = await Promise.allSettled(names.map(lookUp));
    console.log(JSON.stringify(results.flatMap((each) => ("reason" in each ? each.reason.code : []))));
    process.exit(0);
  },
};

process.on("SIGTERM", () => process.exit(0));
await PROGRAMS[program]?.();
