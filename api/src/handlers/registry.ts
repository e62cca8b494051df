import { CreelError, invalid } from "@creel/shared";
import type { Filters } from "@creel/shared/filters";
import type { RegistryAuth, SearchResult } from "@creel/shared/gen/engine/v1/engine.ts";
import type { ApiContext } from "../context.ts";
import { booleanFilter, parseFilters } from "../http/filters.ts";
import { flag, integer, text } from "../http/query.ts";
import { AUTH_HEADER, readRegistryAuth, toRegistryAuth } from "../http/registry-auth.ts";
import type { RestTable } from "../http/rest-table.ts";
import { isFromUp } from "../images/from-up.ts";
import { identicalDigests } from "../images/identical-images.ts";
import { builtAt, resolveImage } from "../images/image-digest.ts";
import { needsLogin } from "../images/private-images.ts";
import type { RecentLookups } from "../images/recent-lookups.ts";
import { storedCredentials, withCredentials } from "../images/stored-credentials.ts";

const MAX_RESULTS = 100;
const DEFAULT_RESULTS = 25;
const REGISTRY_TIMEOUT_MS = 60_000;

/** Login, search and manifest lookup. Pull and push are in pull-push.ts. */
export function registryHandlers(rest: RestTable, context: ApiContext, lookups: RecentLookups): void {
  const { images } = context.engine;

  rest.add("POST /auth", { access: "deploy:image", changes: false }, async (request) => {
    const auth = toRegistryAuth(request.body ?? {});
    const { status, identityToken } = await images.login(
      { auth, registry: context.registry() },
      { timeoutMs: REGISTRY_TIMEOUT_MS },
    );
    return { Status: status, IdentityToken: identityToken };
  });

  rest.add("GET /images/search", "admin:image", async ({ query, headers }) => {
    const term = text(query, "term");
    if (term === "") throw invalid("the search term is missing: set the parameter term");
    const limit = integer(query, "limit", DEFAULT_RESULTS);
    if (limit < 1 || limit > MAX_RESULTS)
      throw invalid(`limit ${limit} is outside the range of [1, ${MAX_RESULTS}]`);
    const passes = searchTest(parseFilters(text(query, "filters"), ["is-automated", "is-official", "stars"]));
    const { results } = await images.search(
      { term, limit, auth: readRegistryAuth(headers[AUTH_HEADER]), registry: context.registry() },
      { timeoutMs: REGISTRY_TIMEOUT_MS },
    );
    return results.filter(passes).map(({ name, description, stars, official, automated }) => ({
      name,
      description,
      star_count: stars,
      is_official: official,
      is_automated: automated,
    }));
  });

  rest.add("GET /distribution/*name/json", "deploy:image", async (request) => {
    const { name } = request.params;
    const given = readRegistryAuth(request.headers[AUTH_HEADER]);
    const stack = text(request.query, "stack");
    const lookUp = async (auth: RegistryAuth | undefined) => ({
      auth,
      result: await resolveImage(context, name, auth, text(request.query, "pull")),
    });
    const withStored = async () => {
      const services = stack
        ? ((await context.ownServices?.()) ?? (await context.cluster.view()).services())
        : [];
      return await withCredentials(storedCredentials(services, stack, name), lookUp);
    };
    const { auth, result } = await (given ? lookUp(given) : withStored()).catch((error: unknown) => {
      lookups.note(name, undefined);
      throw error;
    });
    lookups.note(name, result);
    const { image: found, source, warnings, taggedAt, unchecked } = result;
    return {
      ...(flag(request.query, "details") && {
        Source: source,
        Warnings: warnings,
        Volumes: found.volumes,
        TaggedAt: taggedAt,
        BuiltAt: builtAt(result),
        FromUp: (await isFromUp(context, name, result, stack)) || undefined,
        Unchecked: unchecked,
        NeedsLogin: (await needsLogin(context, name, result, auth)) || undefined,
        Identical: await identicalDigests(context, name, found, auth),
      }),
      Descriptor: { mediaType: found.mediaType, digest: found.digest, size: found.size },
      Platforms: found.platforms.map(({ architecture, os, osVersion, variant }) => ({
        architecture,
        os,
        ...(osVersion !== "" && { "os.version": osVersion }),
        ...(variant !== "" && { variant }),
      })),
    };
  });
}

function searchTest(filters: Filters): (result: SearchResult) => boolean {
  const official = booleanFilter(filters, "is-official");
  const automated = booleanFilter(filters, "is-automated");
  const stars = (filters.get("stars") ?? []).map((value) => {
    if (/^\d{1,9}$/.test(value)) return Number(value);
    throw new CreelError("invalid_filter", { filter: `stars=${value}` });
  });
  return (result) =>
    (official === undefined || result.official === official) &&
    (automated === undefined || result.automated === automated) &&
    stars.every((minimum) => result.stars >= minimum);
}
