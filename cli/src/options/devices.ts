import type { DeviceRequestSchema } from "@creel/shared/api/container-config";
import type { Static } from "@creel/shared/api/schema";
import { isDeviceName } from "@creel/shared/devices";
import { invalid } from "@creel/shared/errors";

type DeviceRequest = Static<typeof DeviceRequestSchema>;

/** The requests for `--gpus`, and for those of `--device` that are CDI devices; undefined if there are none. */
export function deviceRequests(devices: string[], gpus: string | undefined): DeviceRequest[] | undefined {
  const DeviceIDs = devices.filter(isDeviceName);
  const requests = [
    ...(gpus === undefined ? [] : [parseGpus(gpus)]),
    ...(DeviceIDs.length > 0 ? [{ Driver: "cdi", Count: 0, DeviceIDs }] : []),
  ];
  return requests.length > 0 ? requests : undefined;
}

/** Parses `all`, `2` or `device=0,1`, optionally with `driver=` and `capabilities=`. Docker's CSV quotes are ignored. */
function parseGpus(text: string): DeviceRequest {
  const invalidGpus = () =>
    invalid(`invalid argument "${text}" for "--gpus" flag: use all, a number, or device=ID[,ID]`);
  const fields = new Map<string, string[]>();
  let name = "count";
  for (const word of text.replaceAll('"', "").split(",")) {
    const at = word.indexOf("=");
    if (at >= 0) name = word.slice(0, at);
    if (!["count", "device", "driver", "capabilities"].includes(name)) throw invalidGpus();
    fields.set(name, [...(fields.get(name) ?? []), word.slice(at + 1)]);
  }
  const count = fields.get("count")?.join() ?? (fields.has("device") ? "0" : "1");
  if (!/^(all|-1|\d{1,6})$/.test(count)) throw invalidGpus();
  return {
    Driver: fields.get("driver")?.[0] ?? "",
    Count: count === "all" ? -1 : Number(count),
    DeviceIDs: fields.get("device") ?? null,
    Capabilities: [[...(fields.get("capabilities") ?? []), "gpu"]],
  };
}
