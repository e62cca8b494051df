import { posix } from "node:path";
import { invalid } from "@creel/shared";
import { Grants } from "@creel/shared/gen/cluster/v1/users.ts";
import { parseReference, repositoryOf, withoutTag } from "@creel/shared/image-reference";

const MAX_GRANTS = 100;
const HOST_NAME = /^(\*\.)?[a-z0-9][a-z0-9.-]{0,252}$/;
const VOLUME_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,254}$/;
const READ_ONLY = /:ro$/;

/** Validates each kind of grant and converts it to its stored form. */
const NORMALIZERS: Record<keyof Grants, (text: string) => string> = {
  images(text) {
    const isPattern = text.endsWith("*");
    const name = isPattern ? `${text.slice(0, -1)}x` : text;
    if (text === "*" || !parseReference(name) || withoutTag(name) !== name)
      throw invalid(
        `invalid image "${text}": use a name without a tag, such as acme/shop or registry.example.com/acme/*`,
      );
    return isPattern ? `${repositoryOf(name).slice(0, -1)}*` : repositoryOf(name);
  },
  paths(text) {
    const path = text.replace(/:r[ow]$/, "");
    if (!path.startsWith("/") || path.length > 4096 || /\p{Cc}|\{\{/u.test(path))
      throw invalid(`invalid path "${text}": use an absolute path, such as /srv/media or /srv/media:ro`);
    return `${posix.resolve(path)}${READ_ONLY.test(text) ? ":ro" : ""}`;
  },
  capabilities: (text) => text.trim().toUpperCase().replace(/^CAP_/, ""),
  hostnames(text) {
    if (HOST_NAME.test(text.toLowerCase())) return text.toLowerCase();
    throw invalid(`invalid host name "${text}": use one such as shop.example.com or *.shop.example.com`);
  },
  volumes(text) {
    if (VOLUME_NAME.test(text.replace(READ_ONLY, ""))) return text;
    throw invalid(`invalid volume name "${text}": use letters, digits and the characters _ . -`);
  },
};

/** The grants with some added and some removed; undefined if none is left. */
export function changedGrants(
  existing: Grants | undefined,
  add: Grants | undefined,
  remove?: Grants,
): Grants | undefined {
  const grants = Grants.fromPartial({});
  for (const kind of Object.keys(NORMALIZERS) as (keyof Grants)[]) {
    const all = new Set([...(existing?.[kind] ?? []), ...(add?.[kind] ?? []).map(NORMALIZERS[kind])]);
    for (const text of remove?.[kind] ?? [])
      if (!all.delete(NORMALIZERS[kind](text)))
        throw invalid(`the user has no grant of ${text}: see creel user inspect`);
    if (all.size > MAX_GRANTS) throw invalid(`a user can be granted at most ${MAX_GRANTS} ${kind}`);
    grants[kind] = [...all].sort();
  }
  checkNesting(grants.paths);
  return Object.values(grants).some((all) => all.length > 0) ? grants : undefined;
}

/** Rejects a path inside a writable one: the user could replace it with a symlink to anywhere, which the node would follow. */
function checkNesting(paths: string[]): void {
  for (const outer of paths.filter((path) => !READ_ONLY.test(path))) {
    const inner = paths.find((path) => path !== outer && path.startsWith(outer.replace(/\/?$/, "/")));
    if (inner)
      throw invalid(
        `the path ${inner} is inside ${outer}, where the user could replace it by a link: grant only one of them`,
      );
  }
}
