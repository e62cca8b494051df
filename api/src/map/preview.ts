import type { OpenPreviewBody, Preview, PreviewSettings, ProjectStack } from "@creel/shared/api/previews";
import { toCommit } from "@creel/shared/commit";
import { NodeState, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { OpenPreview, Preview as StoredPreview } from "@creel/shared/gen/cluster/v1/previews.ts";
import { Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { WithMeta } from "@creel/shared/kind";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { deploymentsOf, hasEnded } from "@creel/shared/kinds/deployment";
import { expiryOf, PREVIEWS, previewLimits, previewOf, previewSettings } from "@creel/shared/kinds/previews";
import { isStablyAsleep } from "@creel/shared/kinds/sleep";
import { STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { hostnameOf } from "@creel/shared/node-name";
import { addressesOf, policyOf } from "@creel/shared/policy";
import { STACK_LABEL } from "@creel/shared/stack";
import type { ClusterView } from "../backend/backend.ts";
import { fromMillis } from "../http/time.ts";

type ServicesByStack = Map<string | undefined, Service[]>;

/** The request that makes a stack a preview. */
export function fromOpenPreview(stack: string, body: OpenPreviewBody): OpenPreview {
  return {
    stack,
    name: body.Name,
    prefix: body.Prefix,
    lifetime: Math.ceil((body.Lifetime ?? 0) / 1e6),
    repositories: body.Repositories ?? [],
    copyFrom: body.CopyFrom ?? "",
    mustExist: body.MustExist || undefined,
  };
}

const byStack = (view: ClusterView): ServicesByStack =>
  Map.groupBy(view.services(), ({ spec }) => spec.labels[STACK_LABEL]);

/** All previews, by their stacks' names. */
export function toPreviews(view: ClusterView): Preview[] {
  const services = byStack(view);
  return view
    .of(PREVIEWS)
    .list()
    .sort((a, b) => (a.id < b.id ? -1 : 1))
    .map((preview) => toPreview(view, preview, services.get(preview.id) ?? []));
}

function toPreview(view: ClusterView, preview: WithMeta<StoredPreview>, services: Service[]): Preview {
  const { id, name, prefix, meta, nodes } = preview;
  return {
    Project: view.of(STACK_RECORDS).get(id)?.source?.project ?? prefix,
    Name: name,
    ...deployedAs(view, id, services),
    Prefix: prefix,
    CreatedAt: fromMillis(meta.createdAt),
    ExpiresAt: fromMillis(expiryOf(view, preview)),
    State: stateOf(view, preview, services),
    Remains: Object.entries(nodes).flatMap(([nodeId, obstacle]) => {
      const node = view.node(nodeId);
      if (!node) return [];
      const Down = node.status?.state === NodeState.NODE_STATE_DOWN;
      return { Node: hostnameOf(node), Down, Obstacle: obstacle || undefined };
    }),
  };
}

function stateOf(view: ClusterView, preview: StoredPreview, services: Service[]): Preview["State"] {
  if (preview.state === "removing") return "removing";
  const last = deploymentsOf(view, preview.id).at(-1);
  const copy = view.of(OPERATIONS).get(preview.copyOperation);
  if (last && !hasEnded(last)) return copy && copy.phase < Phase.PHASE_SUCCEEDED ? "copying" : "deploying";
  if (last?.state === "failed") return "failed";
  if (services.length === 0) return "empty";
  const sites = services.filter(({ spec }) => addressesOf(policyOf(spec).routes).length > 0);
  const sleeps = (service: Service) => isStablyAsleep(view, service);
  return sites.length > 0 && sites.every(sleeps) ? "asleep" : "deployed";
}

function deployedAs(view: ClusterView, stack: string, services: Service[]) {
  const last = deploymentsOf(view, stack).findLast(({ state }) => state === "completed");
  return {
    Stack: stack,
    Addresses: addressesOf(services.flatMap(({ spec }) => policyOf(spec).routes)),
    Commit: toCommit(last?.commit),
    DeployedAt: last && fromMillis(last.endedAt),
  };
}

/** The environments that have services, and then the previews. With `only`: that stack, even without services. */
export function toProjectStacks(view: ClusterView, only?: string): ProjectStack[] {
  const services = byStack(view);
  const environments = view
    .of(STACK_RECORDS)
    .list()
    .flatMap(({ id, source, meta }): ProjectStack[] => {
      const own = services.get(id) ?? (id === only ? [] : undefined);
      if (!own || !source?.project || !source.environment || previewOf(view, id)) return [];
      const CreatedAt = fromMillis(meta.createdAt);
      return [{ Project: source.project, Name: source.environment, ...deployedAs(view, id, own), CreatedAt }];
    });
  return [...environments.sort((a, b) => (a.Name < b.Name ? -1 : 1)), ...toPreviews(view)].filter(
    ({ Stack }) => Stack === (only ?? Stack),
  );
}

/** The settings, with defaults filled in. */
export function toPreviewSettings(view: ClusterView): PreviewSettings {
  const [limits, { reserved, copies }] = [previewLimits(view), previewSettings(view)];
  return {
    MaxPreviews: limits.maxPreviews,
    MaxTasks: limits.maxTasks,
    MemoryBytes: limits.memory,
    NanoCPUs: limits.nanoCpus,
    MaxLifetime: limits.maxLifetime * 1e6,
    Reserved: reserved,
    Copies: copies.map(({ prefix, stack }) => ({ Prefix: prefix, Stack: stack })),
  };
}
