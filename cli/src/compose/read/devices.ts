import { ALL_DEVICES, isDeviceName } from "@creel/shared/devices";
import type { DeviceRequest } from "../model.ts";
import {
  integer,
  isText,
  keyValueMap,
  list,
  object,
  oneOf,
  type Reader,
  scalarText,
  text,
} from "./schema.ts";

const count: Reader<number> = (node, scope) =>
  isText(node) && node.value === ALL_DEVICES ? -1 : integer(-1)(node, scope);

const fields = object<DeviceRequest>({
  driver: text,
  count,
  device_ids: list(scalarText),
  capabilities: list(text),
  // Accepted but unused: the device's own spec defines its setup.
  options: keyValueMap(""),
});

const request: Reader<DeviceRequest> = (node, scope) => {
  const value = fields(node, scope);
  if (!value) return undefined;
  const { driver, device_ids = [], capabilities = ["gpu"] } = value;
  if (value.count !== undefined && device_ids.length > 0)
    return scope.fail(node, "has both count and device_ids: keep one");
  if (driver === "cdi" && (device_ids.length === 0 || !device_ids.every(isDeviceName)))
    return scope.fail(node, "needs device_ids of the form VENDOR/CLASS=NAME");
  if (!driver && !capabilities.includes("gpu"))
    return scope.fail(
      node,
      "is not a GPU: name the device with driver: cdi and device_ids: [VENDOR/CLASS=NAME]",
    );
  return value;
};

/** `deploy.resources.reservations.devices` */
export const deviceRequests: Reader<DeviceRequest[]> = list(request);

/** The key `gpus`: a list of device requests, or `all`. */
export const gpus: Reader<DeviceRequest[]> = (node, scope) => {
  if (node.kind === "list") return deviceRequests(node, scope);
  return oneOf(ALL_DEVICES)(node, scope) ? [{ count: -1 }] : undefined;
};
