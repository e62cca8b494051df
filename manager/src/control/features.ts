// The one place that refuses a request because of the nodes' releases.

import { CreelError } from "@creel/shared";
import {
  CANARIES,
  type Feature,
  featuresOfService,
  isEnabled,
  isTooOld,
  KEPT_VALUES,
} from "@creel/shared/features";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { tooOldError } from "@creel/shared/version";
import { nodesToUpgrade } from "../state/cluster-version.ts";
import { isReady, type StoreView } from "../state/store/mod.ts";

/** Rejects a request that the cluster's version does not support. `needs`: the feature that introduced its kind. */
export function checkFeatures(request: ControlRequest, view: StoreView, needs?: Feature): void {
  checkLeaderRelease(request, view);
  requireFeatures([...(needs ? [needs] : []), ...featuresOfRequest(request, view)], view);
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

function featuresOfRequest({ kind }: ControlRequest, view: StoreView): Feature[] {
  switch (kind?.$case) {
    case "createService":
      return added(kind.value.spec, undefined);
    case "updateService":
      return kind.value.rollback ? [] : added(kind.value.spec, view.service(kind.value.id));
    case "deploy":
      if (kind.value.rollbackValues === "keep") return [KEPT_VALUES];
      return [
        ...(kind.value.canaryPercent === undefined ? [] : [CANARIES]),
        ...(kind.value.content?.services ?? []).flatMap(({ spec }) =>
          added(spec, view.serviceByName(spec.name)),
        ),
      ];
    default:
      return [];
  }
}

/** The features that the spec uses and the existing service does not. The previous release may have stored it without effect. */
function added(spec: ServiceSpec | undefined, existing: Service | undefined): Feature[] {
  const before = featuresOfService(existing?.spec);
  return featuresOfService(spec).filter((feature) => !before.includes(feature));
}
