// The table "What deployers can use" of docs/reference/permissions.md.
import assert from "node:assert/strict";
import { SharedDashboard } from "@creel/shared/gen/cluster/v1/dashboard.ts";
import { Cluster, Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { INTERFACE_NAME } from "@creel/shared/interface-options";
import { DASHBOARD_ID, DASHBOARDS } from "@creel/shared/kinds/dashboard";
import { STACK_LABEL } from "@creel/shared/stack";
import { itChecks, named, type Request, type Row, spec, TwoTeams } from "./cluster.ts";

const create = (container: object, task: object = {}, more: object = {}): Request => [
  "createService",
  { spec: spec("shop_new", {}, { task: { container: { image: "nginx", ...container }, ...task }, ...more }) },
];
const run = (runOptions: object): Request => create({ runOptions });

describe("in a service's spec, a deployer", () => {
  const cluster = new TwoTeams({ capabilities: ["NET_ADMIN"] });
  cluster.network(named("blog_shared", { "creel.stacks": "shop" }));
  cluster.file("config", named("blog_theme", { "creel.stacks": "shop" }));
  cluster.apply("putNetwork", { network: { id: "n7", spec: { ...named("blog_old"), name: "shop_old" } } });
  const hook = { command: ["true"], env: ["A=1"], user: "root", workingDir: "/" };
  const throttle = [{ path: "/dev/sda", rate: 1 }];
  const ulimits = [{ name: "nofile", soft: 1, hard: 1 }];
  const network = (more: object): Request => create({}, { networks: [{ target: "shop_net", ...more }] });

  const ordinary = {
    ...{ command: ["sh"], args: ["-c"], hostname: "shop", env: ["A=1"], dir: "/", user: "0", groups: ["0"] },
    ...{ tty: true, openStdin: true, readOnly: true, init: true, noNewPrivileges: true, capDrop: ["ALL"] },
    ...{ stopSignal: "SIGINT", stopGracePeriod: 1, stopGracePeriodNanos: 1, healthcheck: { test: ["NONE"] } },
    ...{ hosts: ["10.0.0.1 db"], dns: { nameservers: ["10.0.0.2"] }, registryAuth: { username: "ci" } },
    ...{
      shmSize: 1,
      ipcMode: "shareable",
      oomScoreAdj: 500,
      ulimits,
      sent: { files: [{ target: "/etc/a" }] },
    },
  };
  const limits = {
    ...{ nanoCpus: 1, cpuShares: 1, cpuQuota: 1, cpuPeriod: 1, cpusetCpus: "0", cpusetMems: "0", ulimits },
    ...{ memory: 1, memoryReservation: 1, memorySwap: 1, memorySwappiness: 1, pidsLimit: 1, blkioWeight: 10 },
  };
  const runOptions = {
    ...{
      links: ["db"],
      postStart: [hook],
      preStop: [hook],
      domainname: "shop.test",
      cgroupnsMode: "private",
    },
    ...{ cpuShares: 1, cpusetCpus: "0", memoryReservation: 1, memorySwap: 1, memorySwappiness: 1 },
    ...{ blkioDeviceReadBps: throttle, blkioDeviceWriteBps: throttle, blkioWeight: 10 },
    ...{ blkioDeviceReadIOps: throttle, blkioDeviceWriteIOps: throttle },
    ...{ clearEntrypoint: true, noNetwork: true, startedByClient: true },
  };
  const reservations = { nanoCpus: 1, memoryBytes: 1, generic: { licence: 1 }, named: [{ kind: "licence" }] };
  const scheduling = { restart: {}, placement: {}, forceUpdate: 1, members: {}, limits, reservations };
  const updates = {
    update: {},
    rollback: {},
    imageByTag: true,
    mayEnd: true,
    rolledBackFrom: 1,
    absentSections: ["update"],
    emptySections: ["rollback"],
  };

  itChecks(
    () => cluster,
    [
      ["use the settings that stay inside a container", create(ordinary)],
      ["use those of docker run", run(runOptions)],
      ["set limits, placement and update policies", create({}, scheduling, updates)],
      ["have a privileged container", create({ privileged: true }), /privileged/],
      ["have a privileged hook", run({ postStart: [{ ...hook, privileged: true }] }), /privileged/],
      ["share the node's processes", create({ pidMode: "host" }), /pid=host/],
      ["share the node's memory", create({ ipcMode: "host" }), /ipc host/],
      ["share the node's cgroups", run({ cgroupnsMode: "host" }), /cgroupns host/],
      ["choose a cgroup", run({ cgroupParent: "/" }), /a cgroup parent/],
      ["have a device", create({ devices: [{ pathOnHost: "/dev/sda" }] }), /devices/],
      [
        "reserve a GPU",
        create({}, { reservations: { generic: { "nvidia.com/gpu": 1 } } }),
        /devices of nvidia/,
      ],
      ["add a default capability back, or a granted one", create({ capAdd: ["CAP_CHOWN", "cap_net_admin"] })],
      [
        "add another capability",
        create({ capAdd: ["CHOWN", "cap_bpf"] }),
        /: the capability cap_bpf .* BPF\)$/,
      ],
      ["tune its network namespace", create({ sysctls: { "net.core.somaxconn": "1" } })],
      ["tune the kernel", create({ sysctls: { "kernel.shmmax": "" } }), /sysctl kernel/],
      ["leave net.* with ..", create({ sysctls: { "net...kernel.panic": "1" } }), /sysctl/],
      ["have a real-time priority", create({ ulimits: [{ name: "rtprio" }] }), /ulimit rtprio/],
      ["have others killed first", create({ oomScoreAdj: -1 }), /negative OOM score/],
      ["rotate logs", create({}, { logDriver: { name: "local", options: { "max-size": "1m" } } })],
      ["log to a socket", create({}, { logDriver: { name: "syslog" } }), /log driver syslog/],
      [
        "give the default driver an address",
        create({}, { logDriver: { options: { address: "" } } }),
        /option/,
      ],
      ["label a container with their stack", create({ labels: { [STACK_LABEL]: "shop", team: "a" } })],
      ["label it with another", create({ labels: { [STACK_LABEL]: "blog" } }), /the label .*=blog/],
      ["misspell a label", create({ labels: { "creel.bakup": "false" } }), /did you mean creel.backup\?/],
      ["use a shared config", create({ configs: [{ id: "blog_theme" }, { id: "shop_conf" }] })],
      ["use a secret that their deployment creates", create({ secrets: [{ name: "shop_next" }] })],
      ["use a shared config by its name", create({ configs: [{ name: "blog_theme" }] })],
      [
        "use another team's config",
        create({ configs: [{ id: "blog_conf", name: "shop_conf" }] }),
        /blog_conf/,
      ],
      ["use a secret by an unknown id", create({ secrets: [{ id: "x", name: "shop_key" }] }), /the secret/],
      [
        "have an alias and an interface name",
        network({ aliases: ["db"], driverOptions: { [INTERFACE_NAME]: "a" } }),
      ],
      ["have an alias in a stack's domain", network({ aliases: ["db.shop.stack"] }), /alias db.shop.stack/],
      ["give a network's driver an option", network({ driverOptions: { mac: "" } }), /driver option mac/],
      [
        "join a shared network, or a new one",
        create({}, { networks: [{ target: "blog_shared" }, { target: "shop_b" }] }),
      ],
      ["join another team's network", network({ target: "blog_net" }), /the network blog_net/],
      ["join it by its id", network({ target: "n7" }), /the network shop_old/],
      ["join it by a name that looks like theirs", network({ target: "shop_old" }), /the network shop_old/],
    ],
  );

  it("may keep a label that an admin has set, but not change it", async () => {
    const cluster = new TwoTeams();
    const labelled = (value: string) => spec("shop_a", {}, { labels: { "com.docker.swarm.a": value } });
    cluster.service(labelled("1"));
    assert.equal(await cluster.refusal(["updateService", { id: "shop_a", spec: labelled("1") }]), "");
    assert.match(
      await cluster.refusal(["updateService", { id: "shop_a", spec: labelled("2") }]),
      /the label/,
    );
  });

  it("may change the variables of their stack, although another one has a privileged service", async () => {
    const cluster = new TwoTeams();
    cluster.service(spec("blog_admin", { privileged: true }));
    assert.equal(await cluster.refusal(["changeStackEnv", { stack: "shop" }]), "");
  });
});

describe("with the namespaces of other services, a deployer", () => {
  const cluster = new TwoTeams();
  cluster.service(spec("shop_root", { privileged: true }));
  cluster.service(spec("shop_cgroups", { runOptions: { cgroupnsMode: "host" } }));
  const joins = {
    plain: "shop_web",
    root: "shop_root",
    blog: "blog_web",
    gone: "shop_x",
    far: "shop_to-root",
  };
  for (const [name, networkOf] of Object.entries({ ...joins, self: "shop_to-self", chain: "shop_to-plain" }))
    cluster.service(spec(`shop_to-${name}`, { runOptions: { networkOf } }));
  const refused = /the namespaces of/;
  itChecks(
    () => cluster,
    ["networkOf", "pidOf", "ipcOf"].flatMap((field): Row[] => [
      [`use ${field} with their own service`, run({ [field]: "shop_web" })],
      [`use ${field} with another team's`, run({ [field]: "blog_web" }), refused],
    ]),
  );
  itChecks(
    () => cluster,
    [
      ["join a service that they have yet to create", run({ pidOf: "shop_next" })],
      ["join one that another team has yet to create", run({ pidOf: "blog_next" }), refused],
      ["join a privileged service", run({ pidOf: "shop_root" }), refused],
      ["join one that has the node's cgroups", run({ pidOf: "shop_cgroups" }), refused],
      ["join one that has joined a plain service", run({ pidOf: "shop_to-plain" })],
      ["join one that has joined a removed service", run({ pidOf: "shop_to-gone" })],
      ...["root", "blog", "far", "self", "chain"].map(
        (name): Row => [`reach further through shop_to-${name}`, run({ pidOf: `shop_to-${name}` }), refused],
      ),
    ],
  );

  it("may not join a service of which only one join is harmless", async () => {
    cluster.service(spec("shop_both", { runOptions: { networkOf: "shop_web", pidOf: "shop_root" } }));
    assert.match(await cluster.refusal(run({ pidOf: "shop_both" })), refused);
  });
});

describe("with published ports, a deployer", () => {
  const publish = (...ports: object[]) => ({ endpoint: { mode: "vip", ports } });
  async function allowedOf(cluster: TwoTeams, ports: number[], field = "publishedPort"): Promise<number[]> {
    const refusals = ports.map((port) => cluster.refusal(create({}, {}, publish({ [field]: port }))));
    return (await Promise.all(refusals)).flatMap((refusal, i) => (refusal ? [] : (ports[i] ?? [])));
  }

  it("may use those from 1024, except Creel's own", async () => {
    const cluster = new TwoTeams();
    const ports = [22, 1023, 1024, 2375, 2377, 4789, 4790, 5000, 7000, 7001, 7010];
    cluster.apply("putNode", { node: Node.fromPartial({ id: "n1", spec: {}, description: { port: 7000 } }) });
    for (const field of ["publishedPort", "awaitedPort"])
      assert.deepEqual(await allowedOf(cluster, ports, field), [1024, 5000]);
    cluster.apply("putCluster", { cluster: Cluster.fromPartial({ id: "c", dataPathPort: 5000 }) });
    assert.deepEqual(await allowedOf(cluster, ports), [1024, 4789, 4790]);
    const port = {
      name: "a",
      protocol: "udp",
      targetPort: 1,
      publishMode: "host",
      hostIp: "10.0.0.1",
      ipv6: true,
    };
    assert.equal(await cluster.refusal(create({}, {}, publish(port))), "");
  });

  it("may use 80 and 443 only while neither another stack nor the dashboard has a route", async () => {
    const cluster = new TwoTeams();
    assert.deepEqual(await allowedOf(cluster, [80, 443]), []);
    cluster.service(spec("blog_web"));
    assert.deepEqual(await allowedOf(cluster, [22, 80, 443]), [80, 443]);
    cluster.write(DASHBOARDS.put(SharedDashboard.fromPartial({ id: DASHBOARD_ID })));
    assert.deepEqual(await allowedOf(cluster, [80, 443]), []);
  });

  it("may keep the ports that an admin has given the service, and no others", async () => {
    const cluster = new TwoTeams();
    const [smtp, dns] = [
      { publishedPort: 25, protocol: "tcp" },
      { awaitedPort: 53, protocol: "udp" },
    ];
    cluster.service(spec("shop_mail", {}, publish(smtp, dns)));
    const refusal = (...ports: object[]) =>
      cluster.refusal(["updateService", { id: "shop_mail", spec: spec("shop_mail", {}, publish(...ports)) }]);
    assert.equal(await refusal(smtp, dns), "");
    assert.match(await refusal({ ...smtp, publishedPort: 22 }), /port 22/);
    assert.match(await refusal({ ...smtp, protocol: "udp" }), /port 25/);
  });
});
