import { invalid, messageOf } from "@creel/shared";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";

/** Every manager keeps the spec in its log and in memory. */
const MAX_BYTES = 1 << 20;
const MAX_NETWORKS = 128;
const MAX_PORTS = 4096;
const MAX_CONSTRAINTS = 256;

/** Rejects a spec that is too large to store or to schedule. */
export function checkSpecLimits(spec: ServiceSpec): void {
  checkCount("networks", spec.task?.networks.length ?? 0, MAX_NETWORKS);
  checkCount("published ports", spec.endpoint?.ports.length ?? 0, MAX_PORTS);
  checkCount("constraints", spec.task?.placement?.constraints.length ?? 0, MAX_CONSTRAINTS);
  const bytes = encoded(spec).length;
  if (bytes > MAX_BYTES)
    throw invalid(
      `the service's specification has ${bytes} bytes, but the limit is ${MAX_BYTES}: move data to configs or volumes`,
    );
}

function checkCount(what: string, count: number, max: number): void {
  if (count > max) throw invalid(`a service can have at most ${max} ${what}, not ${count}`);
}

/** Encodes the spec, rejecting numbers that protobuf cannot represent. */
function encoded(spec: ServiceSpec): Uint8Array {
  try {
    const bytes = ServiceSpec.encode(spec).finish();
    ServiceSpec.decode(bytes);
    return bytes;
  } catch (error) {
    throw invalid(`a number in the service's specification is out of range: ${messageOf(error)}`);
  }
}
