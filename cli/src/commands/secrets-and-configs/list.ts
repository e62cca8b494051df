import type { SecretOrConfig } from "@creel/shared/api/secrets";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { filterOption, filterQuery } from "../../options/filters.ts";
import { ago } from "../../output/format.ts";
import {
  formatList,
  type ListOptions,
  type ListView,
  labelFields,
  listOptions,
} from "../../output/listing.ts";
import type { SecretOrConfigKind } from "./secret-or-config.ts";

const view: ListView<SecretOrConfig> = {
  fields: {
    ID: (object) => object.ID,
    Name: (object) => object.Spec.Name,
    Driver: (object) => object.Spec.Driver?.Name ?? "",
    CreatedAt: (object) => ago(object.CreatedAt),
    UpdatedAt: (object) => ago(object.UpdatedAt),
    ...labelFields<SecretOrConfig>((object) => object.Spec.Labels),
  },
  headings: { CreatedAt: "CREATED", UpdatedAt: "UPDATED" },
  columns: ["ID", "Name", "CreatedAt", "UpdatedAt"],
};

export const ls = (kind: SecretOrConfigKind) => (command: Command, bind: Bind) => {
  listOptions(filterOption(command, "id, label, name"), { trunc: false }).action(
    bind(async ({ client, print }: Context, o: ListOptions & { filter?: string[] }) => {
      const found = await client.call(`GET /${kind}s`, { query: filterQuery(o.filter) });
      found.sort((a, b) => (a.Spec.Name < b.Spec.Name ? -1 : 1));
      for (const line of await formatList(found, view, { ...o, trunc: false })) print(line);
    }),
  );
  examples(command, `creel ${kind} ls --filter label=team=shop`, `creel ${kind} ls --format '{{.Name}}'`);
};
