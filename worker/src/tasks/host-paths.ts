import { CreelError } from "@creel/shared";
import type { DiskRate, RunOptions } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { type BlkioDevice, type ContainerSpec, Mount } from "@creel/shared/gen/engine/v1/container.ts";
import type { HostPaths } from "../dependencies.ts";

/** Adds the node-specific options to a spec: the API socket mount, and I/O limits for the block devices that exist here. */
export function withHostPaths(
  spec: ContainerSpec,
  options: RunOptions | undefined,
  host: HostPaths | undefined,
): ContainerSpec {
  if (!options) return spec;
  if (options.apiSocket && !host?.apiSocket)
    throw new CreelError("unsupported", {
      message: "use_api_socket: creeld has no UNIX socket on this node",
    });
  const socket = Mount.fromPartial({ type: "bind", source: host?.apiSocket, target: "/var/run/docker.sock" });
  const needsSocket = options.apiSocket && !spec.mounts.some(({ target }) => target === socket.target);
  const limits = (disks: DiskRate[]): BlkioDevice[] =>
    disks.filter(({ path }) => host?.isDisk(path)).map(({ path, rate }) => ({ path, value: rate }));
  return {
    ...spec,
    mounts: needsSocket ? [...spec.mounts, socket] : spec.mounts,
    resources: {
      ...spec.resources!,
      blkioWeightDevices: limits(
        options.blkioWeightDevice.map(({ path, weight }) => ({ path, rate: weight })),
      ),
      blkioReadBps: limits(options.blkioDeviceReadBps),
      blkioWriteBps: limits(options.blkioDeviceWriteBps),
      blkioReadIops: limits(options.blkioDeviceReadIOps),
      blkioWriteIops: limits(options.blkioDeviceWriteIOps),
    },
  };
}
