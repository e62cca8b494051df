import assert from "node:assert/strict";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { policyOf, type StackContext } from "@creel/shared/policy";
import { STACK_LABEL } from "@creel/shared/stack";
import { failoverGroups } from "../../src/features/data/failover/policy.ts";
import { standbyGroups } from "../../src/features/data/standby/groups.ts";
import { admit } from "../../src/features/services/policy/admission.ts";
import {
  ineffectiveInDeployment,
  ineffectiveInService,
  ineffectiveRisks,
} from "../../src/features/services/policy/ineffective.ts";
import { instancesNamed } from "../../src/features/volume-inventory/instances.ts";
import { dumpOf, ownScheduleOf } from "../../src/features/volume-inventory/labels.ts";
import { Sim } from "../support/sim.ts";

type Fields = Parameters<typeof ServiceSpec.fromPartial>[0];
const replicas = (count: number): Fields => ({ mode: { $case: "replicated", value: { replicas: count } } });
const spec = (fields: Fields = {}, container: object = {}): ServiceSpec =>
  ServiceSpec.fromPartial({
    name: "web",
    ...replicas(1),
    task: { container: { image: "web", ...container } },
    ...fields,
  });
const inStack = (more: Partial<StackContext> = {}): StackContext => ({
  awaitedAs: [],
  looksOneOff: false,
  ...more,
});
const PORT = { endpoint: { ports: [{ targetPort: 80 }] } };
const DATA = { type: "volume", source: "data", target: "/data" };

function cluster(...specs: ServiceSpec[]): Sim {
  const sim = new Sim();
  sim.cluster();
  sim.nodes("n1");
  for (const each of specs) {
    sim.service(each.name, each);
    sim.run(10_000);
  }
  return sim;
}

describe("a service's policy", () => {
  it("has one role, which a label overrides", () => {
    const rows: [ServiceSpec, Partial<StackContext>, string][] = [
      [spec({ mode: { $case: "globalJob", value: {} } }), {}, "job"],
      [spec(PORT), { awaitedAs: ["completed"] }, "job"],
      [spec(PORT), { looksOneOff: true }, "server"],
      [spec(), { awaitedAs: ["healthy"] }, "server"],
      [spec(), { awaitedAs: ["started"], looksOneOff: true }, "server?"],
      [spec({ labels: { "traefik.enable": "true" } }), {}, "server?"],
      [spec({ labels: { "traefik.enable": "false" } }), {}, "worker?"],
      [spec(), { looksOneOff: true }, "job?"],
      [spec({}, { healthcheck: { test: ["CMD", "true"] } }), { looksOneOff: true }, "worker?"],
      [spec({ labels: { "creel.role": "server" } }), { looksOneOff: true }, "server"],
      [spec({ ...PORT, labels: { "creel.role": "worker" } }), {}, "worker"],
      [spec({ ...PORT, mode: undefined, labels: { "creel.role": "job" } }), {}, "job"],
    ];
    for (const [i, [each, context, expected]] of rows.entries()) {
      const { kind, isGuess } = policyOf(each, inStack(context)).role;
      assert.equal(kind + (isGuess ? "?" : ""), expected, `row ${i}`);
    }
  });

  it("explains the update order that a deployment uses", () => {
    const rows: [ServiceSpec, RegExp][] = [
      [spec(PORT), /^start-first: serves visitors/],
      [spec(), /^stop-first: has no port/],
      [spec(PORT, { mounts: [DATA] }), /^stop-first: writes to volume data$/],
      [spec(PORT, { mounts: [{ ...DATA, readOnly: true }] }), /^start-first/],
      [spec({ ...PORT, ...replicas(2) }, { mounts: [DATA] }), /^start-first: its replicas/],
      [
        spec({ ...PORT, ...replicas(2) }, { mounts: [{ ...DATA, source: "d{{.Task.Slot}}" }] }),
        /^stop-first/,
      ],
      [spec({ ...PORT, update: { order: "start-first" } }, { mounts: [DATA] }), /^start-first/],
      [spec(PORT, { labels: { "creel.drain": "stop-first" } }), /^stop-first: label creel.drain$/],
      [spec(PORT, { devices: [{ hostPath: "/dev/dri" }] }), /^stop-first: uses a device$/],
    ];
    for (const [each, expected] of rows) {
      const { order, reason } = policyOf(each, inStack()).updates;
      assert.match(`${order}: ${reason}`, expected);
    }
  });

  it("guesses dependencies from addresses, unless they are declared", () => {
    const needed = (variable: string, labels = {}, context?: StackContext): string =>
      policyOf(spec({ labels }, { env: [variable] }), context)
        .dependencies()
        .map(({ service }) => service)
        .join();
    for (const variable of [
      "DB_HOST=db",
      "DB_ADDRESS=db",
      "X=db:5432",
      "DB_URL=postgres://me@db/app",
      "DB_URL=mysql+pymysql://db",
    ])
      assert.equal(needed(variable), "db", variable);
    assert.equal(needed("ES_HOSTS=a,b"), "a,b");
    assert.equal(needed("POSTGRES_USER=app"), "");
    assert.equal(needed("DB_HOST=db", { "creel.depends-on": "none" }), "");
    assert.equal(needed("DB_HOST=db", { "creel.depends-on": "cache" }), "cache");
    const optional = { service: "db", condition: "started", restart: false, optional: true } as const;
    assert.equal(needed("DB_HOST=db", {}, inStack({ dependsOn: [optional] })), "");
  });

  it("does not copy another stack's volume along with a reader's own", () => {
    const mounts = [
      { ...DATA, readOnly: true },
      { ...DATA, source: "own", target: "/own" },
    ];
    const { view } = cluster(
      spec({ name: "shop_db", labels: { [STACK_LABEL]: "shop" } }, { mounts: [DATA] }),
      spec({ name: "bi_reader", labels: { [STACK_LABEL]: "bi", "creel.standby": "1m" } }, { mounts }),
    );
    assert.deepEqual(
      standbyGroups(view).map(({ instances }) => instances.map(({ name }) => name)),
      [["own"]],
    );
  });

  it("applies only to data that its stack writes", () => {
    const effectsOfReaderIn = (stack: string) => {
      const labels = {
        [STACK_LABEL]: stack,
        "creel.standby": "1m",
        "creel.failover": "5m",
        "creel.backup.dump": "true",
        "creel.backup.restore": "true",
        "creel.backup.path": "/data",
      };
      const volumeLabels = { "creel.backup": "false", "creel.backup.schedule": "0 0 1 1 *" };
      const { view } = cluster(
        spec({ name: "shop_db", labels: { [STACK_LABEL]: "shop" } }, { mounts: [DATA] }),
        spec({ name: `${stack}_reader`, labels }, { mounts: [{ ...DATA, readOnly: true, volumeLabels }] }),
      );
      const { included, services } = instancesNamed(view, "data")[0] ?? assert.fail();
      const effects = [
        !included,
        dumpOf(services, "data"),
        ownScheduleOf(services, "data"),
        standbyGroups(view)[0],
        failoverGroups(view)[0],
      ];
      return [effects.filter(Boolean).length, ineffectiveRisks(view).length];
    };
    // One risk is that the reader both dumps and excludes the volume.
    assert.deepEqual(effectsOfReaderIn("shop"), [5, 1]);
    assert.deepEqual(effectsOfReaderIn("blog"), [0, 2]);
  });
});

describe("a setting that cannot take effect", () => {
  for (const [label, value, expected] of [
    ["creel.backups.continuous", "postgres", /did you mean creel.backup.continuous\?/],
    ["creel.fail-over", "5m", /did you mean creel.failover\?/],
    ["creel.shedule", "0 3 * * *", /did you mean creel.schedule\?/],
    ["creel.https.hosts", "shop.test", /did you mean creel.http.hosts\?/],
    ["creel.drain", "stop_first", /must be stop-first/],
    ["creel.schedule.timeout", "1m", /has no label creel.schedule/],
    ["creel.schedule.timout", "1m", /did you mean/],
    ["creel.scale.wait", "1m", /never sleeps/],
    ["creel.keep-old", "1h", /has no route/],
    ["creel.check", "/up", /has no route or published TCP port/],
    ["creel.standby", "1m", /has no local volume/],
    ["creel.backup", "true", /has no data/],
    ["creel.role", "job", /without a job mode/],
  ] as const)
    it(`is a warning and a risk of a service that has it: ${label}=${value}`, () => {
      const labelled = spec({ labels: { [label]: value } });
      admit(labelled);
      const { view } = cluster(labelled);
      assert.match(ineffectiveInService(view, labelled).join(), expected);
      assert.match(ineffectiveRisks(view)[0]?.Summary ?? "", expected);
    });

  it("includes a service that does not exist, and a path inside a mount", () => {
    const labels = { "creel.depends-on": "db,cahce", "creel.backup.exclude": "/data/tmp" };
    const { view } = cluster(spec({ name: "db" }), spec({ labels }, { mounts: [DATA] }));
    assert.deepEqual(
      ineffectiveRisks(view).map(({ Summary }) => Summary),
      [
        "service web: the label creel.depends-on names cahce, but there is no such service",
        "service web: creel.backup.exclude has no effect on /data/tmp: it excludes only whole mounts",
      ],
    );
  });

  it("includes an exclusion that matches no mount", () => {
    const texts = (path: string) =>
      ineffectiveRisks(
        cluster(spec({ labels: { "creel.backup.exclude": path } }, { mounts: [DATA] })).view,
      ).map(({ Summary }) => Summary);
    assert.deepEqual(texts("/dta"), [
      "service web: creel.backup.exclude has no effect on /dta: nothing is mounted there; it mounts /data",
    ]);
    assert.deepEqual(texts("/data/,/var/cache/app"), []);
  });

  it("includes a backup of data that is excluded or cannot be backed up", () => {
    const excluded = { ...DATA, volumeLabels: { "creel.backup": "false" } };
    const nfs = { ...DATA, volumeOptions: { type: "nfs", device: ":/export" } };
    const dump = { "creel.backup.dump": "a", "creel.backup.restore": "b" };
    for (const [labels, mount] of [
      [{ "creel.backup.continuous": "postgres" }, excluded],
      [dump, excluded],
      [{ "creel.backup": "true" }, nfs],
      [{ "creel.backup.schedule": "0 3 * * *" }, excluded],
    ] as const) {
      const issuesWith = (each: object) => policyOf(spec({ labels }, { mounts: [each] })).issues;
      assert.match(issuesWith(mount)[0]?.text ?? "", /so creel.backup\S* has no effect/);
      assert.deepEqual(issuesWith(DATA), []);
    }
  });

  it("includes creel.keep-old on a service whose updates are stop-first", () => {
    const labels = { "creel.keep-old": "1h", "creel.http.hosts": "shop.test", "creel.http.port": "80" };
    assert.match(
      policyOf(spec({ labels }, { mounts: [DATA] })).issues[0]?.text ?? "",
      /writes to volume data/,
    );
    assert.deepEqual(policyOf(spec({ labels, ...replicas(2) }, { mounts: [DATA] })).issues, []);
  });

  it("does not include a dependency that a deployment of single services leaves out", () => {
    const content = { services: [{ spec: spec({ labels: { "creel.depends-on": "db" } }) }] };
    const count = (partial: boolean) =>
      ineffectiveInDeployment(cluster().view, Deploy.fromPartial({ content, partial })).length;
    assert.deepEqual([count(false), count(true)], [1, 0]);
  });

  it("includes failover without a copy", () => {
    const services = [{ spec: spec({ labels: { "creel.failover": "5m" } }, { mounts: [DATA] }) }];
    const deploy = Deploy.fromPartial({ content: { services } });
    assert.match(ineffectiveInDeployment(cluster().view, deploy).join(), /needs creel.standby/);
  });

  it("includes missing cluster prerequisites, except in a preview", () => {
    const labels = { "creel.backup.continuous": "postgres", "creel.standby": "1m", "creel.failover": "5m" };
    const db = spec({ labels }, { mounts: [DATA] });
    assert.match(ineffectiveInService(cluster().view, db).join(), /backup init.*second node.*three managers/);
    assert.deepEqual(ineffectiveInService(cluster().view, db, true), []);
  });

  it("does not reject a longer standby interval with an unchanged failover label", () => {
    const withInterval = (interval: string) =>
      spec({ labels: { "creel.standby": interval, "creel.failover": "5m" } });
    assert.throws(() => admit(withInterval("1h")), /at least 40s more/);
    assert.doesNotThrow(() => admit(withInterval("1h"), { spec: withInterval("1m") }));
  });
});
