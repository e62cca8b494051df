import type { GenericResource } from "@creel/shared/api/services";
import { ALL_DEVICES, gpuKindOf, isDeviceName } from "@creel/shared/devices";
import type { DeviceRequest, Service } from "../model.ts";

/** The devices that each task of a service reserves, as generic resources. */
export function reservedDevices({ gpus = [], deploy }: Service): GenericResource[] {
  return [...gpus, ...(deploy?.resources?.reservations?.devices ?? [])].flatMap(reserved);
}

function reserved({ driver = "", count = -1, device_ids = [] }: DeviceRequest): GenericResource[] {
  const kind = gpuKindOf(driver);
  const named = (id: string) => {
    const [Kind = "", Value = ""] = isDeviceName(id) ? id.split("=") : [kind, id];
    return { NamedResourceSpec: { Kind, Value } };
  };
  if (device_ids.length > 0) return device_ids.map(named);
  if (count < 0) return [named(ALL_DEVICES)];
  return count === 0 ? [] : [{ DiscreteResourceSpec: { Kind: kind, Value: count } }];
}
