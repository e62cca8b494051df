import type { RestoreVolumeRequest } from "@creel/shared/api/backups";
import type { ClusterVolume, VolumeOperation } from "@creel/shared/api/cluster-volumes";
import { elapsed } from "@creel/shared/clock";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { Exit, errorText } from "../../error.ts";
import { follow, polled } from "../../live/follow.ts";
import { wholeSeconds } from "../../output/format.ts";
import { type FollowOptions, followOperations, followOptions } from "../operation/follow.ts";
import { dataName } from "./names.ts";
import { reportUnrestored } from "./unrestored.ts";

interface Options extends FollowOptions {
  snapshot?: string;
  time?: string;
  to?: string;
  node?: string;
  from?: string;
  lost?: boolean;
  only?: boolean;
  acceptLoss?: boolean;
}

/** The description of `--accept-loss`. */
export const ACCEPT_LOSS = "restore the latest reachable data, even if newer data is known to exist";
/** How long to wait for an unresponsive node to reconnect or be marked down. */
const UNRESPONSIVE_TIMEOUT_MS = 120_000;

/** `creel backup restore` */
export function restore(command: Command, bind: Bind): void {
  followOptions(command)
    .argument("[volume]", "volume name or directory path", dataName)
    .option(
      "--snapshot <id>",
      'ID from creel backup ls or creel volume kept, "standby", or "newer" after a disk snapshot (default: latest)',
    )
    .option(
      "--time <time>",
      'target for point-in-time recovery, such as "2027-03-02 14:05" (in the backup time zone)',
    )
    .option("--to <volume>", "restore into this volume and leave the original unchanged")
    .option(
      "--node <node>",
      "node to restore to (default: the volume's node, or an eligible node if it is gone)",
    )
    .option("--from <node>", "source node, if several nodes have had a volume with this name")
    .option("--only", "do not restore the other volumes that were backed up with it")
    .option("--accept-loss", ACCEPT_LOSS)
    .option(
      "--lost",
      "restore all volumes of services whose data is missing, on a failed disk or on a node that is down",
    )
    .action(
      bind(async (context: Context, Volume: string | undefined, o: Options) => {
        if (o.lost && (Volume ?? o.snapshot ?? o.time ?? o.to ?? o.from) !== undefined)
          throw invalid(
            "--lost restores the latest backups of all lost volumes: it cannot be combined with a volume, --snapshot, --time, --to or --from",
          );
        if (o.lost) return await restoreLost(context, o);
        if (Volume === undefined) throw invalid("specify a volume, or use --lost");
        const body = { Volume, Snapshot: o.snapshot, To: o.to, Node: o.node, From: o.from, Only: o.only };
        await followOperations(context, await start(context, body, o), o);
      }),
    );
  examples(
    command,
    "creel backup restore db-data",
    "creel backup restore db-data --snapshot 4f2a91c0 --to db-yesterday",
    'creel backup restore db-data --time "2027-03-02 14:05"',
    "creel backup restore --lost",
  );
}

/** `creel backup undo` */
export function undo(command: Command, bind: Bind): void {
  followOptions(command)
    .argument(
      "<volume>",
      "volume name or directory path; to undo an earlier restore, the copy it saved",
      dataName,
    )
    .action(
      bind(async (context: Context, Volume: string, o: FollowOptions) =>
        followOperations(
          context,
          (await context.client.call("POST /creel/backups/undo", { body: { Volume } })).Operations,
          o,
        ),
      ),
    );
  examples(command, "creel backup undo db-data", "creel backup undo db-data.replaced-20270302-140500");
}

/** Starts a restore, and prints its source while it can still be cancelled. */
async function start(
  { client, print, warn }: Context,
  request: RestoreVolumeRequest,
  o: Options,
): Promise<VolumeOperation[]> {
  const body = { ...request, AcceptLoss: o.acceptLoss };
  const { Operations } = await (o.time === undefined
    ? client.call("POST /creel/backups/restore", { body })
    : client.call("POST /creel/backups/restore-to-time", { body: { ...body, Time: o.time } }));
  for (const { Volumes, Source, From, Points = [] } of o.detach ? [] : Operations) {
    if (Source) print(`Restoring ${Volumes.join(" and ")} from ${Source}`);
    for (const { Volume, Reached, Newest } of Points)
      print(`  ${Volume}: restores to ${wholeSeconds(Reached)}; newest known point: ${wholeSeconds(Newest)}`);
    if (From && !request.OnlyIfLost)
      print(
        "This replaces the current data. Later writes, including those during the restore, are kept only in the saved copy.",
      );
  }
  for (const { Warning } of Operations.flatMap(({ Points = [] }) => Points))
    if (Warning) warn(`WARNING: ${Warning}`);
  return Operations;
}

/** A service's volume or directory, which may be lost. `isUnresponsive`: its node is unresponsive but not yet marked down. */
type Candidate = Pick<ClusterVolume, "Name" | "Node" | "State" | "PerNode" | "DiskFailed"> & {
  isUnresponsive: boolean;
};

async function candidates({ client }: Context): Promise<Candidate[]> {
  const { SilentNodes = [] } = await client.call("GET /creel/backups", { query: { survey: true } });
  // Fetch again, because the survey may have taken a while.
  const { Places } = await client.call("GET /creel/backups");
  const volumes = (await client.call("GET /creel/volumes")).filter(({ Services }) => Services.length > 0);
  const folders = Places.flatMap(({ Kind, State, ...place }) =>
    Kind === "folder" && State ? { ...place, State } : [],
  );
  return [...volumes, ...folders].map((each) => ({
    ...each,
    isUnresponsive: each.State === "present" && !each.DiskFailed && SilentNodes.includes(each.Node),
  }));
}

/** `creel backup restore --lost`, without the volumes and folders that are named in `except`. */
export async function restoreLost(context: Context, o: Options, except: string[] = []): Promise<void> {
  const { clock } = context.client;
  const deadline = elapsed(clock) + UNRESPONSIVE_TIMEOUT_MS;
  let hasWarned = false;
  const volumes = await follow(context, {
    interruptMessage: "nothing was restored.",
    states: (signal) => polled(() => candidates(context), { signal, outage: context, clock }),
    show(all) {
      const awaited = all.find(
        ({ State, isUnresponsive }) => State === "unknown" || (isUnresponsive && elapsed(clock) < deadline),
      );
      if (awaited && !hasWarned) context.warn(`Waiting for ${awaited.Node} to reconnect or be marked down.`);
      hasWarned = true;
      return !awaited;
    },
  });
  const lost = volumes.filter(({ Name, State, PerNode, DiskFailed }) => {
    if (except.includes(Name)) return false;
    // Per-node data is restored only on its own node, which must be available.
    if (PerNode) return State !== "present" && !State.startsWith("node");
    return State !== "present" || DiskFailed;
  });
  const unresponsiveNodes = new Set(
    volumes.filter(({ isUnresponsive }) => isUnresponsive).map(({ Node }) => Node),
  );
  for (const node of unresponsiveNodes)
    context.warn(`${node} is not responding, but is not marked down yet: its volumes are not restored.`);
  if (lost.length + unresponsiveNodes.size === 0) context.print("No service has lost a volume.");
  const operations: VolumeOperation[] = [];
  const isStateOutdated = await reportUnrestored(
    context,
    volumes.map(({ Name }) => Name),
  );
  let hasFailed = unresponsiveNodes.size > 0 || (isStateOutdated && !o.acceptLoss);
  const started = new Set<string>();
  for (const { Name, Node } of lost) {
    // Already being restored together with another volume of the same tasks.
    if (started.has(`${Name} ${Node}`)) continue;
    const hasSeveral = volumes.filter((volume) => volume.Name === Name).length > 1;
    const body = { Volume: Name, Node: o.node, From: hasSeveral ? Node : undefined, OnlyIfLost: true };
    try {
      const Operations = await start(context, body, o);
      for (const name of Operations.flatMap(({ Volumes }) => Volumes)) started.add(`${name} ${Node}`);
      // Only one restore per volume name can run at a time.
      if (hasSeveral) await followOperations(context, Operations);
      else operations.push(Operations[0]!);
    } catch (error) {
      if (error instanceof Exit && error.status !== 1) throw error;
      if (!(error instanceof Exit)) context.warn(`${Name}: ${errorText(error)}`);
      hasFailed = true;
    }
  }
  if (operations.length > 0) await followOperations(context, operations, o);
  if (hasFailed) throw new Exit(1);
}
