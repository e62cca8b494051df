import { once } from "node:events";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { DEFAULT } from "../../config/contexts.ts";
import type { Context } from "../../context.ts";
import { dial } from "../../rest/dial.ts";
import { resolveHost } from "../../rest/host.ts";
import { GREETING, serveTunnel } from "../../ssh/tunnel.ts";

/**
 * `creel system dial-stdio`: relays stdin and stdout to the daemon. `docker` and `creel` run it remotely for `ssh://`
 * addresses.
 */
export function dialStdio(command: Command, bind: Bind): void {
  command.action(bind(relay));
  examples(command, "creel system dial-stdio");
}

async function relay({ globalOptions: global }: Context): Promise<void> {
  const { stdin, stdout } = process;
  // Over SSH, connect to this machine's daemon regardless of the login user's current context.
  const usesLocalDaemon =
    process.env.SSH_CONNECTION && global.host === undefined && global.context === undefined;
  const host = resolveHost(usesLocalDaemon ? { ...global, context: DEFAULT } : global);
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

/** Returns whether stdin starts with the tunnel greeting. All other bytes read are pushed back. */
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
