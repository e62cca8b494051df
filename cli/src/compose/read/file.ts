import type { FileObject, Model, Network, Service, Volume } from "../model.ts";
import type { Node } from "../yaml/node.ts";
import { include } from "./include.ts";
import {
  bool,
  dictOf,
  type Keys,
  keyValueMap,
  list,
  object,
  type Reader,
  type Scope,
  scalarText,
  text,
} from "./schema.ts";
import { service } from "./service.ts";

interface NamedObject {
  name?: string;
  external?: boolean | { name?: string };
}

/** `external: {name: N}` of old files means `external: true` with `name: N`. */
function external(node: Node, scope: Scope): boolean | { name?: string } | undefined {
  return node.kind === "dict" ? object<{ name?: string }>({ name: text })(node, scope) : bool(node, scope);
}

function namedObject<T extends object>(keys: Keys, nonExternalKeys: string[]): Reader<T> {
  const read = object<T & NamedObject>({ name: text, external, ...keys });
  return (node, scope) => {
    const found = read(node, scope);
    if (found === undefined) return undefined;
    if (typeof found.external === "object") {
      found.name ??= found.external.name ?? "";
      found.external = true;
    }
    if (found.name === "") delete found.name;
    const extra = found.external ? nonExternalKeys.find((key) => key in found) : undefined;
    if (extra !== undefined)
      return scope.fail(node, `external and ${extra} cannot be combined: an external object already exists`);
    return found;
  };
}

const network = namedObject<Network>(
  {
    driver: text,
    driver_opts: keyValueMap(""),
    ipam: object(
      {
        driver: text,
        config: list(object({ subnet: text, gateway: text, ip_range: text, aux_addresses: keyValueMap("") })),
      },
      { refused: { options: "the default IPAM driver has none" } },
    ),
    internal: bool,
    attachable: bool,
    labels: keyValueMap(""),
    enable_ipv4: bool,
    enable_ipv6: bool,
  },
  ["driver", "driver_opts", "ipam", "internal", "attachable"],
);

const volume = namedObject<Volume>({ driver: text, driver_opts: keyValueMap(""), labels: keyValueMap("") }, [
  "driver",
  "driver_opts",
  "labels",
]);

const SOURCES = ["file", "environment", "content", "driver"] as const;
const readFileObject = namedObject<FileObject>(
  {
    file: text,
    environment: text,
    content: scalarText,
    labels: keyValueMap(""),
    driver: text,
    driver_opts: keyValueMap(""),
    template_driver: text,
  },
  [...SOURCES],
);

const fileObject: Reader<FileObject> = (node, scope) => {
  const found = readFileObject(node, scope);
  if (found === undefined) return undefined;
  const sources = SOURCES.filter((source) => source in found);
  if (sources.length > 1) return scope.fail(node, `only one of ${sources.join(" and ")} can be given`);
  if (found.file !== undefined) found.file = scope.resolve(found.file);
  return found;
};

const UNSUPPORTED_KEYS = {
  models: "run the model as a service of its own",
};

/** A compose file, by the compose specification and by versions 2 and 3 of the file format. */
export const composeFile: Reader<Partial<Model>> = object<Partial<Model>>(
  {
    version: scalarText,
    include,
    name: text,
    services: dictOf<Service>(service),
    networks: dictOf<Network>(network, () => ({})),
    volumes: dictOf<Volume>(volume, () => ({})),
    secrets: dictOf<FileObject>(fileObject),
    configs: dictOf<FileObject>(fileObject),
  },
  { refused: UNSUPPORTED_KEYS },
);
