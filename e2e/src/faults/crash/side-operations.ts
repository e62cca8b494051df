import assert from "node:assert/strict";
import { tar } from "../../../../tools/src/image.ts";
import { type Rest, RestError } from "../../../../tools/src/rest.ts";

/** An operation that does not change a container's state. */
export interface SideOperation {
  name: string;
  run: () => Promise<unknown>;
}

/** An additional network for containers. */
export const SECOND_NETWORK = "crash-second";

const CONTENT = "copied in";

/** Ignores the errors for a container that is already connected or disconnected. */
async function ignoreUnchanged(request: Promise<unknown>): Promise<void> {
  await request.catch((error) => {
    if (!(error instanceof RestError) || ![403, 404, 409].includes(error.status)) throw error;
  });
}

/** The side operations for a container: on its files, its log, and while it runs, its networks. */
export function sideOperations(rest: Rest, name: string, runs: boolean): SideOperation[] {
  const path = `/containers/${name}`;
  const files: SideOperation[] = [
    {
      name: "copy",
      run: async () => {
        const archive = await tar([{ path: "copied", content: Buffer.from(CONTENT) }]);
        await rest.call("PUT", `${path}/archive?path=/tmp`, archive);
        const back = await rest.get<string>(`${path}/archive?path=/tmp/copied`);
        assert.equal(back.slice(512, 512 + CONTENT.length), CONTENT, `${name}: what was copied in`);
      },
    },
    { name: "export", run: () => rest.get(`${path}/export`) },
    { name: "logs", run: () => rest.get(`${path}/logs?stdout=1&stderr=1`) },
    { name: "prune volumes", run: () => rest.post("/volumes/prune") },
  ];
  const networks: SideOperation[] = [
    {
      name: "connect",
      run: () => ignoreUnchanged(rest.post(`/networks/${SECOND_NETWORK}/connect`, { Container: name })),
    },
    {
      name: "disconnect",
      run: () =>
        ignoreUnchanged(
          rest.post(`/networks/${SECOND_NETWORK}/disconnect`, { Container: name, Force: true }),
        ),
    },
  ];
  return runs ? [...files, ...networks] : files;
}
