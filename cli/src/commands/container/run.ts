import { closeSync, openSync, rmSync, writeSync } from "node:fs";
import type { Container } from "@creel/shared/api/containers";
import { invalid } from "@creel/shared/errors";
import { isImageId } from "@creel/shared/image-reference";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { type Context, forEachName } from "../../context.ts";
import { hasStatus } from "../../error.ts";
import { pullImage } from "../image/pull.ts";
import { createBody } from "./create-body.ts";
import { exitForFailure, foreground } from "./foreground.ts";
import { type RunOptions, runOptions } from "./run-options.ts";

/** `creel run` */
export function run(command: Command, bind: Bind): void {
  runOptions(command)
    .option("-d, --detach", "run the container in the background and print its ID")
    .option("--sig-proxy", "forward signals to the container unless it has a TTY (the default)")
    .action(
      bind(async (context: Context, image: string, args: string[], o: RunOptions) => {
        const id = await createContainer(context, image, args, o).catch((error: unknown) =>
          exitForFailure(context, error),
        );
        if (o.detach) {
          await context.client
            .call("POST /containers/:id/start", { params: { id } })
            .catch((error: unknown) => exitForFailure(context, error));
          return context.print(id);
        }
        await foreground(context, id, {
          stdin: o.interactive ?? false,
          tty: o.tty ?? false,
          autoRemove: o.rm ?? false,
          start: true,
          ...(o.attach && { streams: o.attach.map((name) => name.toLowerCase()) }),
          ...(o.sigProxy === false && { sigProxy: false }),
          ...(o.detachKeys && { detachKeys: o.detachKeys }),
        });
      }),
    );
  examples(
    command,
    "creel run --rm -it busybox sh",
    "creel run -d --name web -p 8080:8080 whoami",
    "creel run --rm -v $PWD:/src -w /src --network none busybox ls -l",
  );
}

/** `creel create` */
export function create(command: Command, bind: Bind): void {
  runOptions(command).action(
    bind(async (context: Context, image: string, args: string[], o: RunOptions) =>
      context.print(await createContainer(context, image, args, o)),
    ),
  );
  examples(command, "creel create --name web -p 8080:8080 whoami", "creel start web");
}

async function createContainer(
  context: Context,
  image: string,
  args: string[],
  o: RunOptions,
): Promise<string> {
  const { client, warn } = context;
  const body = createBody(image, args, o);
  const post = () =>
    client.call("POST /containers/create", { query: { name: o.name, platform: o.platform }, body });
  // Stdout is reserved for the container's output or ID.
  const pull = () =>
    pullImage(context, image, { platform: o.platform }, o.quiet ? undefined : process.stderr);
  const file = o.cidfile === undefined ? undefined : openCidfile(o.cidfile);
  try {
    if (o.pull === "always") await pull();
    const created = await post().catch(async (error: unknown) => {
      if ((o.pull ?? "missing") !== "missing" || !isMissingImage(error, image)) throw error;
      if (!o.quiet) warn(`Unable to find image '${image}' locally`);
      await pull();
      return post();
    });
    if (file !== undefined) writeSync(file, created.Id);
    for (const warning of created.Warnings ?? []) warn(`WARNING: ${warning}`);
    return created.Id;
  } catch (error) {
    if (o.cidfile !== undefined) rmSync(o.cidfile, { force: true });
    throw error;
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

/** Whether creation failed because of a missing image that can be pulled. An image ID cannot be pulled. */
function isMissingImage(error: unknown, image: string): boolean {
  return hasStatus(error, 404) && !isImageId(image);
}

/** Opens the file before the container is created, so that a failure cannot leave a container with an unrecorded ID. */
function openCidfile(path: string): number {
  try {
    return openSync(path, "wx", 0o644);
  } catch (error) {
    const exists = (error as NodeJS.ErrnoException).code === "EEXIST";
    throw invalid(
      exists
        ? `container ID file found, make sure the other container isn't running or delete ${path}`
        : `failed to create the container ID file: ${(error as Error).message}`,
    );
  }
}

/** `creel start` */
export function start(command: Command, bind: Bind): void {
  command
    .argument("<container...>")
    .option("-a, --attach", "attach to the output and return the container's exit code")
    .option("-i, --interactive", "keep stdin open")
    .option("--detach-keys <keys>", "keys for detaching (default: ctrl-p,ctrl-q)")
    .action(bind(startAll));
  examples(command, "creel start web", "creel start -ai shell");
}

interface StartOptions {
  attach?: boolean;
  interactive?: boolean;
  detachKeys?: string;
}

async function startAll(context: Context, names: [string, ...string[]], o: StartOptions): Promise<void> {
  if (!o.attach && !o.interactive) {
    return forEachName(context, names, async (name) => {
      await context.client.call("POST /containers/:id/start", { params: { id: name } });
      return name;
    });
  }
  if (names.length > 1) throw invalid("you cannot start and attach multiple containers at once");
  const { Config, HostConfig } = await inspectContainer(context, names[0]);
  await foreground(context, names[0], {
    stdin: (o.interactive ?? false) && Config.OpenStdin,
    tty: Config.Tty,
    autoRemove: HostConfig.AutoRemove,
    start: true,
    ...(o.detachKeys && { detachKeys: o.detachKeys }),
  });
}

/** `creel attach` */
export function attach(command: Command, bind: Bind): void {
  command
    .argument("<container>")
    .option("--no-stdin", "do not attach stdin")
    .option("--sig-proxy", "forward signals to the container unless it has a TTY (the default)")
    .option("--detach-keys <keys>", "keys for detaching (default: ctrl-p,ctrl-q)")
    .action(
      bind(
        async (
          context: Context,
          name: string,
          o: { stdin: boolean; sigProxy?: boolean; detachKeys?: string },
        ) => {
          const { Config, HostConfig, State } = await inspectContainer(context, name);
          if (!State.Running) throw invalid("you cannot attach to a stopped container, start it first");
          const stdin = o.stdin && Config.OpenStdin;
          await foreground(context, name, {
            stdin,
            tty: Config.Tty,
            autoRemove: HostConfig.AutoRemove,
            start: false,
            sigProxy: o.sigProxy ?? true,
            ...(o.detachKeys && { detachKeys: o.detachKeys }),
          });
        },
      ),
    );
  examples(command, "creel attach shell", "creel attach --no-stdin web");
}

function inspectContainer({ client }: Context, name: string): Promise<Container> {
  return client.call("GET /containers/:id/json", { params: { id: name } });
}
