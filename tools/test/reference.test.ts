import assert from "node:assert/strict";
import { SERVICE_OPTIONS } from "@creel/shared/api/service-options";
import { LABELS } from "@creel/shared/labels";
import { ERRORS } from "../../shared/src/errors/registry.ts";
import { commandsPage, optionsByCommand } from "../src/generate/reference/commands.ts";
import { treatmentOf } from "../src/generate/reference/compose.ts";
import { composeKeys, withChildren } from "../src/generate/reference/compose-keys.ts";
import { errorsPage } from "../src/generate/reference/errors.ts";
import { LOG_OPTIONS } from "../src/generate/reference/log-options.ts";
import type { OptionRow } from "../src/generate/reference/shared-options.ts";
import { CLIENT_VARIABLES, DAEMON_VARIABLES } from "../src/generate/reference/variables.ts";
import { sources } from "../src/tidy/files.ts";

/** The words of the sources whose paths match. */
function wordsIn(paths: RegExp, word: RegExp): Set<string> {
  return new Set(sources().flatMap(({ path, text }) => (paths.test(path) ? (text.match(word) ?? []) : [])));
}

describe("the reference", () => {
  it("explains each option of a command in its section or behind a link, or lists it as Docker's", async function () {
    this.timeout(120_000);
    const sections = (await commandsPage()).split(/^#+ /m);
    const headed = (anchor: string): string =>
      sections.find((text) => text.split("\n")[0]?.toLowerCase().replaceAll(" ", "-") === anchor) ?? "";
    const explains = (section: string, option: OptionRow): boolean =>
      section.split("\n").some((line) => {
        const text = line.replaceAll("\\", "");
        const meaning = option.meaning.replaceAll("\n", " ").replaceAll("\\", "");
        if (line.startsWith("|"))
          return text.includes(`\`${option.flags}\``) && text.endsWith(` | ${meaning} |`);
        const isNamed = (part: string): boolean => part.includes(`${option.name}\``);
        if (line.startsWith("As in `docker ")) return isNamed(line);
        return [...line.matchAll(/\[(.*?)\]\(#(.*?)\)/g)].some(([, label = "", anchor = ""]) => {
          const isLinked =
            (line.startsWith("Takes the options of ") && !isNamed(line)) ||
            (line.startsWith("Options as in ") && isNamed(line)) ||
            (line.startsWith("Shared options: ") && (isNamed(label) || !label.startsWith("`")));
          return isLinked && explains(headed(anchor), option);
        });
      });
    const commands = await optionsByCommand();
    assert.ok(commands.size > 300);
    const unexplained = [...commands].flatMap(([name, options]) => {
      const section =
        headed(name.replaceAll(" ", "-")) ||
        sections.find((text) => /Also called .*/.exec(text)?.[0].includes(`\`${name}\``));
      if (!section) return name;
      return options.flatMap((option) => (explains(section, option) ? [] : `${name} ${option.flags}`));
    });
    assert.deepEqual(unexplained, []);
  });

  it("has each error code with its status, and no row that is only a placeholder", () => {
    const lines = errorsPage().split("\n");
    const missing = Object.entries(ERRORS).filter(
      ([name, { status }]) =>
        !lines.some((line) => line.includes(`\`${name}\``) && line.includes(`| ${status} |`)),
    );
    assert.deepEqual(missing, []);
    assert.doesNotMatch(errorsPage(), /\| \{\w+\} \|/);
  });

  it("calls a compose key honoured only if the client uses it after reading it", () => {
    const used = wordsIn(/^cli\/src\/(commands\/stack\/|compose\/(?!read\/|model\.ts))/, /\w+/g);
    for (const { composeKey } of SERVICE_OPTIONS) used.add(composeKey);
    const honoured = withChildren(composeKeys()).filter((key) => treatmentOf(key)[0] === "honoured");
    assert.ok(honoured.some(({ path }) => path === "services.NAME.volumes.bind.propagation"));
    assert.deepEqual(
      honoured.filter(({ name }) => !used.has(name)).map(({ path }) => path),
      // the reader turns it into the short form
      ["services.NAME.devices.permissions"],
    );
  });

  it("has the options of the log drivers that the engine has", () => {
    const option = /(?<=["`])(cache|syslog|fluentd|gelf)-[a-z-]+(?=["`])/g;
    const described = Object.values(LOG_OPTIONS).flatMap((rows) =>
      rows.flatMap(([names]) => names.match(option) ?? []),
    );
    assert.deepEqual(new Set(described), wordsIn(/^runtime-native\/engine\/src\/logs\//, option));
  });

  it("has no label or variable that the code has dropped", () => {
    const used = wordsIn(/^(shared|manager|worker|api|daemon|cli)\/src\/(?!labels\.ts)/, /[\w-]+/g);
    const names = [...Object.keys(LABELS), ...Object.keys({ ...CLIENT_VARIABLES, ...DAEMON_VARIABLES })];
    const isUsed = (name: string): boolean =>
      name.split(".").every((part) => part === "NAME" || used.has(part));
    assert.deepEqual(
      names.filter((name) => !isUsed(name)),
      [],
    );
  });
});
