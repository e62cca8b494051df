// The contents of a service's secrets and configs, as IDs that can be compared.
import { posix } from "node:path";
import type { ConfigReference, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { stackValue } from "@creel/shared/kinds/deployment";
import { dataOf } from "../../../../state/secrets-and-configs.ts";
import type { StoreView } from "../../../../state/store/mod.ts";

type Kind = "secrets" | "configs";
type Files = Record<string, string | undefined>;

/** The base of a relative target. */
const FOLDERS: [Kind, string][] = [
  ["secrets", "/run/secrets"],
  ["configs", "/"],
];

function filesOf(
  { task }: ServiceSpec,
  idOf: (kind: Kind, reference: ConfigReference) => string | undefined,
): Files {
  return Object.fromEntries(
    FOLDERS.flatMap(([kind, folder]) =>
      task.container[kind].map((each) => [
        `${kind}.${posix.resolve(folder, each.file?.name ?? "")}`,
        idOf(kind, each),
      ]),
    ),
  );
}

export function runningFiles(view: StoreView, stack: string, spec: ServiceSpec): Files {
  return filesOf(spec, (kind, { id, revision }) => {
    const data = dataOf(kind === "secrets" ? view.secret(id) : view.config(id), revision || undefined);
    return data && stackValue(stack, data).id;
  });
}

export function recordedFiles(content: Partial<Pick<StackContent, Kind>>, spec: ServiceSpec): Files {
  return filesOf(spec, (kind, { name }) => content[kind]?.find((file) => file.spec.name === name)?.value);
}
