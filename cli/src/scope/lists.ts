import type { RestKey } from "@creel/shared/api/rest";
import type { CallArguments, ResultOf } from "@creel/shared/client/calls";
import { STACK_LABEL } from "@creel/shared/stack";
import { Client } from "../rest/client.ts";
import type { ObjectKind } from "./arguments.ts";
import type { Access, Scope } from "./scope.ts";

type Filters = { [K in RestKey]?: (all: ResultOf<K>) => ResultOf<K> | Promise<ResultOf<K>> };

/** A client that filters list responses to an environment's objects. */
export class ScopedClient extends Client {
  readonly #filters: Filters;

  constructor({ host }: Client, scope: Scope, access: Access) {
    super(host);
    const has = (kind: ObjectKind, name: string) => scope.has(kind, name, access);
    this.#filters = {
      "GET /services": (all) => all.filter(({ ID }) => has("service", ID)),
      "GET /tasks": (all) => all.filter(({ ServiceID }) => has("service", ServiceID)),
      "GET /containers/json": (all) => all.filter(({ Labels }) => Labels?.[STACK_LABEL] === scope.stack),
      "GET /networks": (all) => all.filter(({ Name }) => has("network", Name)),
      "GET /secrets": (all) => all.filter(({ ID }) => has("secret", ID)),
      "GET /configs": (all) => all.filter(({ ID }) => has("config", ID)),
      "GET /volumes": (all) => ({
        ...all,
        Volumes: (all.Volumes ?? []).filter(({ Name }) => has("volume", Name)),
      }),
      "GET /creel/volumes": (all) => all.filter(({ Name }) => has("volume", Name)),
      "GET /creel/kept-copies": (all) =>
        all.filter(({ Of }) => Of.length > 0 && Of.every((name) => has("volume", name))),
      "GET /creel/jobs": (all) => all.filter(({ ID }) => has("service", ID)),
      "GET /creel/routes": (all) => all.filter(({ ServiceID }) => has("service", ServiceID)),
      "GET /creel/routes/log": async (all) => {
        const own = (await this.call("GET /creel/routes")).map(({ ID }) => ID);
        return { ...all, Entries: all.Entries.filter(({ Route }) => own.includes(Route)) };
      },
      "GET /creel/backups/snapshots": (all) => all.filter(({ Volume }) => has("volume", Volume)),
      "GET /creel/backups": (all) => ({
        ...all,
        Places: all.Places.filter(({ Name, Services }) =>
          access === "use" ? Services.some((name) => has("service", name)) : has("volume", Name),
        ),
      }),
      "GET /creel/operations": (all) =>
        all.filter(({ Volumes }) => Volumes.some((name) => has("volume", name))),
      "GET /creel/procedures": (all) =>
        all.filter(({ Kind, Subject }) => Kind === "removal" && Subject === scope.stack),
    };
  }

  override async call<K extends RestKey>(key: K, ...request: CallArguments<K>): Promise<ResultOf<K>> {
    const all = await super.call(key, ...request);
    const filter = this.#filters[key] as ((all: unknown) => unknown) | undefined;
    return (filter ? await filter(all) : all) as ResultOf<K>;
  }
}
