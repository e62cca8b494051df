/** Converts a `uname -m` machine name to Go's architecture name (GOARCH), which Docker uses. */
export function goArchitecture(machine: string): string {
  return { x86_64: "amd64", aarch64: "arm64", armv7l: "arm" }[machine] ?? machine;
}
