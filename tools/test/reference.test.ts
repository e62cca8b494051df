import assert from "node:assert/strict";
import { SERVICE_OPTIONS } from "@creel/shared/api/service-options";
import { LABELS } from "@creel/shared/labels";
import { treatmentOf } from "../src/generate/reference/compose.ts";
import { composeKeys, withChildren } from "../src/generate/reference/compose-keys.ts";
import { LOG_OPTIONS } from "../src/generate/reference/log-options.ts";
import { CLIENT_VARIABLES, DAEMON_VARIABLES } from "../src/generate/reference/variables.ts";
import { sources } from "../src/tidy/files.ts";

/** The words of the sources whose paths match. */
function wordsIn(paths: RegExp, word: RegExp): Set<string> {
  return new Set(sources().flatMap(({ path, text }) => (paths.test(path) ? (text.match(word) ?? []) : [])));
}

describe("the reference", () => {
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
