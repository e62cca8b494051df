import { CreelError, invalid, Semaphore } from "@creel/shared";
import { connectWithin } from "@creel/shared/connect-within";
import type { ApiContext } from "../context.ts";
import { integer } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { toStream } from "../http/upgrade.ts";

/** Limited because opening a connection needs a process. */
const AT_ONCE = 4;
const MAX_QUEUED = 256;

/** `POST /creel/containers/{id}/forward` tunnels the connection to a port in a container. */
export function portForwardHandlers(rest: RestTable, { engine }: ApiContext): void {
  const turns = new Semaphore(AT_ONCE, MAX_QUEUED);
  rest.upgrade(
    "POST /creel/containers/:id/forward",
    { access: "admin:container", forwarded: true },
    toStream(async ({ params: { id }, query }) => {
      const port = integer(query, "port", 0);
      if (port < 1 || port > 65_535) throw invalid("port must be between 1 and 65535");
      const { name, state, endpoints } = await engine.containers.inspect({ id });
      if (!state?.pid) throw new CreelError("conflict", { message: `container ${name} is not running` });
      const hosts = [
        "127.0.0.1",
        ...endpoints.map(({ address }) => address.split("/")[0]).filter(Boolean),
        "::1",
      ];
      const socket = await turns.run(() => connectWithin(state.pid, port, hosts, name));
      return { raw: true, open: async () => socket };
    }),
  );
}
