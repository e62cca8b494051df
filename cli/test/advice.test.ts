import assert from "node:assert/strict";
import { once } from "node:events";
import { globSync, readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createServer, get } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { CreelError } from "@creel/shared/errors";
import type { Command } from "commander";
import { fullName, loadCommand } from "../src/command.ts";
import { DaemonError, errorText } from "../src/error.ts";
import { makeProgram } from "../src/program.ts";

const ROOT = new URL("../..", import.meta.url).pathname;
const SOURCES = "{api,builder,bus,cli,daemon,dashboard,manager,shared,worker}/src/**/*.ts";

/** Commands of docker that messages name on purpose. */
const MEANS_DOCKER = [
  "to stop it permanently",
  "copy them with docker cp",
  "docker compose up -d --force-recreate",
  "needs a session: use docker build", // creel build has no --output
  "if it is Swarm, run docker swarm leave there",
  "(or docker context import)",
  "docker save web | creel load",
];

interface Mention {
  place: string;
  line: string;
  /** Matches sentences that instruct the reader to run a command; elsewhere `creel` may be the subject. */
  isAdvised: boolean;
  /** The words after the program's name, up to the end of the phrase. */
  words: string[];
}

/** Where the sources name a program outside of comments. Lines are as `creel` would print them in an error. */
function mentionsOf(program: string): Mention[] {
  const phrase = new RegExp(`(?<![\\w./-])${program} ([a-z][\\w =|-]*)`, "g");
  return globSync(SOURCES, { cwd: ROOT }).flatMap((file) =>
    readFileSync(join(ROOT, file), "utf8")
      .split("\n")
      .flatMap((source, index) => {
        if (!source.includes(`${program} `) || /^\s*(\/\/|\/?\*)/.test(source)) return [];
        const line = errorText(new Error(source.replace(/ \/\/ .*/, ""))).slice("creel: ".length);
        return [...line.matchAll(phrase)].map(({ 1: rest = "", index: column }) => ({
          place: `${file}:${index + 1}`,
          line,
          isAdvised: /\b(use|run|see|with|then|try) ['"]?$/i.test(line.slice(0, column)),
          words: rest
            .replace(/ (\||--|creel)( .*|$)/, "")
            .trim()
            .split(" "),
        }));
      }),
  );
}

/** The command that the first words name, and the words after them. */
async function resolve(command: Command, words: string[]): Promise<[Command, string[]]> {
  const [first = "", ...rest] = words;
  const child = command.commands.find((each) => [each.name(), ...each.aliases()].includes(first));
  return child ? resolve(await loadCommand(child), rest) : [command, words];
}

describe("commands suggested in messages", () => {
  const program = makeProgram();

  it("exist, with their options", async () => {
    const mentions = mentionsOf("creel");
    assert.ok(mentions.length > 300, `${mentions.length} mentions`);
    const wrong: string[] = [];
    for (const { place, words, isAdvised } of mentions) {
      const [command, rest] = await resolve(program, words);
      const name = fullName(command);
      const takesAnyWord = command.commands.length === 0 || name === "creel why";
      if (isAdvised && !takesAnyWord && rest.length > 0)
        wrong.push(`${place}: ${name} has no command ${rest[0]}`);
      // Options after a word of the sentence, or after an image, may be another command's.
      const end = rest.findIndex((word, i) => !word.startsWith("-") && !rest[i - 1]?.startsWith("-"));
      for (const word of end < 0 ? rest : rest.slice(0, end)) {
        const flag = /^--[a-z-]+/.exec(word)?.[0];
        if (flag && flag !== "--help" && !command.options.some(({ long }) => long === flag))
          wrong.push(`${place}: ${name} has no option ${flag}`);
      }
    }
    assert.deepEqual(wrong, []);
  });

  it("are not docker's, which would talk to the user's own machine", async () => {
    const wrong: string[] = [];
    for (const { place, line, words } of mentionsOf("docker")) {
      const [command] = await resolve(program, words);
      // messages name Docker Compose to compare with it, or to migrate from it
      if (command !== program && words[0] !== "compose" && !MEANS_DOCKER.some((text) => line.includes(text)))
        wrong.push(place);
    }
    assert.deepEqual(wrong, []);
  });

  it("name creel even where the API must use dockerd's wording", () => {
    const { message } = new CreelError("not_a_manager");
    assert.match(message, /Use "docker swarm init" or "docker swarm join"/);
    assert.match(errorText(new DaemonError(503, message)), /Use "creel swarm init" or "creel swarm join"/);
    assert.match(errorText(new DaemonError(404, "app may require 'docker login'")), /require 'creel login'$/);
  });

  it("name a file that cannot be read before the cause", async () => {
    const error = await readFile("/no/such.context").catch((error) => error);
    assert.equal(errorText(error), "creel: cannot access /no/such.context: no such file or directory");
  });

  it("reports a truncated response", async () => {
    const server = createServer((_, response) => response.write("half", () => response.destroy()));
    await once(server.listen(0, "127.0.0.1"), "listening");
    const [response] = await once(
      get({ host: "127.0.0.1", port: (server.address() as AddressInfo).port }),
      "response",
    );
    const [error] = await once(response.resume(), "error");
    server.close();
    assert.match(errorText(error), /^creel: the connection to the node was lost: the output is incomplete$/);
  });
});
