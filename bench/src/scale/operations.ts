import { setTimeout as delay } from "node:timers/promises";
import { scaleService, wantedTasks } from "../../../tools/src/demo/service.ts";
import type { Rest } from "../../../tools/src/rest.ts";
import { addressOf, poll, type Task } from "../cluster.ts";
import { timeOf } from "../measure.ts";
import type { Prober } from "./prober.ts";

export const NETWORK = "bench";
export const MANY = 50;
export const FEW = 3;
export const PARALLELISM = 10;
/** Short operations need a finer resolution, and their lists of tasks are cheap. */
const FINE_POLL_MS = 10;
/** Remaining work must not disturb the next sample. */
const SETTLE_MS = 1_500;

const seconds = async (work: () => Promise<unknown>): Promise<number> => (await timeOf(work)) / 1000;

/** Operations on a service of whoami, by the same requests on both sides. Each returns its duration in seconds. */
export class Operations {
  /** Of each node. The first is the manager. */
  readonly #nodes: Rest[];
  readonly #rest: Rest;
  readonly #image: string;
  readonly #prober: Prober;
  #others = 0;

  constructor(nodes: [Rest, ...Rest[]], image: string, prober: Prober) {
    this.#nodes = nodes;
    this.#rest = nodes[0];
    this.#image = image;
    this.#prober = prober;
  }

  async create(): Promise<number> {
    let id = "";
    const took = await seconds(async () => {
      id = await this.#create(FEW);
      await this.#answering(id, FEW);
    });
    await this.#remove(id);
    return took;
  }

  scaleUp(): Promise<number> {
    return this.#timeOnService(1, async (id) => {
      await scaleService(this.#rest, id, MANY);
      await this.#answering(id, MANY);
    });
  }

  /** Until the other containers have stopped. */
  scaleDown(): Promise<number> {
    return this.#timeOnService(MANY, async (id) => {
      await scaleService(this.#rest, id, 1);
      await this.#containersLeft(id, 1, "running");
    });
  }

  update(): Promise<number> {
    return this.#timeOnService(MANY, async (id, old) => {
      const { Version } = await this.#rest.get<{ Version: { Index: number } }>(`/services/${id}`);
      await this.#rest.post(`/services/${id}/update?version=${Version.Index}`, this.#spec(MANY, 2));
      await this.#answering(id, MANY, old);
    });
  }

  replaceKilled(): Promise<number> {
    return this.#timeOnService(FEW, async (id, old) => {
      await this.#rest.post(`/containers/${old[0]!.Status.ContainerStatus!.ContainerID}/kill`, undefined);
      await this.#answering(id, 1, old);
    });
  }

  /** Runs a measurement of its own beside a service of one task, whose container it gets. */
  async withOneTask(measure: (container: string) => Promise<number>): Promise<number> {
    const id = await this.#create(1);
    const [task] = await this.#answering(id, 1);
    await delay(SETTLE_MS);
    const took = await measure(task!.Status.ContainerStatus!.ContainerID);
    await this.#remove(id);
    return took;
  }

  /** Adds services of one replica until there are `count`. They stay. */
  async keepOthers(count: number): Promise<void> {
    const ids: string[] = [];
    while (this.#others < count) ids.push(await this.#create(1, `other-${this.#others++}`));
    for (const id of ids) await this.#answering(id, 1);
    await delay(2 * SETTLE_MS);
  }

  /** Creates services of one replica one after another. `used` is how much `counter` has grown meanwhile. */
  async addServices(count: number, counter: () => number): Promise<{ seconds: number; used: number }> {
    const [ids, before] = [[] as string[], counter()];
    const took = await seconds(async () => {
      while (ids.length < count) {
        const id = await this.#create(1, `added-${ids.length}`);
        ids.push(id);
        await this.#answering(id, 1);
      }
    });
    const used = counter() - before;
    await Promise.all(ids.map((id) => this.#remove(id)));
    return { seconds: took, used };
  }

  #spec(replicas: number, version: number, name = "web"): object {
    return {
      Name: name,
      TaskTemplate: {
        ContainerSpec: { Image: this.#image, Env: [`VERSION=${version}`], StopGracePeriod: 10e9 },
        Networks: [{ Target: NETWORK }],
        RestartPolicy: { Condition: "any", Delay: 0 },
      },
      Mode: { Replicated: { Replicas: replicas } },
      UpdateConfig: {
        Parallelism: PARALLELISM,
        Delay: 0,
        Order: "stop-first",
        FailureAction: "pause",
        Monitor: 5e9,
      },
    };
  }

  async #create(replicas: number, name?: string): Promise<string> {
    return (await this.#rest.post<{ ID: string }>("/services/create", this.#spec(replicas, 1, name))).ID;
  }

  async #timeOnService(
    replicas: number,
    work: (id: string, tasks: Task[]) => Promise<void>,
  ): Promise<number> {
    const id = await this.#create(replicas);
    const tasks = await this.#answering(id, replicas);
    await delay(SETTLE_MS);
    const took = await seconds(() => work(id, tasks));
    await this.#remove(id);
    return took;
  }

  /** Waits until `count` tasks other than `old` run, and each has answered. */
  async #answering(id: string, count: number, old: Task[] = []): Promise<Task[]> {
    const known = new Set(old.map(({ ID }) => ID));
    const answers: Promise<Task>[] = [];
    const look = async (): Promise<true | undefined> => {
      for (const task of (await wantedTasks(this.#rest, id)) as unknown as Task[]) {
        if (task.Status.State !== "running" || known.has(task.ID)) continue;
        known.add(task.ID);
        const answer = this.#prober.answered(`${addressOf(task, NETWORK)}:8080`).then(() => task);
        // its error is thrown where it is awaited
        answer.catch(() => {});
        answers.push(answer);
      }
      return answers.length >= count || undefined;
    };
    await poll(`${count} running tasks`, look, count <= FEW ? FINE_POLL_MS : undefined);
    return await Promise.all(answers);
  }

  async #containersLeft(id: string, count: number, which: "running" | "all"): Promise<void> {
    const filters = encodeURIComponent(JSON.stringify({ label: [`com.docker.swarm.service.id=${id}`] }));
    const path = `/containers/json?all=${Number(which === "all")}&filters=${filters}`;
    await poll(`${count} containers left`, async () => {
      const lists = await Promise.all(this.#nodes.map((rest) => rest.get<unknown[]>(path)));
      return lists.flat().length <= count || undefined;
    });
  }

  async #remove(id: string): Promise<void> {
    await this.#rest.call("DELETE", `/services/${id}`);
    await this.#containersLeft(id, 0, "all");
    await delay(SETTLE_MS);
  }
}
