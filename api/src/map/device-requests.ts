import { invalid } from "@creel/shared";
import type { DeviceRequestSchema } from "@creel/shared/api/container-config";
import type { Static } from "@creel/shared/api/schema";
import {
  ALL_DEVICES,
  countedNames,
  gpuKindOf,
  isDeviceName,
  matchKind,
  type NamedDevice,
  namesByKind,
} from "@creel/shared/devices";

type DeviceRequest = Static<typeof DeviceRequestSchema>;

/** Resolves `--device vendor/class=name` and `--gpus` to the full names of the node's devices. */
export function requestedDevices(requests: DeviceRequest[], devices: NamedDevice[]): string[] {
  const known = devices.map(({ kind, name }) => `${kind}=${name}`);
  const names = requests.flatMap((request) =>
    request.Driver === "cdi" ? (request.DeviceIDs ?? []) : gpusOf(request, devices, known),
  );
  const missing = names.filter((name) => !known.includes(name));
  if (missing.length === 0) return [...new Set(names)];
  const has = known.length > 0 ? `this node has ${known.slice(0, 20).join(", ")}` : "this node has none";
  throw invalid(`unresolvable CDI devices ${missing.join(", ")}: ${has}; creel info names damaged specs`);
}

function gpusOf(request: DeviceRequest, devices: NamedDevice[], known: string[]): string[] {
  const [driver, ids, capabilities] = [
    request.Driver ?? "",
    request.DeviceIDs ?? [],
    request.Capabilities ?? [],
  ];
  const isGpu = driver !== "" || capabilities.some((all) => all.includes("gpu"));
  const kind = isGpu
    ? matchKind(
        gpuKindOf(driver),
        devices.map((device) => device.kind),
      )
    : undefined;
  if (kind === undefined) {
    const wanted = capabilities.map((all) => `[${all.join(" ")}]`).join(" ");
    throw invalid(
      `could not select device driver "${driver}" with capabilities: [${wanted}]: this node has no CDI spec of such a GPU; for NVIDIA's, run nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml`,
    );
  }
  const count = request.Count ?? 0;
  if (ids.length > 0 && count !== 0) throw invalid("cannot set both Count and DeviceIDs on device request");
  if (ids.length > 0) return ids.map((id) => (isDeviceName(id) ? id : `${kind}=${id}`));
  if (count < 0 && known.includes(`${kind}=${ALL_DEVICES}`)) return [`${kind}=${ALL_DEVICES}`];
  const names = namesByKind(countedNames(devices))[kind]?.names ?? [];
  if (count > names.length)
    throw invalid(`${count} GPUs are requested, but this node has ${names.length} of ${kind}`);
  return names.slice(0, count < 0 ? undefined : count).map((name) => `${kind}=${name}`);
}
