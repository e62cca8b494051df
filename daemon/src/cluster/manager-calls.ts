import type { Duplex } from "node:stream";
import type { ClusterView, PlannedCluster, RoutesBackend } from "@creel/api";
import type { Manager, VolumeAdmin } from "@creel/manager";
import type { NodeCheck, Plan, Why } from "@creel/shared";
import type { AlertTest } from "@creel/shared/api/alerts";
import type { AlertReceiver } from "@creel/shared/gen/cluster/v1/alerts.ts";
import type { ControlReply, ControlRequest, TaskLogsRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { VolumeComparison, WantedVolume } from "@creel/shared/gen/cluster/v1/stack_resources.ts";

/** The calls of the API that are only passed on to this node's manager. */
export abstract class ManagerCalls {
  /** This node's manager, after waiting for one that is starting; throws if there is none. */
  protected abstract requireManager(): Promise<Manager>;

  async view(options: { linearizable?: boolean } = {}): Promise<ClusterView> {
    const manager = await this.requireManager();
    return options.linearizable ? manager.linearizableView() : manager.view();
  }

  async control(request: ControlRequest): Promise<ControlReply> {
    return (await this.requireManager()).control(request);
  }

  async plan(change: (planned: PlannedCluster) => Promise<void>): Promise<Plan> {
    const manager = await this.requireManager();
    return await manager.plan((planned) =>
      change({ view: async () => planned.view(), control: async (request) => planned.control(request) }),
    );
  }

  async why(kind: Why["kind"], id: string): Promise<Why> {
    return await (await this.requireManager()).why(kind, id);
  }

  async monitor(): Promise<Manager["monitor"]> {
    return (await this.requireManager()).monitor;
  }

  async testReceivers(receivers: AlertReceiver[]): Promise<AlertTest[]> {
    return await (await this.requireManager()).alerts.test(receivers);
  }

  async routes(): Promise<RoutesBackend> {
    return await (await this.requireManager()).routes();
  }

  async volumeAdmin(): Promise<VolumeAdmin> {
    return (await this.requireManager()).volumeAdmin;
  }

  async *taskLogs(
    request: TaskLogsRequest,
    signal: AbortSignal,
  ): AsyncGenerator<{ data: Uint8Array; raw: boolean }> {
    yield* (await this.requireManager()).taskLogs(request, signal);
  }

  async findPaths(paths: string[]): Promise<Map<string, string[]>> {
    return await (await this.requireManager()).findPaths(paths);
  }

  async compareVolumes(volumes: WantedVolume[]): Promise<Map<string, VolumeComparison[]>> {
    return await (await this.requireManager()).compareVolumes(volumes);
  }

  async connectToVolume(nodeId: string, volume: string): Promise<Duplex> {
    return (await this.requireManager()).connectToVolume(nodeId, volume);
  }

  async connectToTask(taskId: string): Promise<Duplex> {
    return (await this.requireManager()).connectToTask(taskId);
  }

  async tryPaths(): Promise<NodeCheck[]> {
    return await (await this.requireManager()).tryPaths();
  }
}
