import assert from "node:assert/strict";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { DashboardLogin, SharedDashboard } from "@creel/shared/gen/cluster/v1/dashboard.ts";
import { NodeState, SecretSpec, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { User, UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import { write } from "@creel/shared/kind";
import { DASHBOARD_LOGINS, DASHBOARDS } from "@creel/shared/kinds/dashboard";
import { USERS } from "@creel/shared/kinds/users";
import { selfSignedCa, serialNumber, signLeaf } from "../../src/cluster/ca/certificates.ts";
import { exportKey, newKeys, x509 } from "../../src/cluster/ca/signing-keys.ts";
import type { RequestContext } from "../../src/control/proposal.ts";
import { listRoutes } from "../../src/features/network/sites/list.ts";
import { RoutingTable } from "../../src/features/network/sites/table.ts";
import { loginWarnings } from "../../src/features/operations/dashboard/warnings.ts";
import { fullChange } from "../../src/state/store/mod.ts";
import { Cluster } from "../status/support.ts";
import { proposalFor } from "../support/requests.ts";

const HOST = "creel.example";
const address = (fields: Partial<SharedDashboard> = {}) =>
  DASHBOARDS.put(SharedDashboard.fromPartial({ id: "dashboard", host: HOST, proxyKey: "key", ...fields }));

class Published extends Cluster {
  request(request: Parameters<typeof proposalFor>[0]): void {
    const context = {
      view: this.view,
      clock: { now: () => this.now },
      random: this.random,
    } as RequestContext;
    this.apply(...proposalFor(request, context).actions);
  }

  put(object: ObjectWrite): void {
    this.request(write([object]));
  }

  create(fields: Parameters<typeof ServiceSpec.fromPartial>[0]): void {
    const mode = { $case: "replicated", value: { replicas: 0 } } as const;
    const spec = ServiceSpec.fromPartial({
      name: "web",
      mode,
      task: { container: { image: "web" } },
      ...fields,
    });
    this.request({ kind: { $case: "createService", value: { spec } } } as never);
  }

  table() {
    const table = new RoutingTable();
    table.apply(fullChange(this.view.index, this.view.time), this.view);
    return table.entries;
  }
}

describe("the dashboard's route", () => {
  const below = { labels: { "creel.http.hosts": HOST, "creel.http.paths": "/api" } };
  const ports = [{ protocol: "tcp", targetPort: 443, publishedPort: 443, publishMode: "host" }];
  let cluster: Published;
  beforeEach(() => (cluster = new Published()));

  it("leads to the managers that are up, and causes no problem", () => {
    cluster.put(address({ allow: ["10.0.0.1"] }));
    assert.deepEqual(cluster.problems(), []);
    const { status } = cluster.view.node("m2")!;
    cluster.setNode("m2", { ...status!, state: NodeState.NODE_STATE_DOWN });
    const [route, backends] = [`route/${HOST}/`, "backends/dashboard"].map(
      (key) => cluster.table().get(key)?.kind,
    );
    assert.ok(route?.$case === "route" && backends?.$case === "backends");
    assert.deepEqual(route.value.rules?.allow, ["10.0.0.1/32"]);
    assert.deepEqual(
      backends.value.tasks.map(({ nodeId }) => nodeId),
      ["m1", "m3"],
    );
  });

  it("is not published over a service's route or port, or with invalid settings", () => {
    assert.throws(() => cluster.put(address({ allow: ["office"] })), /"office" is not an address/);
    assert.throws(() => cluster.put(address({ certificate: ["none"] })), /secret none .*does not exist/);
    cluster.create(below);
    assert.throws(() => cluster.put(address()), /creel\.example\/api belongs to service web/);
    cluster = new Published();
    cluster.create({ endpoint: { ports } });
    assert.throws(() => cluster.put(address()), /service web publishes it/);
  });

  it("warns until it has a certificate, and serves one from a secret", async () => {
    const { now, random } = cluster;
    const warnings = (at = now) => loginWarnings(cluster.view, HOST, at).join();
    cluster.put(address());
    assert.match(warnings(), /none is ordered until .*--acme-email/);
    const ca = await selfSignedCa(
      { serial: serialNumber(random), name: "CN=Office", lifetime: 1e9, pathLength: 0 },
      now,
    );
    const { publicKey, privateKey } = await newKeys();
    const extensions = [new x509.SubjectAlternativeNameExtension([{ type: "dns", value: HOST }])];
    const leaf = await signLeaf(
      ca,
      { subject: "O=Office", publicKey, extensions, notAfter: new Date(now + 1e8) },
      now,
      random,
    );
    const data = Buffer.from([leaf, ca.certificate, await exportKey(privateKey)].join("\n"));
    const spec = SecretSpec.fromPartial({ name: "tls" });
    cluster.request({ kind: { $case: "createSecret", value: { spec, data } } } as never);
    cluster.put(address({ certificate: ["tls"] }));
    assert.equal(listRoutes(cluster.view)[0]!.Certificate?.Source, "secret");
    assert.match(warnings(), /is from Office, which is no public CA/);
    assert.match(warnings(now + 2e8), /has expired/);
    const value = cluster.view.secretByName("tls")!.id;
    assert.throws(() => cluster.request({ kind: { $case: "removeSecret", value } }), /\(dashboard\)/);
  });

  it("keeps its host and its ports", () => {
    cluster.put(address());
    assert.throws(() => cluster.create(below), /belongs to the dashboard/);

    assert.throws(() => cluster.create({ endpoint: { ports } }), /port 443 is in use/);
    assert.throws(() => cluster.put(address({ host: "other.example" })), /unpublish first/);
    cluster.create({ labels: { "creel.http.hosts": `app.${HOST}` } });
  });

  it("gets the requests of a path that a service regains without a check, as by a rollback", () => {
    cluster.create(below);
    cluster.apply(write([address()]));
    assert.deepEqual(
      [...cluster.table().keys()].filter((key) => key.startsWith("route/")),
      [`route/${HOST}/`],
    );
    assert.match(listRoutes(cluster.view)[1]!.Error!, /\(dashboard\) has this host/);
  });

  it("has at most 10 logins of a user, and each passkey once", () => {
    const user = User.fromPartial({ name: "ana", fingerprint: "1", expiresAt: cluster.now + 1e9 });
    cluster.apply(write([USERS.put(UserDirectory.fromPartial({ id: "users", users: [user] }))]));
    const login = (id: string, credentialId = id) =>
      DASHBOARD_LOGINS.put(
        DashboardLogin.fromPartial({ id, user: "ana", fingerprint: "1", passkey: { credentialId } }),
      );
    assert.throws(() => cluster.put(login("0")), /not published/);
    cluster.put(address());
    for (let i = 0; i < 10; i++) cluster.put(login(`${i}`));
    assert.throws(() => cluster.put(login("10")), /10 logins/);
    assert.throws(() => cluster.put(login("1", "2")), /registered already/);
    cluster.put(login("1"));
  });
});
