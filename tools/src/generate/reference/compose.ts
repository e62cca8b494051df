import { KIND_KEY, SEND_KEY } from "../../../../cli/src/compose/paths/mounted.ts";
import { IGNORED } from "../../../../cli/src/compose/read/service.ts";
import { type ComposeKey, composeKeys, withChildren } from "./compose-keys.ts";
import { type Note, OTHER_NOTES, SERVICE_NOTES, type Treatment } from "./compose-notes.ts";
import { code, page, plain, table } from "./markdown.ts";

const SERVICE = "services.NAME.";
const NOTES: Record<string, Note> = {
  ...OTHER_NOTES,
  ...Object.fromEntries(Object.entries(SERVICE_NOTES).map(([path, note]) => [SERVICE + path, note])),
};

const capitalized = (text: string): string => text.replace(/^./, (first) => first.toUpperCase());

/** What Creel does with the key, and the note on it. */
export function treatmentOf({ path, refusal, isUnchecked }: ComposeKey): readonly [Treatment, string] {
  const note = NOTES[path] ?? "";
  if (typeof note !== "string") return note;
  if (refusal !== undefined) return ["refused", `${plain(capitalized(refusal))}.`];
  if (IGNORED.some((name) => path === SERVICE + name))
    return ["ignored, with a warning", "Creel does not support it."];
  return [isUnchecked ? "ignored" : "honoured", note];
}

/** A row for the key, which also names the keys below it about which there is nothing to say, and rows for the others. */
function rowsOf(key: ComposeKey, prefix: string): string[][] {
  const [treatment, note] = treatmentOf(key);
  const isPlain = (child: ComposeKey): boolean =>
    child.children.length === 0 && treatmentOf(child)[0] === "honoured" && treatmentOf(child)[1] === "";
  const names = key.children.filter(isPlain).map(({ name }) => code(name));
  return [
    [
      code(key.path.slice(prefix.length)),
      treatment,
      `${note} ${names.length > 0 ? `Keys: ${names.join(", ")}.` : ""}`.trim(),
    ],
    ...key.children.filter((child) => !isPlain(child)).flatMap((child) => rowsOf(child, prefix)),
  ];
}

/** Lists of the keys without notes, and a table of the others. Keys with the same notes share a row. */
function keyBlocks(keys: ComposeKey[], prefix: string): string[] {
  const alike = Map.groupBy(
    keys.flatMap((key) => rowsOf(key, prefix)),
    ([, treatment, notes]) => `${treatment} ${notes}`,
  );
  const rows = [...alike.values()].map((same) => {
    const [, treatment = "", notes = ""] = same[0] ?? [];
    return [same.map(([name]) => name).join(", "), treatment, notes];
  });
  return [
    ...rows.flatMap(([names, treatment, notes]) => (notes ? [] : `These keys are ${treatment}: ${names}.`)),
    table(
      ["key", "notes"],
      rows
        .filter(([, , notes]) => notes)
        .map(([names = "", treatment = "", notes = ""]) => [
          names,
          treatment === "honoured" ? notes : `**${capitalized(treatment)}.** ${notes}`,
        ]),
    ),
  ];
}

/** The page of all keys of compose files. */
export function composePage(): string {
  const top = composeKeys();
  const paths = new Set(withChildren(top).map(({ path }) => path));
  const stray = Object.keys(NOTES).find((path) => !paths.has(path));
  if (stray) throw new Error(`compose-notes.ts has a note on ${stray}, which the client does not read`);
  const isServices = ({ name }: ComposeKey): boolean => name === "services";
  return page("Compose keys", "cli/src/compose/read and tools/src/generate/reference/compose-notes.ts", [
    `\`creel up\` *honours* each key of a [Docker Compose file](../deploy/stacks.md) as \`docker compose\` does,
unless a note says otherwise. Extension keys that begin with \`x-\` are allowed. Any other key is an error.`,
    `An invalid value is an error too, except in \`depends_on\`, hooks, links, addresses, modes and some limits. For those, \`creel up\` prints a warning
with the file and line, and ignores the key. It rejects the file if a running service would lose its startup order, hooks or namespaces as a result.`,
    `\`docker stack deploy\` also works, but reads the file itself and ignores or refuses many keys: among them \`build\`, \`depends_on\`, \`tmpfs\`,
\`privileged\`, \`devices\`, \`gpus\`, the hooks, the address of a port, and secrets from \`environment\` or \`content\`.`,
    "## Top-level keys",
    ...keyBlocks(
      top.map((key) => (isServices(key) ? { ...key, children: [] } : key)),
      "",
    ),
    "## Keys of a service",
    ...keyBlocks(top.find(isServices)?.children ?? [], SERVICE),
    "## Creel's extensions",
    "Most of Creel's extensions are [labels](labels.md). A [bind mount](../data/bind-mounts.md) in long syntax also accepts these keys:",
    table(
      ["key", "meaning"],
      [
        [
          code(KIND_KEY),
          "`configuration`: the path is sent with each deployment. `data`: it is kept in a volume.",
        ],
        [code(SEND_KEY), "`false`: your local data is not uploaded, and the volume starts empty."],
      ],
    ),
    "A service accepts `x-creel-stored-env`, which [passes it the stored variables](../deploy/secrets.md#pass-all-variables-to-a-service).",
    "[Environments](../deploy/environments.md) and [previews](../deploy/previews.md) are in a file of their own, `creel.yaml`. For sizes, see [limits](limits.md).",
  ]);
}
