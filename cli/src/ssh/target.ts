import { invalid } from "@creel/shared/errors";

/** An SSH destination. Omitted fields come from the user's ssh configuration. */
export interface SshTarget {
  host: string;
  user?: string;
  port?: number;
  /** The daemon's socket on that machine, if it is not the usual one. */
  socketPath?: string;
}

/** Where an installed creeld listens. */
export const NODE_SOCKET = "/run/creel/creel.sock";

// No part may start with a dash, which ssh would parse as an option, or contain shell metacharacters.
const TARGET = /^(?:ssh:\/\/)?(?:(\w[\w.@+-]*)@)?(\w[\w.-]*|\[[\da-f:.]+\])(?::(\d{1,5}))?(\/[\w./+@-]*)?$/i;

/** Parses `[ssh://][USER@]HOST[:PORT][/SOCKET]`. */
export function parseTarget(text: string): SshTarget {
  const [, user, host, port, path] = TARGET.exec(text) ?? [];
  if (host === undefined || Number(port) > 65_535 || Number(port) === 0) {
    // The text is not repeated if it may have a password.
    const what = /:[^/]*@/.test(text.replace("ssh://", "")) ? "an address with a password" : `"${text}"`;
    throw invalid(`ssh cannot connect to ${what}: use ssh://[USER@]HOST[:PORT]`);
  }
  return {
    host: host.replace(/^\[|\]$/g, ""),
    ...(user !== undefined && { user }),
    ...(port !== undefined && { port: Number(port) }),
    ...(path !== undefined && path !== "/" && { socketPath: path }),
  };
}

/** `USER@HOST:PORT`, as messages name a machine. */
export function targetName({ user, host, port }: SshTarget): string {
  return `${user ? `${user}@` : ""}${host.includes(":") ? `[${host}]` : host}${port ? `:${port}` : ""}`;
}

/** The address that contexts and `-H` take. */
export function targetUrl(target: SshTarget): string {
  return `ssh://${targetName(target)}${target.socketPath ?? ""}`;
}

/** The arguments that make `ssh` connect to a machine. */
export function targetArguments({ user, host, port }: SshTarget): string[] {
  return [...(user ? ["-l", user] : []), ...(port ? ["-p", String(port)] : []), "--", host];
}

/** Quotes a word for the machine's shell. */
export function quote(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}
