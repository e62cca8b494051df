import { Readable } from "node:stream";
import type { RestClient } from "@creel/shared/client/calls";
import { DaemonError } from "@creel/shared/client/errors";
import type { Clock } from "@creel/shared/clock";
import type { Backend } from "../server/backend.ts";

/** A REST API with fixed answers, by route. A function is called for each request. Time passes only while the caller waits. */
export class FakeApi {
  /** The requests that change something. */
  readonly changes: [key: string, request: unknown][] = [];
  readonly answers: Record<string, unknown>;
  now = 0;

  constructor(answers: Record<string, unknown> = {}) {
    this.answers = answers;
  }

  get backend(): Backend {
    const clock: Clock = {
      now: () => this.now,
      after: (ms, fn) => {
        this.now += ms;
        queueMicrotask(fn);
        return { cancel() {} };
      },
    };
    const call = async (key: string, request: unknown) => {
      if (key.startsWith("POST") && !key.endsWith("/plan")) this.changes.push([key, request]);
      else if (!(key in this.answers)) throw new DaemonError(404, `no answer for ${key}`);
      const answer = this.answers[key];
      return typeof answer === "function" ? answer(request) : structuredClone(answer);
    };
    const open = async (key: string, request: unknown) =>
      Readable.from([Buffer.from(JSON.stringify(await call(key, request)))]);
    const client = { clock, call, open } as unknown as RestClient;
    return { client, author: "ana", watch: (signal) => (this.answers.watch as Backend["watch"])(signal) };
  }
}
