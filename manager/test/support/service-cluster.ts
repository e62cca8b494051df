import assert from "node:assert/strict";
import type { UpdateService } from "@creel/shared/gen/cluster/v1/control.ts";
import { type Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { replicasIn, withReplicas } from "../../src/state/feature-state/scaling-rule.ts";
import type { TaskRecord } from "../../src/state/store/mod.ts";
import { ListeningCluster } from "./listening-cluster.ts";

type Spec = NonNullable<Parameters<typeof ServiceSpec.fromPartial>[0]>;

/** The nodes a, b and c, with the service `web`, which is changed by requests as from `service update`. */
export class ServiceCluster extends ListeningCluster {
  get web(): Service {
    return this.view.serviceByName("web") ?? assert.fail("there is no service");
  }

  get serving(): TaskRecord[] {
    return this.live(this.web.id);
  }

  get ids(): string[] {
    return this.serving.map(({ id }) => id).sort();
  }

  /** The update's state, and the images that run. */
  get state(): string {
    const images = this.serving.map(({ spec }) => spec.container.image);
    return `${this.web.updateStatus?.state}: ${images.sort().join(" ")}`;
  }

  create(replicas: number, { task, ...more }: Spec = {}): this {
    const spec = ServiceSpec.fromPartial({
      name: "web",
      mode: { $case: "replicated", value: { replicas } },
      task: { ...task, container: { image: "v1", ...task?.container } },
      ...more,
    });
    this.request("createService", { spec });
    this.run(20_000);
    return this;
  }

  /** Each given field replaces that of the spec, of its task or of its container. */
  update({ task, ...more }: Spec, ms = 60_000): void {
    const { spec } = this.web;
    const container = { ...spec.task.container, ...task?.container };
    this.#send(ServiceSpec.fromPartial({ ...spec, ...more, task: { ...spec.task, ...task, container } }), ms);
  }

  setImage(image: string, ms?: number): void {
    this.update({ task: { container: { image } } }, ms);
  }

  scale(replicas: number, ms = 20_000): void {
    this.#send(withReplicas(this.web.spec, replicas), ms);
  }

  #send(spec: ServiceSpec, ms: number): void {
    const { id, meta, spec: before } = this.web;
    const replicas: UpdateService["replicas"] = replicasIn(spec) === replicasIn(before) ? "kept" : "set";
    this.request("updateService", { id, version: meta?.version, spec, rollback: false, replicas });
    this.run(ms);
  }
}
