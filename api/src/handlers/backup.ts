import type { Readable } from "node:stream";
import { CreelError } from "@creel/shared";
import { readAll } from "@creel/shared/streams";
import type { ApiContext } from "../context.ts";
import { flag, text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";

/** Far more than the state of the largest clusters. */
const MAX_BACKUP = 1 << 30;

/** `GET /creel/backup` returns the cluster's state as a file; `POST /creel/restore` makes this node its only manager. */
export function backupHandlers(rest: RestTable, { membership }: ApiContext): void {
  rest.add("GET /creel/backup", "admin:cluster", async (_request, reply) =>
    reply.type("application/octet-stream").send(Buffer.from(await membership.backup())),
  );

  for (const route of ["POST /creel/restore", "POST /creel/rehearse"] as const)
    rest.add(route, { access: "admin:cluster", streamsBody: true }, async (request) => {
      const { query, headers, body } = request;
      const key = headers["x-unlock-key"];
      const id = await membership.restore({
        backup: body
          ? await readAll(body as Readable, MAX_BACKUP, new CreelError("body_too_large", { max: MAX_BACKUP }))
          : Buffer.alloc(0),
        unlockKey: typeof key === "string" ? key : "",
        password: Buffer.from(String(headers["x-backup-password"] ?? ""), "base64").toString(),
        rehearsal: route === "POST /creel/rehearse",
        allowOutgoing: flag(query, "allowOutgoing"),
        force: flag(query, "force"),
        listenAddr: text(query, "listenAddr"),
        advertiseAddr: text(query, "advertiseAddr"),
        dataPathAddr: text(query, "dataPathAddr"),
      });
      return { NodeID: id };
    });
}
