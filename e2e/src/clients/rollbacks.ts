// Rollbacks of a small stack that must restore no more than they should. The end-to-end tests and the acceptance suite share them.
import assert from "node:assert/strict";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { eventually } from "../wait.ts";
import { Project } from "./project.ts";

const QUICK = "--probation=0s";
const BUSYBOX = { image: "busybox", pull_policy: "never", stop_signal: "SIGKILL" };
const IDLE = { ...BUSYBOX, restart: "always", command: "sleep 100000" };
const BROKEN = { ...IDLE, command: "sh -c 'exit 1'" };

const version = (VERSION: number, more: object = {}): object => ({
  ...IDLE,
  environment: { VERSION },
  ...more,
});

/** A stack that needs only the image busybox. */
export class RollbackStack extends Project {
  readonly name: string;

  constructor(lab: Lab, name: string, node = "node1") {
    super(lab, name);
    this.name = name;
    this.node = node;
  }

  compose(services: object, more: object = {}): this {
    return this.write({ "compose.yaml": JSON.stringify({ services, ...more }) });
  }

  /** Waits until a shell command prints this in the service's task. */
  async prints(service: string, script: string, expected: string): Promise<void> {
    await eventually(`${service} prints ${expected}`, async () =>
      assert.equal(await this.sh(service, script), expected),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.ok("down", "-v", "--force");
  }
}

/** A deployment that was queued behind a cancelled one does not record the cancelled release. */
export async function rollBackPastCancelled(stack: RollbackStack): Promise<void> {
  await stack.compose({ api: version(1), worker: version(1) }).ok("up", QUICK);
  await stack.compose({ api: version(2), worker: version(2) }).ok("up", "-d", "--probation=1h", "worker");
  await stack.ok("up", "-d", QUICK, "api");
  await stack.ok("stack", "cancel", stack.name, "2");
  await stack.compose({ api: version(3), worker: version(2) }).ok("up", QUICK, "api");
  assert.match(await stack.ok("stack", "rollback", QUICK), /to deployment 3/);
  await stack.prints("api", "echo $VERSION", "2");
  await stack.prints("worker", "echo $VERSION", "1");
}

/** The schedule of a rejected release runs the earlier code again. */
export async function rollBackSchedule(stack: RollbackStack): Promise<void> {
  const report = (text: string): object => ({
    ...BUSYBOX,
    command: `echo ${text}`,
    labels: { "creel.schedule": "0 3 1 1 *" },
  });
  await stack.compose({ web: IDLE, report: report("good") }).ok("up", QUICK);
  const error = await stack
    .compose({ web: BROKEN, report: report("rejected") })
    .fails("up", "--probation=1h");
  assert.doesNotMatch(error, /rollback (has )?failed/i);
  assert.match(await stack.ok("job", "run", "report"), /^good$/m);
}

/** A new password prompt outlasts an automatic and a manual rollback. `answers` waits for the site's status. */
export async function rollBackProtectedSite(
  stack: RollbackStack,
  answers: (url: string, status: number) => Promise<void>,
): Promise<void> {
  const host = `${stack.name}.internal`;
  const route = { "creel.http.hosts": host, "creel.http.port": "80", "creel.http.https": "off" };
  const web = (VERSION: number, labels: object): object =>
    version(VERSION, {
      command: "sh -c 'echo hello > /index.html; exec busybox httpd -f -p 80'",
      deploy: { labels: { ...route, ...labels } },
    });
  await stack.compose({ web: web(1, {}), worker: IDLE }).ok("up", QUICK);
  await answers(`http://${host}/`, 200);

  const guarded = { ...web(2, { "creel.http.basic-auth": "users" }), secrets: ["users"] };
  const secrets = { users: { file: "users" } };
  stack.write({ users: "ann:letmein\n" });
  stack.compose({ web: guarded, worker: { ...BROKEN, depends_on: ["web"] } }, { secrets });
  const accept = `--accept-loss open:${host}:auth`;
  assert.ok((await stack.fails("up", "--probation=1h")).includes(`rollback ${stack.name} 1 ${accept}`));
  await stack.prints("web", "echo $VERSION", "1");
  await answers(`http://${host}/`, 401);

  await stack.compose({ web: guarded, worker: IDLE }, { secrets }).ok("up", QUICK);
  assert.ok((await stack.ok("stack", "rollback", QUICK)).includes(accept));
  await stack.prints("web", "echo $VERSION", "1");
  await answers(`http://${host}/`, 401);
  await stack.ok("stack", "rollback", QUICK, stack.name, "1", ...accept.split(" "));
  await answers(`http://${host}/`, 200);
}

/** Deploys two releases. The second has another stored password, also in a secret, and another volume for `db`. */
export async function changePasswordAndVolume(stack: RollbackStack): Promise<void> {
  for (const [number, password] of [
    [1, "old-password"],
    [2, "new-password"],
  ] as const) {
    const web = {
      ...IDLE,
      environment: { VERSION: number, LOGIN: `v${number}:\${LOGIN}` },
      secrets: ["login"],
    };
    const db = { ...IDLE, volumes: [`v${number}:/data`], deploy: { labels: { "creel.backup": "false" } } };
    stack.compose(
      { web, db },
      { volumes: { [`v${number}`]: {} }, secrets: { login: { environment: "LOGIN" } } },
    );
    assert.equal((await stack.run(["env", "set", "LOGIN"], password)).code, 0);
    await stack.ok("up", QUICK, "--accept-loss=data:v1:v2");
    await stack.sh("db", `echo ${number} > /data/version`);
  }
}

/** Prints the version and the values of the service `web` above. */
export const SHOW_VALUES = "echo $VERSION $LOGIN $(cat /run/secrets/login)";

/** A rollback brings back neither the old password nor the outdated volume. */
export async function rollBackPasswordAndVolume(stack: RollbackStack): Promise<void> {
  await changePasswordAndVolume(stack);
  const refusal = await stack.fails("stack", "rollback");
  assert.match(refusal, /since deployment 1: LOGIN\n.* 1 --values keep\n.* 1 --values restore/);
  const output = await stack.ok("stack", "rollback", QUICK, "--values=keep");
  assert.equal(output.match(/_db is not rolled back.*--accept-loss data:v2:v1/g)?.length, 1, output);
  assert.doesNotMatch(refusal + output, /-password/);
  await stack.prints("web", SHOW_VALUES, "1 v1:new-password new-password");
  await stack.prints("db", "cat /data/version", "2");
}
