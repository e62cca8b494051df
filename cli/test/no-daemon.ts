/** A pattern for the hint that ends the error about a socket without a daemon. */
export const NO_DAEMON: string =
  process.platform === "linux" ? "is creeld running\\?" : "creeld runs on Linux: .*";
