import assert from "node:assert/strict";
import { portsText } from "../src/commands/container/ports.ts";
import { formatList, type ListOptions, type ListView } from "../src/output/listing.ts";
import { compareNatural } from "../src/output/natural-order.ts";
import { pretty } from "../src/output/pretty.ts";
import { hasColour } from "../src/output/style.ts";
import { formatTable } from "../src/output/text-table.ts";
import { truncate } from "../src/output/text-width.ts";

interface Thing {
  id: string;
  name: string;
  labels: Record<string, string>;
}
const view: ListView<Thing> = {
  fields: {
    ID: (it) => it.id,
    Name: (it) => it.name,
    Label: (it) => (key: string) => it.labels[key] ?? "",
  },
  headings: { ID: "THING ID", Name: "NAME" },
  columns: ["ID", "Name"],
};
const things: Thing[] = [
  { id: "1", name: "one", labels: { a: "x" } },
  { id: "22", name: "two\nlines", labels: {} },
];
const shown = async (o: ListOptions) => (await formatList(things, view, o)).join("\n");

describe("lists", () => {
  it("are tables, ids, JSON, or the output of a template", async () => {
    assert.equal(await shown({}), "THING ID   NAME\n1          one\n22         two lines");
    assert.equal(await shown({ format: "table" }), await shown({}));
    assert.equal(await shown({ quiet: true }), "1\n22");
    assert.equal(
      await shown({ format: "json" }),
      '{"ID":"1","Name":"one"}\n{"ID":"22","Name":"two\\nlines"}',
    );
    assert.equal(await shown({ format: "{{json .}}" }), await shown({ format: "json" }));
    assert.equal(await shown({ format: '{{.ID}}:{{.Label "a"}}' }), "1:x\n22:");
    assert.equal(
      await shown({ format: 'table {{.Name}}\\t{{.Label "a"}}\\t{{upper .ID}}' }),
      "NAME        a   THING ID\none         x   1\ntwo lines       22",
    );
  });
  it("prefer --format to --quiet, and report unknown placeholders", async () => {
    assert.equal(await shown({ quiet: true, format: "{{.Name}}" }), "one\ntwo\nlines");
    await assert.rejects(shown({ format: "{{.Nope}}" }), /no entry for key "Nope"/);
  });
  it("have a heading even if they are empty", async () => {
    assert.deepEqual(await formatList([], view, {}), ["THING ID   NAME"]);
    assert.deepEqual(await formatList([], view, { quiet: true }), []);
  });
});

describe("tables", () => {
  const rows = [
    ["ID", "IMAGE", "NAME"],
    ["abcdefghijkl", "registry.example.com/a/long/name", "a-service-with-a-long-name"],
    ["x", "y", "é"],
  ];
  it("are aligned, without trailing blanks", () => {
    assert.equal(
      formatTable([
        ["ID", "NAME"],
        ["abc", "x"],
      ]),
      "ID    NAME\nabc   x",
    );
  });
  const at80 = (table: string[][], chosen = false) => {
    const text = formatTable(table, { width: 80, chosen });
    for (const line of text.split("\n")) assert.ok([...line].length <= 80, text);
    return text;
  };
  const id = "k3v9x0q2m7ab";
  const keeps = (text: string, ...parts: string[]) => {
    for (const part of parts) assert.ok(text.includes(part), `${part} is not in\n${text}`);
  };
  it("keep the names, nodes, states and errors of tasks, and drop ids", () => {
    const image = "registry.example.com/shop/web:2026-12-01";
    const text = at80([
      ["ID", "NAME", "IMAGE", "NODE", "DESIRED STATE", "CURRENT STATE", "ERROR", "PORTS"],
      [id, "shop_web.1", image, "node1", "Running", "Running about a minute ago", "", ""],
      [
        id,
        " \\_ shop_web.1",
        image,
        "node3",
        "Shutdown",
        "Failed 2 minutes ago",
        '"task: non-zero exit (1)"',
        "",
      ],
      [id, "shop_web.2", image, "node2", "Running", "Running 5 seconds ago", "", ""],
    ]);
    keeps(text, " \\_ shop_web.1", "shop_web.2", "node3", "Running about a minute ago", "non-zero exit (1)");
    assert.doesNotMatch(text, /k3v9|PORTS|…/);
  });
  it("keep every port whole", () => {
    const ports = ["0.0.0.0:8080->80/tcp", "[::]:8080->80/tcp", "0.0.0.0:8443->443/tcp"];
    const text = at80([
      ["CONTAINER ID", "IMAGE", "COMMAND", "CREATED", "STATUS", "PORTS", "NAMES"],
      [
        id,
        "nginx:1.27",
        '"nginx -g daemon of…"',
        "2 hours ago",
        "Up 2 hours (healthy)",
        ports.join(", "),
        "front-door",
      ],
    ]);
    keeps(text, ...ports, "nginx:1.27", "Up 2 hours (healthy)", "front-door");
  });
  it("keep numbers whole", () => {
    const numbers = ["100.25%", "123.4MiB / 7.653GiB", "12.3MB / 45.6MB", "1234"];
    const text = at80([
      ["CONTAINER ID", "NAME", "CPU %", "MEM USAGE / LIMIT", "MEM %", "NET I/O", "BLOCK I/O", "PIDS"],
      [
        id,
        `shop_web.1.${id}${id}z`,
        numbers[0]!,
        numbers[1]!,
        "1.57%",
        numbers[2]!,
        "1.2MB / 0B",
        numbers[3]!,
      ],
    ]);
    keeps(text, ...numbers, "shop_web.1");
  });
  it("shorten an id to a prefix that commands take, and keep its mark", () => {
    const text = at80([
      ["ID", "HOSTNAME", "STATUS", "AVAILABILITY", "MANAGER STATUS", "ENGINE VERSION"],
      [`${id}${id}z *`, "node1", "Ready", "Active", "Leader", "0.7.0"],
    ]);
    assert.match(text, /^k3v9x0q2m7ab\w* \* +node1 +Ready +Active +Leader +0\.7\.0$/m);
  });
  it("keep the id of an image without a name, the end of a long name, and columns that the user chose", () => {
    const long = `registry.example.com/${"team/".repeat(14)}web`;
    const images = at80([
      ["REPOSITORY", "TAG", "IMAGE ID", "CREATED", "SIZE"],
      [long, "latest", "0123456789ab", "2 hours ago", "187MB"],
      ["<none>", "<none>", id, "3 hours ago", "187MB"],
    ]);
    keeps(images, id.slice(0, 10), "/web ", "187MB");
    keeps(
      at80(
        [
          ["ID", "COMMAND", "NAME"],
          [id, long, long],
        ],
        true,
      ),
      id.slice(0, 10),
      "COMMAND",
    );
  });
  it("are not truncated if they fit", () => {
    assert.equal(formatTable(rows, { width: 200 }), formatTable(rows));
    assert.equal(truncate("abc", 3), "abc");
    assert.equal(truncate("abcd", 3), "ab…");
  });
});

describe("colours", () => {
  it("are used on terminals without NO_COLOR", () => {
    assert.equal(hasColour({ isTTY: true }, {}), true);
    assert.equal(hasColour({ isTTY: true }, { NO_COLOR: "1" }), false);
    assert.equal(hasColour({ isTTY: true }, { TERM: "dumb" }), false);
    assert.equal(hasColour({ isTTY: false }, {}), false);
  });
});

describe("ports", () => {
  it("are shown as ranges if they are consecutive", () => {
    const tcp = (PrivatePort: number, PublicPort?: number, IP = "0.0.0.0") => ({
      PrivatePort,
      Type: "tcp",
      ...(PublicPort !== undefined && { PublicPort, IP }),
    });
    assert.equal(portsText([]), "");
    assert.equal(
      portsText([tcp(81, 8081), tcp(80, 8080), tcp(90), tcp(91)]),
      "0.0.0.0:8080-8081->80-81/tcp, 90-91/tcp",
    );
    assert.equal(portsText([tcp(80, 8080, "::"), tcp(80, 8080)]), "0.0.0.0:8080->80/tcp, [::]:8080->80/tcp");
  });
});

describe("inspect --pretty", () => {
  it("prints a line for each field, with units and without empty fields", () => {
    const found = {
      ID: "x",
      Labels: {},
      UpdateConfig: { Parallelism: 0, Delay: 90_500_000_000, Monitor: 0 },
      Limits: { NanoCPUs: 1_500_000_000, MemoryBytes: 64 << 20 },
      Env: ["A=b", "C=d"],
      Ports: [{ Target: 80 }, { Target: 81, Mode: "" }],
      Error: null,
    };
    assert.deepEqual(pretty(found), [
      "ID: x",
      "UpdateConfig:",
      " Parallelism: 0",
      " Delay: 1m30.5s",
      " Monitor: 0s",
      "Limits:",
      " NanoCPUs: 1.5",
      " MemoryBytes: 64MiB",
      "Env: A=b, C=d",
      "Ports:",
      " Target: 80",
      "Ports:",
      " Target: 81",
    ]);
  });
});

describe("names", () => {
  it("are sorted as docker sorts them", () => {
    const names = ["web.10", "web.9", "a", "B", "web", "web.9b", "web.09", "10", "9", ""];
    assert.deepEqual(names.sort(compareNatural), [
      "",
      "9",
      "10",
      "B",
      "a",
      "web",
      "web.09",
      "web.9",
      "web.9b",
      "web.10",
    ]);
  });
});
