import { LABELS } from "@creel/shared/labels";
import { CLIENT_VARIABLES, DAEMON_VARIABLES, OTHER_VARIABLES } from "../generate/reference/variables.ts";
import type { Source } from "./files.ts";

/** The TypeScript sources that are shipped. */
export const PRODUCT =
  /^(shared|manager|worker|api|builder|bus|daemon|cli|dashboard)\/(?:src|server)\/.*\.tsx?$/;
/** At the start of a string. One that ends with a dot is the prefix of several. */
const LABEL = /["`](creel\.[a-z][a-z0-9.-]*)/g;
/** Files, annotations, options of networks and keys of other data. */
const NO_LABELS =
  /^creel\.(ya?ml|sock|json|deb|tgz|mjs|api\.config|cache\.v1|hosts|mac-address|link-local-addresses|\w+\.v1\..*)$/;
const VARIABLE =
  /(?:process\.env\.|(?<![.\w])env\.|\.env\(")([A-Z][A-Z0-9_]+)|(?:["']|\w\.)((?:CREEL|COMPOSE|DOCKER)_[A-Z_]+)\b/g;

/** Checks that the reference has each label and environment variable that the code names. */
export function checkReference(files: Source[]): string[] {
  const labels = Object.keys(LABELS);
  const variables = [...Object.keys({ ...CLIENT_VARIABLES, ...DAEMON_VARIABLES }), ...OTHER_VARIABLES];
  const isKnown = (name: string): boolean =>
    NO_LABELS.test(name) ||
    labels.some((label) => (name.endsWith(".") ? label.startsWith(name) : label === name));
  return files
    .filter(({ path }) => PRODUCT.test(path) && !path.startsWith("shared/src/labels/"))
    .flatMap(({ path, lines }) =>
      lines.flatMap((line, i) =>
        [
          ...[...line.matchAll(LABEL)].flatMap(([, name = ""]) =>
            isKnown(name) ? [] : `the label ${name} is not in shared/src/labels/table.ts`,
          ),
          ...[...line.matchAll(VARIABLE)].flatMap(([, read, name = read ?? ""]) =>
            variables.includes(name)
              ? []
              : `the variable ${name} is not in tools/src/generate/reference/variables.ts`,
          ),
        ].map((text) => `${path}:${i + 1}: ${text}: add it, and run \`npm run generate\``),
      ),
    );
}
