import { LABELS, rowOf } from "@creel/shared/labels";
import type { Source } from "./files.ts";
import { PRODUCT } from "./reference.ts";

const MODEL = /^shared\/src\/(labels|policy)\//;
/** They write or convert labels, and so need their names and raw values. */
const EDITORS =
  /^cli\/src\/(policy\.ts|init\/|traefik\/|environments\/|commands\/(route\/convert|service\/scale-rule)\.ts|compose\/convert\/jobs\.ts)/;
/** They use a label's name as a message, and as a stored key. */
const MENTIONS: Record<string, string> = {
  "manager/src/features/volume-inventory/labels.ts": "creel.backup.exclude",
  "manager/src/state/locations/directories.ts": "creel.run",
};
const SERVICE_LABELS = Object.keys(LABELS).filter((name) => rowOf(name, {})?.on?.includes("service") ?? true);
/** A whole string that is not the key of an object literal, which only writes the label. */
const NAME = /["`](creel\.[a-z0-9.-]+)(?:["`](?!:)|\$\{)/g;
const PATTERN = /creel\\\.[a-z(]/;
const RAW_ACCESS = /\b(readLabel|effectiveLabels|composeLabels|ROUTE_LABEL|SCALE_LABEL)\b/;
const MERGE =
  /\.\.\.[\w.?]*[lL]abels, \.\.\.[\w.?]*deploy\??\.labels|\.\.\.[\w.?]*(container\??\.labels|ContainerSpec\??\.Labels), \.\.\./;

/** Checks that only the policy reads the labels of services. */
export function checkPolicy(files: Source[]): string[] {
  const namesLabel = (path: string, line: string): boolean =>
    [...line.matchAll(NAME)].some(
      ([, name = ""]) => name !== MENTIONS[path] && SERVICE_LABELS.some((label) => label.startsWith(name)),
    );
  const reads = (path: string, line: string): boolean =>
    MERGE.test(line) ||
    PATTERN.test(line) ||
    namesLabel(path, line) ||
    (!EDITORS.test(path) && RAW_ACCESS.test(line));
  return files
    .filter(({ path }) => PRODUCT.test(path) && !MODEL.test(path))
    .flatMap(({ path, lines }) =>
      lines.flatMap((line, i) =>
        !/^\s*(\/\/|\/?\*)/.test(line) && reads(path, line)
          ? `${path}:${i + 1}: reads a service's label: use policyOf, and add the fact in shared/src/policy`
          : [],
      ),
    );
}
