import type { ProjectStack } from "@creel/shared/api/previews";
import { commitText, shortCommit } from "@creel/shared/commit";
import { href } from "../address.ts";
import { Card, filterBySearch, Note, Time } from "../parts/basics.tsx";
import { NONE, nameColumn, stateColumn } from "../parts/columns.tsx";
import { type Column, Table } from "../parts/table.tsx";
import { useRead } from "../use-read.ts";

type Row = ProjectStack & { state: string };

const COLUMNS: Column<Row>[] = [
  nameColumn(
    "Name",
    ({ Name }) => Name,
    ({ Stack }) => href("stacks", Stack),
  ),
  { title: "Kind", class: "narrow minor", cell: ({ ExpiresAt }) => (ExpiresAt ? "preview" : "environment") },
  stateColumn(({ state }) => state),
  {
    title: "Address",
    class: "text",
    cell: ({ Addresses }) =>
      Addresses.length === 0
        ? NONE
        : Addresses.map((address) => (
            <p key={address}>
              <a href={address} target="_blank" rel="noreferrer">
                {address.replace("https://", "")}
              </a>
            </p>
          )),
  },
  {
    title: "Commit",
    class: "text",
    cell: ({ Commit }) =>
      Commit ? (
        <p title={commitText(Commit)}>
          <code>{shortCommit(Commit)}</code> <span class="muted">{Commit.Subject}</span>
        </p>
      ) : (
        NONE
      ),
  },
  { title: "Created", class: "narrow minor", cell: ({ CreatedAt }) => <Time at={CreatedAt} /> },
  { title: "Deployed", class: "narrow", cell: ({ DeployedAt }) => <Time at={DeployedAt} /> },
  { title: "Expires", class: "narrow", cell: ({ ExpiresAt }) => <Time at={ExpiresAt} /> },
];

/**
 * A card for each project, with its environments and then its previews. `states` has the states of the stacks
 * that have services.
 */
export function Projects({ states }: { states: Map<string, string> }) {
  const { value = [], error } = useRead("GET /creel/projects", {});
  const rows = filterBySearch(
    value.map((each) => ({ ...each, state: states.get(each.Stack) ?? "stopped" })),
    ({ Project, Name, Stack, state, Addresses }) => [Project, Name, Stack, state, ...Addresses].join(" "),
  );
  const projects = [...new Set(rows.map(({ Project }) => Project))].sort();
  return (
    <>
      <Note>{error}</Note>
      {projects.map((project) => (
        <Card key={project} title={`Project ${project}`}>
          <Table
            label={`environments and previews of ${project}`}
            items={rows.filter(({ Project }) => Project === project)}
            columns={COLUMNS}
            keyOf={({ Stack }) => Stack}
            rows={20}
            empty={null}
          />
        </Card>
      ))}
    </>
  );
}
