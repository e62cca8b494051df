import type { Owner } from "@creel/shared/api/users";
import { Owners } from "@creel/shared/owners";
import type { ApiContext } from "../context.ts";
import type { RestTable } from "../http/rest-table.ts";

/** The owning stacks of resources that have no stack label. */
export function ownerHandlers(rest: RestTable, { cluster }: ApiContext): void {
  rest.add("GET /creel/owners", "read:stack", async () =>
    new Owners(await cluster.view({ linearizable: true }))
      .listWithRetained()
      .map(({ kind, name, stack }): Owner => ({ Kind: kind, Name: name, Stack: stack }))
      .sort((a, b) => (`${a.Kind}/${a.Name}` < `${b.Kind}/${b.Name}` ? -1 : 1)),
  );
}
