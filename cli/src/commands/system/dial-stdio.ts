import { once } from "node:events";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { DEFAULT } from "../../config/contexts.ts";
import type { Context } from "../../context.ts";
import { dial } from "../../rest/dial.ts";
import { resolveHost } from "../../rest/host.ts";
import { GREETING, serveTunnel } from "../../ssh/tunnel.ts";

/** `creel system dial-stdio`: what `docker` and `creel` run on a machine for an address with `ssh://`. */
export function dialStdio(command: Command, bind: Bind): void {
  command.action(bind(relay));
  examples(command, "creel system dial-stdio");
}

async function relay({ globalOptions: global }: Context): Promise<void> {
  const { stdin, stdout } = process;
  // A client that logs in means this machine, whatever context its user has chosen here.
  const here = process.env.SSH_CONNECTION && global.host === undefined && global.context === undefined;
  const host = resolveHost(here ? { ...global, context: DEFAULT } : global);
  try {
    if (await readGreeting()) return await serveTunnel(stdin, stdout, () => dial(host));
    const socket = await dial(host);
    stdin.pipe(socket).pipe(stdout, { end: false });
    await once(socket, "end");
    socket.destroy();
  } finally {
    stdin.destroy();
  }
}

/** Whether the client asks for a tunnel. If not, its first bytes stay in standard input. */
function readGreeting(): Promise<boolean> {
  const { stdin } = process;
  let seen = Buffer.alloc(0);
  return new Promise((resolve) => {
    const read = (chunk: Buffer): void => {
      seen = Buffer.concat([seen, chunk]);
      const matches = GREETING.startsWith(seen.toString("latin1", 0, GREETING.length));
      if (matches && seen.length < GREETING.length) return;
      stdin.pause().off("data", read);
      stdin.unshift(seen.subarray(matches ? GREETING.length : 0));
      resolve(matches);
    };
    stdin.on("data", read).once("end", () => resolve(false));
  });
}
