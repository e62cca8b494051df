import { levelOf } from "@creel/shared/features";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";

/** The first level whose nodes report `VolumeFacts.setAside`. */
const REPORTING_LEVEL = 7;
const SET_ASIDE = /^(.+)\.(?:replaced-\d{8}-\d{6}(?:-\d+)?|standby-[\da-f]{12})$/;

/** The volumes that a node has set aside, with their originals. Until 0.7.0, only their names show that. */
export function setAsideOn(node: Node): Record<string, string> {
  const { volumes = [], volumeFacts } = node.description ?? {};
  if (levelOf(node) >= REPORTING_LEVEL) return volumeFacts?.setAside ?? {};
  return Object.fromEntries(
    volumes.flatMap((name) => {
      const [, original] = SET_ASIDE.exec(name) ?? [];
      return original ? [[name, original]] : [];
    }),
  );
}
