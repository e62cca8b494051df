import {
  BackupPasswordSchema,
  InitBackupsSchema,
  RestoreToTimeSchema,
  RestoreVolumeSchema,
  RunBackupsSchema,
  SettingsChangeSchema,
  UndoRestoreSchema,
} from "@creel/shared/api/backups";
import { MoveVolumeSchema } from "@creel/shared/api/cluster-volumes";
import type { ApiContext } from "../context.ts";
import { flag, text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { findNode } from "../map/find.ts";
import { bodyOf } from "../schema/body.ts";

const readMove = bodyOf(MoveVolumeSchema);
const readInit = bodyOf(InitBackupsSchema);
const readSettings = bodyOf(SettingsChangeSchema);
const readPassword = bodyOf(BackupPasswordSchema);
const readUndo = bodyOf(UndoRestoreSchema);
const readRun = bodyOf(RunBackupsSchema);
const readRestoreToTime = bodyOf(RestoreToTimeSchema);
const readRestore = bodyOf(RestoreVolumeSchema);

/** The volumes of all nodes, their backups, and the operations that back up, restore and move them. */
export function clusterVolumeHandlers(rest: RestTable, { cluster }: ApiContext): void {
  const admin = async () => (await cluster.requireManager()).features.backups;
  const nodeId = async (name: string) =>
    findNode(await cluster.view({ linearizable: true }), name, cluster.local().id).id;

  rest.add("GET /creel/volumes", "read:volume", async ({ query }) =>
    (await admin()).volumes(flag(query, "sizes")),
  );

  rest.add("DELETE /creel/volumes/:name", "deploy:volume", async ({ params, query }, reply) => {
    await (await admin()).removeVolume(params.name, await nodeId(text(query, "node") || "self"));
    return reply.code(204).send();
  });

  const keptCopies = async () => (await cluster.requireManager()).features.keptCopies;
  rest.add("GET /creel/kept-copies", "admin:volume", async () => (await keptCopies()).list());
  rest.add("DELETE /creel/kept-copies/:id", "admin:volume", async ({ params, query }, reply) => {
    await (await keptCopies()).remove(params.id, flag(query, "force"));
    return reply.code(204).send();
  });

  rest.add("POST /creel/volumes/:name/move", "admin:volume", async ({ params, body }) => {
    const { Node, From } = readMove(body);
    return (await admin()).move(params.name, {
      ...(From && { from: From }),
      ...(Node && { toNodeId: await nodeId(Node) }),
    });
  });

  rest.add("GET /creel/backups", "read:backup", async ({ query }) =>
    (await admin()).status(flag(query, "survey")),
  );

  rest.add("GET /creel/backups/snapshots", "read:backup", async () => (await admin()).snapshots());

  rest.add("POST /creel/backups/init", "admin:backup", async ({ body }) => {
    const request = readInit(body);
    return { Warnings: await (await admin()).init(request) };
  });

  rest.add("POST /creel/backups/settings", "admin:backup", async ({ body }, reply) => {
    await (await admin()).changeSettings(readSettings(body));
    return reply.code(204).send();
  });

  rest.add("POST /creel/backups/run", "admin:backup", async ({ body }) => {
    const { Volumes, Accept } = readRun(body);
    return (await admin()).run("backup", Volumes ?? [], Accept === true);
  });

  rest.add("POST /creel/backups/password", "admin:backup", async ({ body }) =>
    (await admin()).changePassword(readPassword(body).Password),
  );

  rest.add("POST /creel/backups/undo", "admin:backup", async ({ body }) =>
    (await admin()).undo(readUndo(body).Volume),
  );

  rest.add("POST /creel/backups/verify", "admin:backup", async ({ body }) =>
    (await admin()).run("verify", readRun(body).Volumes ?? []),
  );

  rest.add("POST /creel/backups/prune", "admin:backup", async () => (await admin()).run("prune", []));

  rest.add("POST /creel/backups/restore", "admin:backup", async ({ body }) => {
    const request = readRestore(body);
    return (await admin()).restore({ ...request, Node: request.Node ? await nodeId(request.Node) : "" });
  });

  rest.add(
    "POST /creel/backups/restore/plan",
    { access: "admin:backup", changes: false },
    async ({ body }) => {
      const request = readRestore(body);
      return (await admin()).previewRestore({
        ...request,
        Node: request.Node ? await nodeId(request.Node) : "",
      });
    },
  );

  // a separate route: a release without point-in-time recovery would ignore the field, and restore the wrong
  // data
  rest.add("POST /creel/backups/restore-to-time", "admin:backup", async ({ body }) => {
    const { Time, ...request } = readRestoreToTime(body);
    return (await admin()).restore(
      { ...request, Node: request.Node ? await nodeId(request.Node) : "" },
      Time,
    );
  });

  rest.add("GET /creel/operations", "read:backup", async () => (await admin()).operations());

  rest.add("GET /creel/operations/:id", "read:backup", async ({ params }) =>
    (await admin()).operation(params.id),
  );

  rest.add("POST /creel/operations/:id/cancel", "admin:backup", async ({ params }, reply) => {
    await (await admin()).cancel(params.id);
    return reply.code(204).send();
  });
}
