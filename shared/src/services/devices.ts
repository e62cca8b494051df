// Devices of the Container Device Interface (CDI). A kind is `vendor/class`, a device `vendor/class=name`. Nodes offer them to
// the scheduler as named generic resources of their kind.

/** The kind by which a service reserves GPUs of any vendor. */
export const ANY_GPU = "*/gpu";
/** The name that stands for all devices of a kind. */
export const ALL_DEVICES = "all";

/** Whether a text is a device's full name, such as `nvidia.com/gpu=0`. */
export function isDeviceName(text: string): boolean {
  return /^[a-zA-Z][\w.-]*\/[a-zA-Z][\w.-]*=[a-zA-Z0-9][\w.:-]*$/.test(text);
}

/** Whether a generic resource kind is a CDI device kind. */
export function isDeviceKind(kind: string): boolean {
  return kind.includes("/");
}

/** Maps Docker's GPU `driver` to a CDI kind: `nvidia` is `nvidia.com/gpu`. */
export function gpuKindOf(driver: string): string {
  return driver === "" ? ANY_GPU : `${driver.includes(".") ? driver : `${driver}.com`}/gpu`;
}

/** Resolves a requested kind against a node's `kinds`. For {@link ANY_GPU}, NVIDIA is preferred. */
export function matchKind(wanted: string, kinds: string[]): string | undefined {
  if (wanted !== ANY_GPU) return kinds.find((kind) => kind === wanted);
  return (
    kinds.find((kind) => kind === "nvidia.com/gpu") ?? kinds.filter((kind) => kind.endsWith("/gpu")).sort()[0]
  );
}

/** A device in a node's specs. */
export interface NamedDevice {
  kind: string;
  name: string;
  /** Its device files on the node, sorted. */
  paths: string[];
}

/**
 * Maps each full device name to the canonical name under which the device is counted. CDI specs list one device under several
 * names: its index, its UUID, and `all`, which is omitted here.
 */
export function countedNames(devices: NamedDevice[]): Record<string, string> {
  const firsts = new Map<string, string>();
  const single = devices.filter(({ name }) => name !== ALL_DEVICES);
  const sorted = single.sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  return Object.fromEntries(
    sorted.map(({ kind, name, paths }) => {
      const key = JSON.stringify([kind, paths.length > 0 ? paths : name]);
      const first = firsts.get(key) ?? name;
      firsts.set(key, first);
      return [`${kind}=${name}`, first];
    }),
  );
}

/** The names of each kind's devices, each device once. */
export function namesByKind(counted: Record<string, string>): Record<string, { names: string[] }> {
  const kinds: Record<string, { names: string[] }> = {};
  for (const [full, name] of Object.entries(counted)) {
    const kind = full.slice(0, full.indexOf("="));
    kinds[kind] ??= { names: [] };
    if (full === `${kind}=${name}`) kinds[kind].names.push(name);
  }
  return kinds;
}
