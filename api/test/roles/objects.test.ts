import assert from "node:assert/strict";
import type { UpdateService } from "@creel/shared/gen/cluster/v1/control.ts";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ImageContext } from "../../src/images/image-digest.ts";
import { checkService } from "../../src/roles/objects.ts";
import { checkVolume } from "../../src/roles/volumes.ts";
import { DIGESTS, itChecks, named, type Request, spec, TwoTeams } from "./cluster.ts";

const create = (container: object): Request => ["createService", { spec: spec("shop_new", container) }];
const update = (next: ServiceSpec, id = next.name): Request => ["updateService", { id, spec: next }];
const privileged = { capAdd: ["SYS_ADMIN"] };

describe("with services, a deployer", () => {
  const cluster = new TwoTeams();
  const registryAuth = { username: "shop", password: "secret" };
  cluster.service(spec("shop_private", { image: "blog_app", registryAuth }));
  cluster.service(spec("shop_demoted"), spec("shop_demoted", privileged));
  cluster.service(spec("shop_updated"), spec("shop_updated", { image: "blog_app" }));
  const unknownDigest = `sha256:${"c".repeat(64)}`;

  itChecks(
    () => cluster,
    [
      ["make one privileged", update(spec("shop_web", privileged)), /capability SYS_ADMIN/],
      ["give one to another stack", update({ ...spec("blog_web"), name: "shop_web" }), /give another stack/],
      ["take one from another stack", update(spec("shop_web"), "blog_web"), /update the service blog_web/],
      [
        "roll back to a privileged spec",
        ["updateService", { id: "shop_demoted", rollback: true }],
        /SYS_ADMIN/,
      ],
      [
        "roll back to an image that an admin chose",
        ["updateService", { id: "shop_updated", rollback: true }],
      ],
      ["ask for a rollback without an earlier spec", ["updateService", { id: "shop_web", rollback: true }]],
      [
        "keep an image that an admin chose",
        update(spec("shop_private", { image: "blog_app", env: ["A=1"] })),
      ],
      [
        "switch to another team's image",
        update(spec("shop_web", { image: "blog_app" })),
        /use the image blog_app/,
      ],
      ["pin a digest that a node has under that name", create({ image: `nginx:1@${DIGESTS.onNode}` })],
      ["pin a digest that the registry has", create({ image: `nginx:1@${DIGESTS.inRegistry}` })],
      [
        "pin any other digest to a public name",
        create({ image: `nginx:1@${unknownDigest}` }),
        /no node has this digest/,
      ],
      ["pin any digest of their own image", create({ image: `shop_app:1@${unknownDigest}` })],
    ],
  );

  it("has the specs that pass recorded, so that nodes can enforce their limits", async () => {
    const { scope } = cluster;
    const next = spec("shop_web");
    await checkService(scope, {} as ImageContext, next, next);
    assert.deepEqual(scope.checked, [next]);
  });

  it("keeps the registry credentials, which they cannot read", async () => {
    const checked = await cluster.allowed<UpdateService>(update(spec("shop_private", { image: "blog_app" })));
    assert.equal(checked.spec?.task.container.registryAuth?.password, "secret");
  });
});

describe("with a service that an admin has made privileged, a deployer", () => {
  const rule = {
    "creel.scale.max": "3",
    "creel.scale.metric": ":9090/metrics",
    "creel.scale.metric.name": "queue",
    "creel.scale.metric.target": "10",
  };
  const stored = { ...privileged, labels: { a: "1", "creel.scale.min": "1" } };
  const secrets = (revision: number) => [{ id: "shop_key", name: "shop_key", revision }];
  const publishing = (targetPort: number) => ({ endpoint: { ports: [{ publishedPort: 8080, targetPort }] } });
  const change = (container: object, labels: object = rule, more = {}): Request =>
    update(
      spec(
        "shop_admin",
        { ...stored, secrets: secrets(0), ...container },
        { labels: { ...labels }, ...publishing(8080), ...more },
      ),
    );
  const cluster = new TwoTeams();
  cluster.service(
    spec("shop_admin", { ...stored, secrets: secrets(2) }, { labels: rule, ...publishing(8080) }),
  );
  const refused = /except to scale it/;

  itChecks(
    () => cluster,
    [
      ["scale it", change({}, rule, { mode: { $case: "replicated", value: { replicas: 3 } } })],
      ["change the limits of its autoscaling", change({}, { ...rule, "creel.scale.max": "5" })],
      ["remove its autoscaling", change({ labels: { a: "1" } }, {})],
      ["change its image", change({ image: "nginx:2" }), refused],
      ["change its labels", change({}, { ...rule, b: "1" }), refused],
      ["publish another port of it", change({}, rule, publishing(22)), refused],
      ["change a label of its containers", change({ labels: { a: "1", "creel.scale.min": "2" } }), refused],
      [
        "read a metric from another port",
        change({}, { ...rule, "creel.scale.metric": ":22/metrics" }),
        refused,
      ],
      [
        "read a metric from another path",
        change({}, { ...rule, "creel.scale.metric": ":9090/admin" }),
        refused,
      ],
      ["read another metric", change({}, { ...rule, "creel.scale.metric.name": "key" }), refused],
    ],
  );
});

describe("with networks, secrets and configs, a deployer", () => {
  const cluster = new TwoTeams();
  const uses = (...ids: string[]) => ({ secrets: ids.map((id) => ({ id, name: id, revision: 2 })) });
  for (const name of ["shop_lent", "shop_root"]) cluster.file("secret", named(name));
  cluster.file("secret", named("shop_marked", { "com.docker.swarm.a": "1" }));
  cluster.file("secret", { ...named("shop_vault"), driver: { name: "vault" } });
  cluster.service(spec("shop_app", uses("shop_key")));
  cluster.service(spec("blog_app", uses("blog_key", "shop_lent")));
  cluster.service(spec("shop_admin", { ...privileged, ...uses("shop_root") }));
  const network = (more: object): Request => ["createNetwork", { spec: { ...named("shop_new"), ...more } }];
  const relabel = (id: string, labels: Record<string, string>): Request => [
    "updateSecret",
    { id, spec: named(id, labels) },
  ];
  const usual = { driver: "overlay", internal: true, attachable: true, ipv6: true, noIpv4: true };

  itChecks(
    () => cluster,
    [
      ["create a network with the usual options", network({ ...usual, options: { encrypted: "" } })],
      ["create an ingress network", network({ ingress: true }), /ingress/],
      ["give a network a driver's option", network({ options: { parent: "eth0" } }), /the option parent/],
      [
        "create a templated secret",
        ["createSecret", { spec: { ...named("shop_new"), templating: { name: "golang" } } }],
      ],
      [
        "create a secret with a driver",
        ["createSecret", { spec: { ...named("shop_new"), driver: { name: "vault" } } }],
        /driver/,
      ],
      ["rotate a secret that only their services use", ["rotateSecret", { id: "shop_key" }]],
      ["rotate one that another team uses", ["rotateSecret", { id: "shop_lent" }], /blog_app uses it/],
      [
        "rotate one that a privileged service uses",
        ["rotateSecret", { id: "shop_root" }],
        /shop_admin uses it/,
      ],
      ["change one that has a driver", relabel("shop_vault", {}), /has a driver/],
      ["give one to another stack", relabel("shop_key", named("blog_key").labels), /give another stack/],
      [
        "add an admin's label",
        relabel("shop_key", { "com.docker.swarm.a": "1" }),
        /the label com.docker.swarm.a/,
      ],
      ["keep an admin's label", relabel("shop_marked", { "com.docker.swarm.a": "1", b: "2" })],
    ],
  );
});

describe("with mounts, a deployer", () => {
  const cluster = new TwoTeams({
    paths: ["/srv/shop", "/srv/public:ro"],
    volumes: ["shared", "archive:ro", "shop_nfs", "shop_plugin", "shop_plain"],
  });
  const nfs = { volumeOptions: { type: "nfs", device: ":/shop" } };
  const volume = (source: string, more = {}) => ({ type: "volume", source, target: "/data", ...more });
  const bind = (source: string, more = {}) => ({ type: "bind", source, target: "/data", ...more });
  const mount = (one: object): Request => create({ mounts: [one] });
  const templated = { volumeOptions: { type: "nfs", device: ":/{{.Service.Name}}" } };
  cluster.service(
    spec("shop_db", {
      mounts: [volume("shop_nfs", nfs), volume("shop_nfs", templated), volume("shop_disk", nfs)],
    }),
  );
  cluster.volumes(
    {
      shop_data: "shop",
      blog_data: "blog",
      shop_plugin: "shop",
      shop_cache_1: "shop",
      shop_eu_1: "shop_eu",
      shop_db2: "shop",
    },
    ["shop_plugin", "shop_db2"],
  );
  const readOnly = { readOnly: true };

  itChecks(
    () => cluster,
    [
      [
        "have a tmpfs",
        mount({ type: "tmpfs", target: "/tmp", tmpfsSize: 1, tmpfsMode: 1, tmpfsOptions: ["exec"] }),
      ],
      [
        "have a tmpfs with devices",
        mount({ type: "tmpfs", target: "/tmp", tmpfsOptions: ["dev"] }),
        /tmpfs option dev/,
      ],
      ["have another type", mount({ type: "image", source: "shop_data" }), /the image mount/],
      ["bind a granted path", mount(bind("/srv/shop/", { createSource: true, nonRecursive: true }))],
      ["bind a path that is granted to another user", mount(bind("/")), /bind mount of \//],
      ["bind a path below a granted one", mount(bind("/srv/shop/link")), /bind mount/],
      ["read a path that is not granted", mount(bind("/etc", readOnly)), /bind mount/],
      [
        "read a path that is granted read-only",
        mount(bind("/srv/public", { ...readOnly, readOnlyForceRecursive: true })),
      ],
      ["write to that path", mount(bind("/srv/public")), /bind mount/],
      ["write to a path that is spelled like that grant", mount(bind("/srv/public:ro")), /bind mount/],
      ["propagate mounts to the host", mount(bind("/srv/shop", { propagation: "rshared" })), /propagation/],
      [
        "mount their volume",
        mount(volume("shop_data", { noCopy: true, subpath: "a/b", volumeDriver: "local" })),
      ],
      ["leave it by a subpath", mount(volume("shop_data", { subpath: "a/../.." })), /subpath/],
      [
        "give it mount options",
        mount(volume("shop_data", { volumeOptions: { o: "bind" } })),
        /driver options/,
      ],
      ["mount another team's volume", mount(volume("blog_data", readOnly)), /volume blog_data/],
      ["mount a granted volume", mount(volume("shared"))],
      ["read a volume that is granted read-only", mount(volume("archive", readOnly))],
      ["write to that volume", mount(volume("archive")), /volume archive/],
      ["write to a volume that is spelled like that grant", mount(volume("archive:ro")), /volume archive/],
      ["mount a volume for each replica", mount(volume("shop_cache_{{.Task.Slot}}"))],
      ["use a template that they control", mount(volume("shop_{{.Service.Labels}}")), /the volume/],
      [
        "use a template that can name a driver's volume",
        mount(volume("shop_db{{.Task.Slot}}")),
        /the volume/,
      ],
      [
        "use more templates than can be checked",
        mount(volume(`shop_${"{{.Task.Slot}}".repeat(5)}`)),
        /the volume/,
      ],
      ["mount a granted volume as an admin has declared it", mount(volume("shop_nfs", nfs))],
      ["mount such a volume without the grant", mount(volume("shop_disk", nfs)), /the volume shop_disk/],
      ["mount such a volume by its name alone", mount(volume("shop_disk")), /the volume shop_disk/],
      [
        "give it another device",
        mount(volume("shop_nfs", { volumeOptions: { device: "/" } })),
        /driver options/,
      ],
      ["repeat options with a template", mount(volume("shop_nfs", templated)), /driver options/],
      ["name the plugin of a granted volume", mount(volume("shop_plugin", { volumeDriver: "nas" }))],
      [
        "give a plain volume a plugin",
        mount(volume("shop_plain", { volumeDriver: "nas" })),
        /volume driver nas/,
      ],
    ],
  );

  it("may remove only their stack's volumes", () => {
    checkVolume(cluster.scope, "remove the volume", "shop_data");
    for (const name of ["blog_data", "shop_eu_1", "shared", "shop_disk"])
      assert.throws(() => checkVolume(cluster.scope, "remove the volume", name), /does not belong/, name);
  });
});
