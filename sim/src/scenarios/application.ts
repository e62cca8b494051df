import type { AlertMessage } from "@creel/shared/api/alerts";
import { AlertReceiver } from "@creel/shared/gen/cluster/v1/alerts.ts";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { type NodeRole, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { ALERT_RECEIVERS } from "@creel/shared/kinds/alerts";
import { StopChecker } from "../checks/stop-checker.ts";
import type { Machine } from "../machine.ts";
import { type Size, World } from "../world.ts";

/** The default heartbeat period, which the documented alert delays assume. */
const HEARTBEAT_MS = 5_000;
const WEB_REPLICAS = 6;

/**
 * A cluster with an alert receiver, `web` and a global `agent`. One machine also runs a database and a scheduled
 * job.
 */
export class Application {
  readonly world: World;
  /** The machine of the database and the job. */
  readonly home: Machine;

  private constructor(world: World, home: Machine) {
    this.world = world;
    this.home = home;
  }

  static async start(seed: number, size: Size, chooseHome: (world: World) => Machine): Promise<Application> {
    const world = new World(seed, size, HEARTBEAT_MS);
    await world.setUp();
    new StopChecker(world);
    const application = new Application(world, chooseHome(world));
    const placement = { constraints: [`node.hostname==${application.home.name}`] };
    const mounts = [{ type: "volume", source: "data", target: "/data" }];
    const replicated = (replicas: number) => ({ $case: "replicated", value: { replicas } }) as const;
    const specs: Parameters<typeof ServiceSpec.fromPartial>[0][] = [
      { name: "db", task: { container: { image: "db:1", mounts }, placement }, mode: replicated(1) },
      { name: "web", task: { container: { image: "web:1" } }, mode: replicated(WEB_REPLICAS) },
      { name: "agent", task: { container: { image: "agent:1" } }, mode: { $case: "global", value: {} } },
      {
        name: "report",
        labels: { "creel.schedule": "0 0 29 2 *" },
        task: { container: { image: "report:1" }, placement },
        mode: { $case: "replicatedJob", value: { totalCompletions: 1, maxConcurrent: 1 } },
      },
    ];
    for (const spec of specs)
      await application.control({ $case: "createService", value: { spec: ServiceSpec.fromPartial(spec) } });
    await application.control({ $case: "runJob", value: world.view()?.serviceByName("report")?.id ?? "" });
    const receiver = AlertReceiver.fromPartial({ id: "ops", url: "http://ops.example/", format: "json" });
    await application.control(write([ALERT_RECEIVERS.put(receiver)]).kind);
    await world.advance(30_000);
    if (application.containers(/./).length !== WEB_REPLICAS + world.machines.length + 2)
      world.fail("the application does not start");
    return application;
  }

  /** Sends the request to the leader, once there is one. */
  async control(kind: NonNullable<ControlRequest["kind"]>): Promise<void> {
    await this.world.advance(30_000, () => this.world.leader() !== undefined);
    const reply = this.world.leader()?.control({ kind });
    if (!reply || !(await this.world.waitFor(reply, 30_000))) this.world.fail(`no answer to ${kind.$case}`);
  }

  async setRole({ id }: Machine, role: NodeRole): Promise<void> {
    await this.world.advance(30_000, () => this.world.leader() !== undefined);
    const { meta, spec } = this.world.view()?.node(id) ?? {};
    const value = { id, version: meta?.version ?? 0, spec: spec && { ...spec, role } };
    await this.control({ $case: "updateNode", value });
  }

  /** The ids of the running containers whose names match, on these machines. */
  containers(name: RegExp, machines = this.world.machines): string[] {
    return machines
      .flatMap(({ engine }) => [...engine.containers.values()])
      .filter((container) => container.state?.status === "running" && name.test(container.name))
      .map(({ id }) => id);
  }

  /** The summaries and causes of the alerts that have fired. */
  alerts(): string[] {
    return this.world.webhookBodies
      .flatMap((body) => (JSON.parse(body) as AlertMessage).Alerts)
      .filter(({ State }) => State === "firing")
      .map(({ Summary, Causes }) => [Summary, ...Causes].join("\n"));
  }

  /** The summaries of the leader's problems that are not pending. */
  problems(): string[] {
    const detected = this.world.leader()?.monitor.health().problems;
    return (
      detected?.filter(({ Severity }) => Severity !== "pending").map(({ Summary }) => Summary) ?? [
        "no leader",
      ]
    );
  }
}
