import type { BackupSnapshot } from "@creel/shared/api/backups";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { ago } from "../../output/format.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";
import { type FollowOptions, follow, followOptions } from "../operation/follow.ts";

const view = (o: ListOptions): ListView<BackupSnapshot> => ({
  fields: {
    Snapshot: ({ ID }) => (o.trunc === false ? ID : ID.slice(0, 8)),
    Volume: ({ Volume }) => Volume || "(cluster state)",
    Time: ({ Time }) => `${Time.slice(0, 19)}Z`,
    Age: ({ Time }) => ago(Time),
    Node: ({ Node }) => Node,
    Method: ({ Method }) => Method,
    Cluster: ({ ClusterID }) => ClusterID,
  },
  headings: { Snapshot: "SNAPSHOT", Volume: "VOLUME", Time: "TIME", Node: "NODE", Method: "METHOD" },
  columns: ["Snapshot", "Volume", "Time", "Node", "Method"],
  quiet: "Snapshot",
});

/** `creel backup ls` */
export function ls(command: Command, bind: Bind): void {
  listOptions(command.argument("[volume...]")).action(
    bind(async ({ client, print }: Context, names: string[], o: ListOptions) => {
      const all = await client.call("GET /creel/backups/snapshots");
      const shown = all.filter(({ Volume }) => names.length === 0 || names.includes(Volume));
      for (const line of await formatList(shown, view(o), o)) print(line);
    }),
  );
  examples(command, "creel backup ls", "creel backup ls db-data");
}

/** `creel backup run` */
export function run(command: Command, bind: Bind): void {
  start(command, bind, "POST /creel/backups/run");
  examples(command, "creel backup run", "creel backup run db-data");
}

/** `creel backup verify` */
export function verify(command: Command, bind: Bind): void {
  start(command, bind, "POST /creel/backups/verify");
  examples(command, "creel backup verify db-data");
}

/** `creel backup prune` */
export function prune(command: Command, bind: Bind): void {
  followOptions(command).action(
    bind(async (context: Context, o: FollowOptions) =>
      follow(context, (await context.client.call("POST /creel/backups/prune")).Operations, o),
    ),
  );
  examples(command, "creel backup prune");
}

function start(
  command: Command,
  bind: Bind,
  route: "POST /creel/backups/run" | "POST /creel/backups/verify",
): void {
  followOptions(command)
    .argument("[volume...]", "default: the volumes of all services, and the cluster's state")
    .action(
      bind(async (context: Context, Volumes: string[], o: FollowOptions) =>
        follow(context, (await context.client.call(route, { body: { Volumes } })).Operations, o),
      ),
    );
}
