import assert from "node:assert/strict";
import { Store } from "@creel/manager/store";
import { CreelError, isCreelError } from "@creel/shared";
import { type Action, Entry } from "@creel/shared/gen/cluster/v1/actions.ts";
import { ControlRequest, type ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import {
  Cluster,
  Network,
  Node,
  Secret,
  Service,
  ServiceSpec,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Grants, User, UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import { DIRECTORY_ID, directoryOf, USERS } from "@creel/shared/kinds/users";
import { STACK_LABEL } from "@creel/shared/stack";
import type { ImageContext } from "../../src/images/image-digest.ts";
import { checkChange } from "../../src/roles/changes.ts";
import { Scope } from "../../src/roles/scope.ts";

type Labels = Record<string, string>;
type SpecParts = NonNullable<Parameters<typeof ServiceSpec.fromPartial>[0]>;
/** A request as `[kind, value]`. */
export type Request = [kind: NonNullable<ControlRequest["kind"]>["$case"], value: unknown];
/** A title, a request, and why it is refused. Without a reason, it is allowed. */
export type Row = [title: string, request: Request, refusal?: RegExp];

/** The digests that a node has for `nginx`, and that its registry has. */
export const DIGESTS = { onNode: `sha256:${"a".repeat(64)}`, inRegistry: `sha256:${"b".repeat(64)}` };

const images = {
  cluster: {
    findImages: async () => ({ found: ["other", DIGESTS.onNode].map((digest) => ({ image: { digest } })) }),
  },
  registry: () => ({}),
  engine: {
    images: {
      async resolve({ ref }: { ref: string }) {
        if (!ref.endsWith(DIGESTS.inRegistry)) throw new CreelError("conflict", { message: "not found" });
      },
    },
  },
} as unknown as ImageContext;

/** The name and labels of an object of the stack that its name begins with. */
export function named(name: string, labels: Labels = {}): { name: string; labels: Labels } {
  return { name, labels: { [STACK_LABEL]: name.split("_")[0] ?? "", ...labels } };
}

export function spec(name: string, container: object = {}, more: SpecParts = {}): ServiceSpec {
  return ServiceSpec.fromPartial({
    mode: { $case: "replicated", value: { replicas: 1 } },
    task: { container: { image: "nginx", ...container } },
    ...more,
    ...named(name, more.labels as Labels),
  });
}

/** A cluster in which the deployer `ci` has the stack `shop`, and another team has `blog`. An object's id is its name. */
export class TwoTeams {
  readonly #store = new Store();
  #index = 0;
  readonly #stacks: string[];

  constructor(grants: Partial<Grants> = {}, stacks = ["shop"]) {
    this.#stacks = stacks;
    this.apply("putCluster", { cluster: Cluster.fromPartial({ id: "c" }) });
    const users = [
      {
        name: "blogger",
        role: "deployer",
        stacks: ["blog"],
        grants: { paths: ["/"], volumes: ["blog_data"] },
      },
      { name: "ci", role: "deployer", stacks, grants },
    ];
    this.write(USERS.put(UserDirectory.fromPartial({ id: DIRECTORY_ID, users })));
    for (const stack of ["blog", "shop"]) {
      this.service(
        spec(
          `${stack}_web`,
          {},
          { labels: { "creel.http.hosts": `${stack}.test`, "creel.http.port": "80" } },
        ),
      );
      this.network(named(`${stack}_net`));
      this.file("secret", named(`${stack}_key`));
      this.file("config", named(`${stack}_conf`));
    }
  }

  apply($case: string, value: unknown, time = 1): void {
    const actions = [{ kind: { $case, value } } as Action];
    const { refusals } = this.#store.apply(Entry.fromPartial({ time, actions }), ++this.#index);
    if (refusals.length > 0) throw new Error(JSON.stringify(refusals));
  }

  write(...writes: ObjectWrite[]): void {
    this.apply("writeObjects", { writes });
  }

  service(spec: ServiceSpec, previousSpec?: ServiceSpec): void {
    this.apply("putService", { service: Service.fromPartial({ id: spec.name, spec, previousSpec }) });
  }

  network(spec: { name: string; labels: Labels }): void {
    this.apply("putNetwork", { network: Network.fromPartial({ id: spec.name, spec }) });
  }

  /** Its current value is `value`, and its former one `former`. */
  file(kind: "secret" | "config", spec: { name: string; labels: Labels; driver?: { name: string } }): void {
    const revisions = ["former", "value"].map((text, i) => ({ number: i + 1, data: Buffer.from(text) }));
    const file = Secret.fromPartial({ id: spec.name, spec, revisions, revision: 2 });
    this.apply(kind === "secret" ? "putSecret" : "putConfig", { [kind]: file });
  }

  /** Adds a node with these volumes, each labelled with its stack. */
  volumes(stacks: Labels, withDriver: string[] = []): void {
    const description = { hostname: "n1", volumes: Object.keys(stacks), volumeFacts: { stacks, withDriver } };
    this.apply("putNode", { node: Node.fromPartial({ id: "n1", spec: {}, description }) });
  }

  /** Adds another deployer. */
  deployer(name: string, stacks: string[], grants: Partial<Grants> = {}): void {
    const directory = directoryOf(this.scope.view) ?? assert.fail();
    const user = User.fromPartial({ name, role: "deployer", stacks, grants });
    this.write(USERS.put({ ...directory, users: [...directory.users, user] }));
  }

  get scope(): Scope {
    return new Scope({ name: "ci", role: "deployer", stacks: this.#stacks }, this.#store.view());
  }

  /** Returns the value of the request as it goes on to the leader. */
  async allowed<Value>([$case, value]: Request): Promise<Value> {
    const request = ControlRequest.fromPartial({ kind: { $case, value } } as ControlRequest);
    await checkChange(this.scope, images, request);
    return request.kind?.value as Value;
  }

  /** Why the request is refused; empty if it is allowed. */
  refusal(request: Request): Promise<string> {
    return this.allowed(request).then(
      () => "",
      (error: unknown) => (isCreelError(error, "not_allowed") ? error.message : Promise.reject(error)),
    );
  }
}

/** Defines a test for each row. */
export function itChecks(cluster: () => TwoTeams, rows: Row[]): void {
  for (const [title, request, refusal] of rows)
    it(`${refusal ? "may not" : "may"} ${title}`, async () =>
      assert.match(await cluster().refusal(request), refusal ?? /^$/));
}
