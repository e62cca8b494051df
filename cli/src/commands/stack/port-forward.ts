import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { errorText } from "../../error.ts";
import { locateContainer } from "../container/locate.ts";
import { type FileOptions, projectOf, projectOptions } from "./files.ts";
import { runningTask } from "./objects.ts";

type Target = Awaited<ReturnType<typeof locateContainer>>;

/** `creel port-forward` */
export function portForward(command: Command, bind: Bind): void {
  projectOptions(command)
    .argument("<service>", "service in the current Compose project, or any service, task or container")
    .argument("<port...>", "[LOCAL:]PORT; local port 0 selects a free port")
    .option("--address <address>", "local address to listen on", "127.0.0.1")
    .action(bind(run));
  examples(command, "creel port-forward db 5432", "creel port-forward shop_web 8080:80");
}

async function run(
  context: Context,
  name: string,
  specs: string[],
  o: FileOptions & { address: string },
): Promise<void> {
  const ports = specs.map(parsePorts);
  const stack = await projectOf(context, o).catch((error: unknown) =>
    o.project || o.file || context.environment ? Promise.reject(error) : undefined,
  );
  /** Called for every connection, because tasks can be replaced. */
  const locate = async (): Promise<Target> => {
    const anywhere = () => locateContainer(context, name);
    if (stack === undefined) return await anywhere();
    return await runningTask(context.client, stack, name).catch((error: unknown) =>
      context.environment ? Promise.reject(error) : anywhere().catch(() => Promise.reject(error)),
    );
  };
  await locate();
  const servers = [];
  try {
    for (const { local, port } of ports) {
      const server = createServer({ allowHalfOpen: true, pauseOnConnect: true, noDelay: true }, (socket) => {
        socket.on("error", () => {});
        forward(socket, locate, port).catch((error: unknown) => {
          context.warn(errorText(error));
          socket.destroy();
        });
      });
      servers.push(server);
      await once(server.listen(local, o.address), "listening").catch((error: Error) => {
        throw invalid(
          `cannot listen on port ${local}: ${error.message}; choose another local port, such as 0:${port}`,
        );
      });
      context.print(
        `Forwarding ${o.address}:${(server.address() as AddressInfo).port} to port ${port} of ${name}`,
      );
    }
  } catch (error) {
    for (const server of servers) server.close();
    throw error;
  }
}

function parsePorts(text: string): { local: number; port: number } {
  const [, local, port = "0"] = /^(?:(\d{0,5}):)?(\d{1,5})$/.exec(text) ?? [];
  const found = { local: Number(local ?? port), port: Number(port) };
  if (found.port < 1 || found.port > 65_535 || found.local > 65_535)
    throw invalid(`"${text}" is not [LOCAL:]PORT`);
  return found;
}

async function forward(local: Socket, locate: () => Promise<Target>, port: number): Promise<void> {
  const { client, container: id } = await locate();
  const { socket: remote, head } = await client.upgrade("POST /creel/containers/:id/forward", {
    params: { id },
    query: { port },
  });
  if (local.destroyed) return void remote.destroy();
  local.write(head);
  local.pipe(remote).pipe(local);
  remote.on("error", () => local.destroy());
  // end() flushes the data already received from the task.
  remote.once("close", () => local.end());
  local.once("close", () => remote.destroy());
}
