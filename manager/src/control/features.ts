// The one place that refuses a request because of the nodes' releases.

import { CreelError } from "@creel/shared";
import { type Feature, isEnabled, isTooOld, SERVICE_FEATURES } from "@creel/shared/features";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { tooOldError } from "@creel/shared/version";
import { nodesToUpgrade } from "../state/cluster-version.ts";
import { isReady, type StoreView } from "../state/store/mod.ts";

/** Rejects a request that the cluster's version does not support. `needs`: the feature that introduced its kind. */
export function checkFeatures(
  request: ControlRequest,
  view: StoreView,
  needs?: Feature,
  serviceFeatures: readonly Feature[] = SERVICE_FEATURES,
): void {
  checkLeaderRelease(request, view);
  const added = serviceFeatures.filter((feature) => addsOption(request, view, feature));
  requireFeatures([...(needs ? [needs] : []), ...added], view);
}

/** Throws `nodes_outdated`, which names the nodes to upgrade, if one of the features is off. */
export function requireFeatures(features: Feature[], view: StoreView): void {
  const missing = features.find((feature) => !isEnabled(feature, view));
  if (!missing) return;
  const nodes = nodesToUpgrade(view).map(hostnameOf).sort().join(", ");
  // The leader raises the version in its next round.
  if (nodes === "") throw new CreelError("out_of_sequence");
  throw new CreelError("nodes_outdated", { what: missing.what, nodes });
}

/**
 * A manager that was upgraded by hand can follow a leader of an unsupported release, which would ignore parts of its requests. Only
 * such a leader keeps nodes ready that are too old. Changes of nodes stay possible, so that the operator can demote or remove one.
 */
function checkLeaderRelease({ kind }: ControlRequest, view: StoreView): void {
  if (kind?.$case === "updateNode" || kind?.$case === "removeNode") return;
  const old = view.nodes().filter((node) => node.manager && isReady(node) && isTooOld(node, view));
  if (old.length > 0) throw tooOldError(old.map(hostnameOf));
}

/** Whether the request gives a service the option. One that has it already may keep it: the previous release stored it without effect. */
function addsOption({ kind }: ControlRequest, view: StoreView, { service: uses }: Feature): boolean {
  const adds = (spec: ServiceSpec | undefined, existing: Service | undefined): boolean =>
    Boolean(spec && uses?.(spec) && !(existing && uses(existing.spec)));
  switch (kind?.$case) {
    case "createService":
      return adds(kind.value.spec, undefined);
    case "updateService":
      return !kind.value.rollback && adds(kind.value.spec, view.service(kind.value.id));
    case "deploy":
      return (kind.value.content?.services ?? []).some(({ spec }) =>
        adds(spec, view.serviceByName(spec.name)),
      );
    default:
      return false;
  }
}
