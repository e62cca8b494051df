import { LABEL_GROUPS } from "@creel/shared/labels";
import { code, page, table } from "./markdown.ts";

/** The page of all labels. */
export function labelsPage(): string {
  return page("Labels", "shared/src/labels/table.ts", [
    "Labels configure the features that a compose file has no key for. Other tools ignore them, so the same file still works with `docker compose`.",
    `\`\`\`yaml
services:
  web:
    build: .
    deploy:
      labels:
        creel.http.hosts: shop.example,www.shop.example
        creel.http.compress: "true"
\`\`\``,
    `Without a compose file, use \`creel service create --label NAME=VALUE\` and \`creel service update --label-add NAME=VALUE\`. Lists are
separated by commas. A service's labels work under both \`labels\` and \`deploy.labels\`, and the latter wins. Labels of images are never read.
Creel [reports labels that are misspelt or cannot take effect](service-policy.md#settings-without-effect).`,
    ...LABEL_GROUPS.flatMap(({ title, about, labels }) => [
      `## ${title}`,
      about,
      table(
        ["label", "meaning", "default"],
        Object.entries(labels).map(([name, row]) => [
          code(name),
          row.adminOnly ? `${row.meaning} Only an admin can set it.` : row.meaning,
          row.default ?? "",
        ]),
      ),
    ]),
  ]);
}
