import type { SearchResult } from "@creel/shared/api/images";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { filterOption, filterQuery } from "../../options/filters.ts";
import { parseWholeNumber } from "../../options/values.ts";
import { formatList, type ListOptions, type ListView, listOptions, shorten } from "../../output/listing.ts";
import { clientWithAuth } from "../image/pull.ts";

interface SearchOptions extends ListOptions {
  limit?: number;
  filter?: string[];
}

const DESCRIPTION_WIDTH = 45;
const mark = (is: boolean) => (is ? "[OK]" : "");

/** `creel search` */
export function search(command: Command, bind: Bind): void {
  listOptions(filterOption(command.argument("<term>"), "is-official, stars"), { quiet: "print only names" })
    .option("--limit <n>", "maximum number of results (default: 25)", parseWholeNumber)
    .action(
      bind(async (context: Context, term: string, o: SearchOptions) => {
        const query = { term, limit: o.limit, ...filterQuery(o.filter) };
        const results = await clientWithAuth(context, term).call("GET /images/search", { query });
        for (const line of await formatList(results, view(o), o)) context.print(line);
      }),
    );
  examples(command, "creel search debian", "creel search --filter is-official=true --limit 5 postgres");
}

function view(o: SearchOptions): ListView<SearchResult> {
  return {
    fields: {
      Name: (result) => result.name,
      Description: (result) => shorten(result.description.replace(/\s+/g, " "), DESCRIPTION_WIDTH, o),
      StarCount: (result) => String(result.star_count),
      IsOfficial: (result) => mark(result.is_official),
      IsAutomated: (result) => mark(result.is_automated),
    },
    headings: { StarCount: "STARS", IsOfficial: "OFFICIAL", IsAutomated: "AUTOMATED" },
    columns: ["Name", "Description", "StarCount", "IsOfficial"],
    quiet: "Name",
  };
}
