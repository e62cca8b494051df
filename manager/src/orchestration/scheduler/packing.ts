// Finds nodes for several demands at once. They choose in the order of their needs, each by the ranking. If one is left without a
// node, a search of limited length tries the other choices. Names decide only between demands that are equal.

import type { Millis } from "@creel/shared";
import type { Demand } from "./demands.ts";
import { findRejectingFilter } from "./filters.ts";
import { byNeeds, sizesIn } from "./needs.ts";
import type { NodeInfo } from "./node-info.ts";
import { poolKey } from "./pool.ts";
import { Ranking } from "./ranking.ts";
import { countOf } from "./requirements.ts";
import type { Usage } from "./usage.ts";

/** The effort of one search, in nodes that it examines. It then takes some tens of milliseconds. */
const MAX_EFFORT = 100_000;
/** The effort of a step, besides its nodes. */
const STEP_EFFORT = 20;
/** The search is recursive. */
const MAX_DEPTH = 1_000;
const RESOURCES = ["cpu", "memory"] as const;

/** The node of one piece of a demand. */
export interface Booking {
  demand: Demand;
  slots: string[];
  info: NodeInfo;
}

export interface Packing {
  bookings: Booking[];
  /** Whether every piece has a node. */
  isComplete: boolean;
}

type Piece = Omit<Booking, "info">;

/** Packs the demands into the free room. The usage is the same afterwards. */
export function pack(usage: Usage, demands: Demand[], now: Millis): Packing {
  const count = (some: Demand[]): number => some.reduce((sum, { pieces }) => sum + pieces.length, 0);
  let bookings = bookByRanking(usage, sorted(usage, demands), now);
  if (bookings.length < count(demands)) {
    // one that fits nowhere must not spoil the search for the others
    const possible = sorted(usage, demands).filter((demand) => suitableNodes(usage, demand).length > 0);
    if (bookings.length < count(possible))
      bookings =
        search(usage, possible, now, "ranking") ?? search(usage, possible, now, "fullest") ?? bookings;
  }
  return { bookings, isComplete: bookings.length === count(demands) };
}

/** Calls `use` while the bookings are reserved. */
export function withBookings<T>(usage: Usage, bookings: Booking[], use: () => T): T {
  for (const booking of bookings) reserve(usage, booking);
  const result = use();
  for (const booking of bookings) release(usage, booking);
  return result;
}

function reserve(usage: Usage, { demand, slots, info }: Booking): void {
  usage.reserve(info, demand.requirements, slots[0]!);
}

function release(usage: Usage, { slots }: Piece): void {
  usage.release(slots[0]!);
}

function suitableNodes(usage: Usage, { requirements }: Demand): NodeInfo[] {
  const { data } = requirements;
  const infos = data ? [...data.ids].flatMap((id) => usage.node(id) ?? []) : usage.nodes();
  return infos.filter((info) => !findRejectingFilter(requirements, info));
}

function sorted(usage: Usage, demands: Demand[]): Demand[] {
  const sizeOf = sizesIn(usage.nodes());
  return demands
    .map((demand) => {
      const { spec, data, amounts, hostPorts, devices, maxReplicas } = demand.requirements;
      const rest = JSON.stringify([amounts, hostPorts, devices, maxReplicas, [...(data?.ids ?? [])]]);
      const key = `${poolKey(demand.requirements)}${rest}`;
      return { demand, suitableNodes: suitableNodes(usage, demand).length, size: sizeOf(spec), key };
    })
    .sort(
      (a, b) =>
        byNeeds(a, b) ||
        b.demand.pieces.length - a.demand.pieces.length ||
        Number(a.key > b.key) - Number(a.key < b.key),
    )
    .map(({ demand }) => demand);
}

/** Leaves out the pieces that find no node. */
function bookByRanking(usage: Usage, demands: Demand[], now: Millis): Booking[] {
  const bookings: Booking[] = [];
  for (const demand of demands) {
    const nodes = new Ranking(usage, demand.requirements, now, undefined).best();
    for (const slots of demand.pieces) {
      const info = nodes.next().value;
      if (!info) break;
      bookings.push({ demand, slots, info });
      reserve(usage, { demand, slots, info });
    }
  }
  for (const booking of bookings) release(usage, booking);
  return bookings;
}

/**
 * A depth-first search; undefined if it finds no node for every piece. Trying nodes by the ranking keeps replicas spread. Trying the
 * fullest first finds tight packings sooner.
 */
function search(
  usage: Usage,
  demands: Demand[],
  now: Millis,
  order: "ranking" | "fullest",
): Booking[] | undefined {
  const pieces = demands.flatMap((demand) => demand.pieces.map((slots): Piece => ({ demand, slots })));
  const nodesOf = new Map(demands.map((demand) => [demand, suitableNodes(usage, demand)]));
  const nodes = [...new Set([...nodesOf.values()].flat())];
  const remaining = RESOURCES.map((resource) => remainingAmounts(pieces, resource));
  const bookings: Booking[] = [];
  let effort = 0;

  /** Room that is too small for every remaining piece does not count. */
  const hasRoomFrom = (index: number): boolean =>
    RESOURCES.every((resource, i) => {
      const { sum, smallest } = remaining[i]![index]!;
      const usable = (info: NodeInfo): number => (info.free(resource) >= smallest ? info.free(resource) : 0);
      return sum === 0 || nodes.reduce((total, info) => total + usable(info), 0) >= sum;
    });

  /** `tried`: the nodes on which an earlier piece of the same demand led nowhere. Pieces are equal, so this one would too. */
  function book(index: number, tried: NodeInfo[]): boolean {
    const piece = pieces[index];
    if (!piece) return true;
    effort += STEP_EFFORT + nodes.length;
    if (effort > MAX_EFFORT || !hasRoomFrom(index)) return false;
    const { demand } = piece;
    const { requirements } = demand;
    const fitting = nodesOf
      .get(demand)!
      .filter((info) => !tried.includes(info) && !findRejectingFilter(requirements, info));
    const ranked = new Ranking(usage, requirements, now, undefined).sortNodes(fitting);
    if (order === "fullest") ranked.sort((a, b) => b.load(true) - a.load(true));
    for (const [position, info] of ranked.entries()) {
      const booking = { ...piece, info };
      reserve(usage, booking);
      const isFound = book(
        index + 1,
        pieces[index + 1]?.demand === demand ? [...tried, ...ranked.slice(0, position)] : [],
      );
      release(usage, booking);
      if (isFound) bookings.push(booking);
      if (isFound || effort > MAX_EFFORT) return isFound;
    }
    return false;
  }

  const isAffordable =
    pieces.length * (STEP_EFFORT + nodes.length) <= MAX_EFFORT && pieces.length <= MAX_DEPTH;
  return isAffordable && book(0, []) ? bookings.reverse() : undefined;
}

/** For each position, the sum and the smallest of the amounts that the pieces from there on need. */
function remainingAmounts(pieces: Piece[], resource: string): { sum: number; smallest: number }[] {
  let rest = { sum: 0, smallest: Number.POSITIVE_INFINITY };
  return pieces
    .toReversed()
    .map(({ demand }) => {
      const count = countOf(demand.requirements.amounts, resource);
      if (count > 0) rest = { sum: rest.sum + count, smallest: Math.min(rest.smallest, count) };
      return rest;
    })
    .reverse();
}
