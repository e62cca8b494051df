// Resolves a name every few milliseconds until its standard input ends. Prints the time whenever its addresses have changed and the
// new ones accept connections. It is a program of its own, so that it can run in a container's network namespace.
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { connect } from "node:net";
import { setTimeout as delay } from "node:timers/promises";

const PAUSE_MS = 2;
const [name = "", port] = process.argv.slice(2);
const resolver = new Resolver();
resolver.setServers(["127.0.0.11"]);
process.stdin.resume().on("end", () => process.exit(0));

let known: string[] = [];
for (;;) {
  const addresses = await resolver.resolve4(name);
  for (const address of addresses.filter((each) => !known.includes(each))) {
    const socket = connect(Number(port), address);
    await once(socket, "connect");
    socket.destroy();
  }
  if (addresses.length !== known.length) console.log(Date.now());
  known = addresses;
  await delay(PAUSE_MS);
}
