// Answers the REST API's questions about Docker.

import { CreelError, invalid } from "@creel/shared";
import type { DockerProject } from "@creel/shared/api/docker";
import type { DockerQuery, MigrationPlan } from "@creel/shared/gen/cluster/v1/docker.ts";
import { FromDocker } from "@creel/shared/gen/cluster/v1/docker.ts";
import {
  NetworkSpec,
  type Node,
  SecretSpec,
  type ServiceSpec,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { StackContent, StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf, deploymentsOf } from "@creel/shared/kinds/deployment";
import { DOCKER_ORIGINS } from "@creel/shared/kinds/docker";
import { factsIn } from "@creel/shared/service-facts";
import type { ManagerParts } from "../feature.ts";
import { checkNotMigrating, migrationOf } from "../stacks/migrations.ts";
import { type StoreView, stackOf } from "../store/mod.ts";
import { planCertificates, servedCertificates } from "./certificates.ts";
import { type DockerNotices, guardQuery, judgeDeployment } from "./guard.ts";
import { askDocker, type Surveys, surveyNodes } from "./nodes.ts";
import { planReturn } from "./plan/back.ts";
import { volumeNames } from "./plan/data.ts";
import { Draft, nameInDocker, replicasIn } from "./plan/draft.ts";
import { planMigration } from "./plan/forward.ts";
import { labelsFor } from "./plan/settings.ts";

/** A migration's plan, with its texts. */
export type PlannedMigration = Pick<Draft, "plan" | "lines" | "risks" | "blockers">;

type Source = Pick<FromDocker, "project" | "nodeId">;

/** The feature's object on each manager. */
export class DockerAdmin {
  readonly #parts: ManagerParts;

  constructor(parts: ManagerParts) {
    this.#parts = parts;
  }

  get #view(): StoreView {
    return this.#parts.replica.view();
  }

  /** For a plain deployment. Throws if it would be the second writer of a database. */
  async check(stack: string, specs: ServiceSpec[]): Promise<DockerNotices> {
    const query = guardQuery(this.#view, stack, specs);
    return query
      ? judgeDeployment(this.#view, stack, specs, await this.survey("", query))
      : { data: [], warnings: [] };
  }

  async project(stack: string, { project, nodeId }: Source): Promise<DockerProject> {
    const view = this.#view;
    const Procedure = migrationOf(view, stack)?.id;
    const Migrated =
      view.of(DOCKER_ORIGINS).get(stack)?.returned === false &&
      view.services().some((each) => stackOf(each) === stack) &&
      deploymentsOf(view, stack).some(({ state }) => state === "completed");
    const replicas =
      Procedure || Migrated ? [] : replicasIn(await this.survey(nodeId, { project, details: true }));
    const Replicas = replicas.map((each) => ({
      Service: each.service,
      NodeID: each.nodeId,
      Image: each.imageId && each.image,
      ImageVolumes: each.imageVolumes,
      Binds: each.mounts
        .filter(({ volume }) => !volume)
        .map(({ path, target, digest }) => ({ Source: path, Target: target, Digest: digest })),
    }));
    return { Replicas, Procedure, Migrated };
  }

  async planMigration(stack: string, content: StackContent, source: FromDocker): Promise<PlannedMigration> {
    const { peers, clock } = this.#parts;
    const draft = planMigration(await this.#draft(stack, content, source));
    planCertificates(draft, await servedCertificates(peers, draft.view, draft.plan, clock.now()));
    return draft;
  }

  /** The project and node default to those that the stack has come from. */
  async planReturn(stack: string, given: Source): Promise<PlannedMigration> {
    const view = this.#view;
    const deployed = contentOf(view, deploymentsOf(view, stack).at(-1)?.content ?? "").services;
    const services = view
      .services()
      .filter((each) => stackOf(each) === stack && factsIn(each.spec.labels).runOf === undefined)
      .map(({ spec }) =>
        StackService.fromPartial({ ...deployed.find((each) => each.spec.name === spec.name), spec }),
      );
    if (services.length === 0)
      throw invalid(`stack ${stack} is not deployed: to take its data to Docker, first run creel up`);
    const origin = view.of(DOCKER_ORIGINS).get(stack)?.plan;
    const source = FromDocker.fromPartial({
      project: given.project || origin?.source.project || stack,
      nodeId: given.nodeId || origin?.source.nodeId,
      services: Object.fromEntries(
        services.map(({ spec: { name } }) => [
          name,
          origin?.source.services[name] ?? name.slice(stack.length + 1),
        ]),
      ),
    });
    const earlier = origin?.volumes.map(({ path }) => path.split("/").at(-2) ?? "");
    return planReturn(await this.#draft(stack, StackContent.fromPartial({ services }), source, earlier));
  }

  /** Creates the secrets, configs, networks and node labels that the deployment refers to. */
  async importObjects(plan: MigrationPlan): Promise<void> {
    const { peers, control } = this.#parts;
    for (const value of plan.files) {
      const { data, templating } = await askDocker(peers, this.#node(value.nodeId), {
        $case: "readFile",
        value,
      });
      const spec = SecretSpec.fromPartial({
        name: value.name,
        templating: templating ? { name: templating } : undefined,
      });
      await control({
        kind: { $case: value.kind === "secret" ? "createSecret" : "createConfig", value: { spec, data } },
      });
    }
    for (const name of plan.networks)
      await control({
        kind: {
          $case: "createNetwork",
          value: { spec: NetworkSpec.fromPartial({ name, driver: "overlay", attachable: true }) },
        },
      });
    for (const id of new Set(plan.labels.map(({ nodeId }) => nodeId))) {
      const { spec, meta } = this.#node(id);
      const labels = { ...labelsFor(plan, id), ...spec.labels };
      await control({
        kind: { $case: "updateNode", value: { id, version: meta?.version ?? 0, spec: { ...spec, labels } } },
      });
    }
  }

  #node(id: string): Node {
    const node = this.#view.node(id);
    if (!node) throw new CreelError("no_such_node", { id });
    return node;
  }

  async #draft(
    stack: string,
    content: StackContent,
    source: FromDocker,
    moreVolumes: string[] = [],
  ): Promise<Draft> {
    checkNotMigrating(this.#view, stack);
    const specs = content.services.map(({ spec }) => spec);
    const volumes = [
      ...volumeNames(specs).flatMap((name) => [name, nameInDocker(name, stack, source)]),
      ...moreVolumes,
    ];
    const query = {
      ...guardQuery(this.#view, stack, specs),
      project: source.project,
      volumes,
      details: true,
    };
    return new Draft(this.#view, stack, content, source, await this.survey(source.nodeId, query));
  }

  survey(nodeId: string, query: Partial<DockerQuery>): Promise<Surveys> {
    return surveyNodes(
      this.#parts.peers,
      nodeId ? [this.#node(nodeId)] : this.#view.nodes(),
      query,
      this.#parts.stopped,
    );
  }
}
