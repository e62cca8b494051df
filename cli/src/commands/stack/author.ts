import { hostname, userInfo } from "node:os";

/** The local `user@host`, recorded as the author when the daemon cannot identify the caller. */
export function author(): string {
  try {
    return `${process.env.SUDO_USER || userInfo().username}@${hostname()}`.slice(0, 200);
  } catch {
    // The UID has no user name, as in some containers.
    return hostname();
  }
}
