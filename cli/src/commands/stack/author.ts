import { hostname, userInfo } from "node:os";

/** Who deploys, for a daemon that does not know. */
export function author(): string {
  try {
    return `${process.env.SUDO_USER || userInfo().username}@${hostname()}`.slice(0, 200);
  } catch {
    // a user without a name, as in some containers
    return hostname();
  }
}
