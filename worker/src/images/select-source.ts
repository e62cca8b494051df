import { minOf, type Random } from "@creel/shared";
import type { ContentStat } from "@creel/shared/gen/cluster/v1/images.ts";
import { SMALL_BLOB_BYTES } from "./transfer-tracker.ts";

/** A node is overused once it has sent this many more copies of a blob than another node that has or is receiving it. */
const MAX_EXTRA_COPIES = 2;

/** A node's status for one blob. */
export interface SourceCandidate<Node> {
  node: Node;
  stat: ContentStat;
  /** An earlier transfer from this node was interrupted or corrupt. */
  suspect: boolean;
}

/** The node to download from; `busy`: all nodes with the blob are busy; `absent`: no node has it. */
export type SourceSelection<Node> = SourceCandidate<Node> | "busy" | "absent";

/**
 * Selects the node that has sent the blob least often, of those that are not sending it now. Copies thus spread like a tree
 * from the first node, which sends about two. `fair` excludes overused nodes; receivers that have waited long drop it.
 */
export function selectSource<Node>(
  candidates: readonly SourceCandidate<Node>[],
  fair: boolean,
  random: Random,
): SourceSelection<Node> {
  const holders = candidates.filter(({ stat }) => stat.size >= 0);
  if (holders.length === 0) return "absent";
  const free = holders.filter(({ stat }) => stat.size < SMALL_BLOB_BYTES || stat.sending === 0);
  const shares = candidates.filter(({ stat, suspect }) => !suspect && (stat.size >= 0 || stat.receiving));
  // an active transfer implies a receiver that has sent nothing, even if it was not queried or does not report it yet
  const leastSent = minOf(shares.map(({ stat }) => (stat.sending > 0 ? 0 : stat.sent)));
  const isOverused = ({ stat }: SourceCandidate<Node>) =>
    stat.size >= SMALL_BLOB_BYTES && stat.sent >= leastSent + MAX_EXTRA_COPIES * stat.size;
  const eligible = fair ? free.filter((candidate) => !isOverused(candidate)) : free;
  if (eligible.length === 0) return "busy";
  const rank = ({ suspect, stat }: SourceCandidate<Node>) => (suspect ? Number.MAX_SAFE_INTEGER : stat.sent);
  const lowest = minOf(eligible.map(rank));
  const best = eligible.filter((candidate) => rank(candidate) === lowest);
  return best[Math.floor(random.next() * best.length)] ?? "busy";
}
