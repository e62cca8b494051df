import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { World } from "../world.ts";

/** Describes a machine whose published ports or virtual IPs lead to a task of another service, if there is one. */
export function wrongService(world: World): string | undefined {
  const view = world.view();
  if (!view) return undefined;
  const owners = new Map<string, string>();
  for (const task of view.records()) {
    if (task.state !== TaskState.TASK_STATE_RUNNING) continue;
    for (const { networkId, address } of task.attachments())
      owners.set(`${networkId} ${address}`, task.serviceId);
  }
  for (const { name, engine } of world.machines) {
    for (const [networkId, balancers] of engine.balancers)
      for (const { id: serviceId, vip, backends } of balancers.values()) {
        const isWrong = (address: string) =>
          (owners.get(`${networkId} ${address}`) ?? serviceId) !== serviceId;
        const wrong = vip === "" ? undefined : backends.find(({ address }) => isWrong(address));
        if (wrong)
          return `${name} sends connections for ${serviceId} to ${wrong.address}, which another service has`;
      }
  }
  return undefined;
}
