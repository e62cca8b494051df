import assert from "node:assert/strict";
import { PathKind, type StackPath, StackRecord } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import { type Deploy, Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { itChecks, type Request, spec, TwoTeams } from "./cluster.ts";

const { PATH_KIND_DATA: DATA, PATH_KIND_CONFIGURATION: CONFIGURATION } = PathKind;
const created = (path: string, more: Partial<StackPath> = {}): Partial<StackPath> => ({
  path,
  nodePath: `/srv/shop${path.slice(1)}`,
  kind: DATA,
  created: true,
  ...more,
});
const RECORDS = {
  shop: [
    created("./data"),
    created("./data/inner"),
    created("./conf", { kind: CONFIGURATION }),
    created("./existing", { created: undefined }),
    created("./reused"),
    created("../photos", { nodePath: "/srv/photos" }),
    created("./../music"),
    created("./odd:ro"),
    created("/mnt/media", { nodePath: "/mnt/media" }),
  ],
  blog: [created("./posts", { nodePath: "/srv/blog/posts" }), created("./reused")],
};

function cluster(paths: string[] = []): TwoTeams {
  const teams = new TwoTeams({ paths });
  for (const [stack, paths] of Object.entries(RECORDS))
    teams.write(
      STACK_RECORDS.put(StackRecord.fromPartial({ id: stack, paths })),
      DEPLOYMENTS.put(Deployment.fromPartial({ id: `${stack}/1`, stack, number: 1 })),
    );
  return teams;
}

const mount = (source: string, more = {}): Request => [
  "createService",
  { spec: spec("shop_new", { mounts: [{ type: "bind", source, target: "/x", ...more }] }) },
];

describe("a deployer whose stack has directories that Creel created", () => {
  itChecks(cluster, [
    ["mount one", mount("/srv/shop/data", { createSource: true })],
    ["read one that was mounted read-only", mount("/srv/shop/conf", { readOnly: true })],
    ["write to that one", mount("/srv/shop/conf"), /--path \/srv\/shop\/conf\)/],
    ["mount the project", mount("/srv/shop"), /--path \/srv\/shop\)/],
    ["mount a path inside one", mount("/srv/shop/data/link"), /could be a link.*\/srv\/shop\/data:/],
    ["mount one inside another", mount("/srv/shop/data/inner"), /could be a link/],
    ["mount a subpath of one", mount("/srv/shop/data", { subpath: "link" }), /subpath/],
    ["leave one with ..", mount("/srv/shop/data/../.."), /bind mount/],
    ["mount a directory that existed before", mount("/srv/shop/existing"), /--path/],
    ["mount one next to the project", mount("/srv/photos"), /creel user grant ci --path \/srv\/photos\)/],
    ["mount one that leaves the project with ..", mount("/srv/shop/../music"), /bind mount/],
    [
      "read a path because one is spelled like its grant",
      mount("/srv/shop/odd", { readOnly: true }),
      /--path/,
    ],
    ["mount one elsewhere", mount("/mnt/media"), /creel user grant ci --path \/mnt\/media\)/],
    ["mount another stack's", mount("/srv/blog/posts"), /--path/],
    ["mount one that was created again for another stack", mount("/srv/shop/reused"), /--path/],
  ]);

  for (const [grant, isAllowed] of Object.entries({
    "/srv/shop": false,
    "/srv/shop/data/link:ro": false,
    "/srv/shop:ro": true,
    "/srv/shop/database": true,
  }))
    it(`${isAllowed ? "may" : "may not"} mount one with a grant of ${grant}`, async () =>
      assert.equal((await cluster([grant]).refusal(mount("/srv/shop/data"))) === "", isAllowed));

  it("cannot record a path as created, move such a path, or make it writable", async () => {
    const isCreated = async (path: Partial<StackPath>) => {
      const request = { stack: "shop", content: {}, record: { paths: [path] }, resetPaths: [path.path] };
      return (await cluster().allowed<Deploy>(["deploy", request])).record?.paths[0]?.created;
    };
    assert.equal(await isCreated(created("./data", { created: undefined })), true);
    assert.equal(await isCreated(created("./etc", { nodePath: "/etc" })), undefined);
    assert.equal(await isCreated(created("./existing")), undefined);
    assert.equal(await isCreated(created("./data", { nodePath: "/var/data" })), false);
    assert.equal(await isCreated(created("./conf")), false);
  });
});
