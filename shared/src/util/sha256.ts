/** The SHA-256 digest in hexadecimal. An import of node:crypto would slow down the start of each `creel` command. */
export function sha256Hex(data: string | Uint8Array): string {
  return process.getBuiltinModule("node:crypto").hash("sha256", data, "hex");
}
