import { whyNotConverged } from "../checks/convergence.ts";
import type { Machine } from "../machine.ts";
import type { Size, World } from "../world.ts";
import { Application } from "./application.ts";
import type { Scenario } from "./scenario.ts";

const SEED = Number(process.env.CREEL_TEST_SEED ?? 1);
const MINUTE_MS = 60_000;
const ONE_MANAGER: Size = { managers: 1, workers: 2 };
const THREE_MANAGERS: Size = { managers: 3, workers: 0 };

/** A fault that leaves the machines running. node1 leads, and node3 has the database. */
interface Row {
  name: string;
  size: Size;
  /** Turns the fault on or off. */
  set(world: World, isOn: boolean, home: Machine): void;
  /** How long it lasts; a minute by default. */
  ms?: number;
  /** Toggles the fault at this interval. */
  flapMs?: number;
  /** The only expected alert, which must fire within a minute. */
  alert?: RegExp;
  /** The replicas of `web` must keep running too. */
  keepsAll?: true;
}

/** Drops the packets from the first machine of each pair to the second. */
function links(...pairs: string[]): Row["set"] {
  return ({ network }, isOn) => {
    for (const [from = "", to = ""] of pairs.map((pair) => pair.split(">")))
      if (isOn) network.block(from, to);
      else network.unblock(from, to);
  };
}

const offTheNetwork = (name: string, ...others: string[]) =>
  links(...others.flatMap((other) => [`${name}>${other}`, `${other}>${name}`]));

const overlayOfHome: Row["set"] = ({ network }, isOn, { name }) => network.setOverlayClosed(name, isOn);

const LEADER_CUT_OFF = /^node1, the leader, has lost contact with most nodes\n.*firewall of node1 first/;
const OVERLAY_CLOSED = /^node3 is only partly reachable\ncontainers on node3 and on node1, node2 .*4789\/udp/;

const ROWS: Row[] = [
  {
    name: "the only manager is off the network for 25 s",
    size: ONE_MANAGER,
    set: offTheNetwork("node1", "node2", "node3"),
    ms: 25_000,
    alert: LEADER_CUT_OFF,
    keepsAll: true,
  },
  {
    name: "the only manager is off the network for five minutes",
    size: ONE_MANAGER,
    set: offTheNetwork("node1", "node2", "node3"),
    ms: 5 * MINUTE_MS,
    alert: LEADER_CUT_OFF,
  },
  {
    name: "the database's machine is off the network",
    size: ONE_MANAGER,
    set: offTheNetwork("node3", "node1", "node2"),
    alert: /^node3 is down/,
  },
  {
    name: "the database's machine cannot send to the only manager",
    size: ONE_MANAGER,
    set: links("node3>node1"),
    alert: /^node3 is down[\s\S]*node3 is running, because node2 can connect to it/,
  },
  {
    name: "the link between the leader and a follower is broken",
    size: THREE_MANAGERS,
    set: offTheNetwork("node1", "node3"),
    alert: /^node[13] is only partly reachable[\s\S]*node[13] cannot connect to node[13]/,
  },
  {
    name: "a follower cannot receive from the leader",
    size: THREE_MANAGERS,
    set: links("node1>node3"),
    alert: /^node[13] is only partly reachable[\s\S]*node[13] cannot connect to node[13]/,
  },
  {
    name: "a firewall closes the overlay's port on the database's machine",
    size: THREE_MANAGERS,
    set: overlayOfHome,
    alert: OVERLAY_CLOSED,
    keepsAll: true,
  },
  {
    name: "the overlay's port is closed every other five seconds",
    size: THREE_MANAGERS,
    set: overlayOfHome,
    flapMs: 5_000,
    ms: 3 * MINUTE_MS,
    alert: OVERLAY_CLOSED,
    keepsAll: true,
  },
  {
    name: "the overlay's port is closed once, for five seconds",
    size: THREE_MANAGERS,
    set: overlayOfHome,
    ms: 5_000,
    keepsAll: true,
  },
  {
    name: "the daemon of the database's machine is away for a minute",
    size: ONE_MANAGER,
    set: (_, isOn, home) => (isOn ? home.kill() : home.start()),
    alert: /^node3 is down/,
  },
];

async function run({ size, set, ms = MINUTE_MS, flapMs = ms, alert, keepsAll }: Row): Promise<World> {
  const application = await Application.start(SEED, size, (world) => world.machine("node3"));
  const { world, home } = application;
  const kept = keepsAll ? /./ : /^(db|agent|report)\./;
  const before = application.containers(kept).join();
  const end = world.time.now + ms;
  const flip = (isOn: boolean) => {
    set(world, isOn, home);
    if (world.time.now < end) world.time.after(flapMs, () => flip(!isOn && world.time.now < end));
  };
  flip(true);
  await world.advance(MINUTE_MS);
  const early = application.alerts();
  if (alert && ms > MINUTE_MS && application.problems().length === 0) world.fail("all is said to be well");
  await world.advance(ms + MINUTE_MS);
  const alerts = application.alerts();
  if (alerts.length !== (alert ? 1 : 0) || (alert && !alert.test(early[0] ?? "")))
    world.fail(`${early.length} alerts within a minute; in all: ${JSON.stringify(alerts)}`);
  if (application.containers(kept).join() !== before) world.fail("healthy tasks were replaced");
  const trouble = whyNotConverged(world) ?? application.problems()[0];
  if (trouble) world.fail(`afterwards: ${trouble}`);
  world.end();
  return world;
}

/** Under each of these faults, tasks that cannot run elsewhere keep running, and one alert names the cause. */
export const partialFaults: Scenario[] = ROWS.map((row) => ({ name: row.name, run: () => run(row) }));
