import assert from "node:assert/strict";
import { timeOf } from "../measure.ts";
import { ALL_CLIENTS, type Operation, query } from "./operation.ts";
import type { Client, Side } from "./side.ts";

const MANY = 100;
const LARGE_SECRET = 400_000;

/** A kind of object with the commands `create`, `ls` and `rm`. */
interface Kind {
  noun: "volume" | "network" | "secret" | "config";
  /** The arguments of `create` after the name. */
  args: string;
  /** The same as fields of the request. */
  body: object;
}

const VOLUME: Kind = { noun: "volume", args: "", body: {} };
const BRIDGE: Kind = { noun: "network", args: "", body: {} };
const OVERLAY: Kind = { noun: "network", args: "--driver overlay", body: { Driver: "overlay" } };

function withData(noun: "secret" | "config", length: number): Kind {
  const Data = Buffer.alloc(length, "x").toString("base64");
  return { noun, args: `$in/x${length}`, body: { Data } };
}

const create = (side: Side, { noun, body }: Kind, Name: string) =>
  side.rest.post(`/${noun}s/create`, { Name, ...body });

/** The time of both commands, without the check between them. */
function createAndRemove(part: string, name: string, kind: Kind, clients: Client[]): Operation {
  const { noun, args, body } = kind;
  return {
    part,
    name,
    work: "daemon",
    clients,
    async run(side, client) {
      const object = side.newName();
      const path = `/${noun}s/${object}`;
      const step = async (script: string, request: () => Promise<unknown>) =>
        client === "REST" ? await timeOf(request) : (await side.sh(script, client)).ms;
      if ("Data" in body) await side.once(args, () => writeData(side, args, String(body.Data)));
      const created = await step(`$cli ${noun} create ${object} ${args}`, () => create(side, kind, object));
      const { output } = await side.get(path);
      assert.match(output, new RegExp(`"Name":"${object}"`));
      const removed = await step(`$cli ${noun} rm ${object}`, () => side.rest.delete(path));
      await side.lacks(path);
      return created + removed;
    },
  };
}

const writeData = (side: Side, path: string, base64: string) =>
  side.sh(`head -c ${Buffer.byteLength(base64, "base64")} /dev/zero | tr '\\0' x > ${path}`);

function list(kind: Kind): Operation {
  const { noun } = kind;
  return query({
    part: `${noun}s.ls`,
    name: `${noun} ls of ${MANY}`,
    work: "daemon",
    clients: ["docker", "REST"],
    prepare: (side) =>
      side.once(`many ${noun}s`, async () => {
        for (let i = 0; i < MANY; i++) await create(side, kind, `listed${i}`);
      }),
    command: `${noun} ls`,
    path: `/${noun}s`,
    // a volume's name is also in its path
    expect: [/(?<!\/)listed\d+/g, MANY],
  });
}

/** Volumes, networks, secrets and configs. */
export const objects: Operation[] = [
  createAndRemove("volumes.create", "volume create and rm", VOLUME, ALL_CLIENTS),
  list(VOLUME),
  createAndRemove("networks.bridge", "network create and rm", BRIDGE, ["docker", "REST"]),
  createAndRemove("networks.overlay", "network create and rm, overlay", OVERLAY, ["docker", "REST"]),
  {
    part: "networks.connect",
    name: "network connect and disconnect",
    work: "daemon",
    clients: ["docker"],
    async run(side) {
      await side.container("connected");
      await side.once("network", () => create(side, BRIDGE, "second"));
      const addresses = "docker exec connected ip -o -4 address | grep -c eth";
      const connected = await side.sh("$cli network connect second connected");
      await side.prints(addresses, "2");
      const disconnected = await side.sh("$cli network disconnect second connected");
      await side.prints(addresses, "1");
      return connected.ms + disconnected.ms;
    },
  },
  createAndRemove("secrets.create", "secret create and rm", withData("secret", 32), ALL_CLIENTS),
  createAndRemove("secrets.large", "secret create and rm, 400 kB", withData("secret", LARGE_SECRET), [
    "docker",
  ]),
  list(withData("secret", 32)),
  createAndRemove("configs.create", "config create and rm", withData("config", 1000), ["docker", "REST"]),
  list(withData("config", 1000)),
];
