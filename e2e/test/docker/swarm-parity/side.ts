// One cluster of the comparison, driven by Docker's client.
import type { Cli } from "../../../src/clients/cli.ts";
import { until } from "../../../src/wait.ts";

/** A command that takes longer counts as hanging. */
const COMMAND_MS = 90_000;

/** Runs commands, and records what a user sees. */
export class Side {
  readonly observed = new Map<string, string>();
  readonly cli: Cli;
  #completed = new Set<string | undefined>();

  constructor(cli: Cli) {
    this.cli = cli;
  }

  /** Runs a line, in which quotes group words. Records its exit code, and then the service's update state and tasks. */
  async step(key: string, line: string, service = "", timeout = COMMAND_MS): Promise<string> {
    const { code, stdout, stderr } = await this.cli.run(words(line), { timeout }).catch((error: Error) => {
      if (!error.message.includes("not ended after")) throw error;
      return { code: "hangs", stdout: "", stderr: "" };
    });
    this.observed.set(`${key}: exit code`, String(code));
    if (service !== "") await this.look(key, service);
    return stdout + stderr;
  }

  ok(line: string): Promise<string> {
    return this.cli.ok(...words(line));
  }

  /** Records the state of the update, once it has ended, and how many tasks run or have completed. */
  async look(key: string, service: string): Promise<void> {
    const state = await until(`the update of ${service} ends`, async () => {
      const text = await this.ok(
        `service inspect -f '{{if .UpdateStatus}}{{.UpdateStatus.State}}{{else}}none{{end}}' ${service}`,
      );
      return ["updating", "rollback_started"].includes(text) ? undefined : text;
    });
    this.observed.set(`${key}: update`, state);
    // which tasks run in a crash loop depends on timing
    if (state === "paused") return;
    const running = (await this.states(service)).filter((each) => each === "Running");
    this.observed.set(`${key}: running`, String(running.length));
    const lines = (await this.ok(`service ps --format '{{.CurrentState}} {{.ID}}' ${service}`)).split("\n");
    const completed = new Set(
      lines.filter((line) => line.startsWith("Complete")).map((line) => line.split(" ").at(-1)),
    );
    this.observed.set(`${key}: newly completed`, String(completed.difference(this.#completed).size));
    this.#completed = completed;
  }

  async states(service: string): Promise<string[]> {
    const lines = await this.ok(`service ps --format {{.CurrentState}} ${service}`);
    return lines.split("\n").map((line) => line.split(" ")[0] ?? "");
  }

  /** The running container of a slot. */
  container(service: string, slot: number): Promise<string> {
    return until(
      `${service}.${slot} runs`,
      async () => (await this.ok(`ps -q --filter name=${service}.${slot}.`)) || undefined,
    );
  }

  /** The IPv4 addresses of a name, as a container gets them. */
  async resolve(container: string, name: string): Promise<string[]> {
    const { stdout } = await this.cli.run(["exec", container, "busybox", "nslookup", "-type=a", `${name}.`]);
    return [...stdout.matchAll(/^Address: ([\d.]+)$/gm)].flatMap(([, address]) => address ?? []);
  }
}

function words(line: string): string[] {
  return [...line.matchAll(/'([^']*)'|\S+/g)].map(([word, quoted]) => quoted ?? word);
}
