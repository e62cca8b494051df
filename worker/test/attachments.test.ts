import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { createLogger, isCreelError, systemClock, systemRandom } from "@creel/shared";
import type { AttachmentRequest } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { NodeAttachment } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { TASK_LABEL } from "@creel/shared/task-template";
import { Attachments } from "../src/attachments/attachments.ts";
import { until } from "./until.ts";

describe("attachments", () => {
  let reports: AttachmentRequest[][];
  let containers: Container[];
  let attachments: Attachments;
  const last = () => reports.at(-1)!;
  const assign = (address: string, err = "") => {
    const assigned = last().map(({ id, address: requestedAddress }) =>
      NodeAttachment.fromPartial({ id, networkId: "w1", address, err, requestedAddress }),
    );
    attachments.setAssigned(assigned);
  };
  const container = (name: string, address: string, running = true) =>
    Container.fromPartial({
      id: `${name}0123456789abcdef`,
      name,
      networks: [{ network: "mesh", address }],
      endpoints: running ? [{ networkId: "w1", address, aliases: ["alias"] }] : [],
    });

  beforeEach(() => {
    reports = [];
    containers = [];
    attachments = new Attachments({
      engine: { allContainers: async () => containers },
      clock: systemClock,
      random: systemRandom,
      logger: createLogger("fatal"),
      send: (requests) => reports.push(requests),
    });
  });
  afterEach(() => attachments.stop());

  async function attach(address: string) {
    const lease = attachments.attach("mesh", "");
    await until(
      "the request is sent",
      () => reports.length > 0 && last().some(({ network }) => network === "mesh"),
    );
    assign(address);
    return await lease;
  }

  it("are not reported before the first assignment, so that a restart releases no addresses", async () => {
    attachments.onSessionOpened();
    const lease = attachments.attach("mesh", "").catch(() => {});
    await delay(20);
    assert.deepEqual(reports, []);
    containers = [container("old", "10.5.0.2")];
    attachments.setAssigned([NodeAttachment.fromPartial({ id: "o", networkId: "w1", address: "10.5.0.2" })]);
    await until("both are reported", () => reports.at(-1)?.length === 2);
    assert.ok(last().some(({ id, container }) => id === "o" && container === "old"));
    attachments.stop();
    await lease;
  });

  it("are kept until the lease is released and the container is removed, with DNS names while it runs", async () => {
    attachments.setAssigned([]);
    const { address, release } = await attach("10.5.0.3");
    assert.equal(address, "10.5.0.3");
    attachments.onContainerChange();
    await delay(50);
    assert.deepEqual(last().length, 1);
    containers = [container("c", "10.5.0.3")];
    release();
    await until("its names are reported", () => last()[0]?.names.length === 3);
    assert.deepEqual(last()[0]!.names, ["c", "c0123456789a", "alias"]);
    containers = [container("c", "10.5.0.3", false)];
    attachments.onContainerChange();
    await until("it has no names any more", () => last()[0]?.names.length === 0);
    containers = [];
    attachments.onContainerChange();
    await until("it is released", () => last().length === 0);
  });

  it("are released if no container uses them, and reported again in a new session", async () => {
    attachments.setAssigned([]);
    const { release } = await attach("10.5.0.3");
    const before = reports.length;
    attachments.onSessionOpened();
    await until("it is reported again", () => reports.length > before);
    release();
    await until("it is released", () => last().length === 0);
  });

  it("are released although a stopping task has the same address on another network", async () => {
    attachments.setAssigned([]);
    const { release } = await attach("10.5.0.3");
    containers = [
      Container.fromPartial({
        spec: { labels: { [TASK_LABEL]: "t1" } },
        networks: [{ network: "removed", address: "10.5.0.3" }],
      }),
    ];
    release();
    await until("it is released", () => last().length === 0);
  });

  it("are rejected with the managers' error", async () => {
    attachments.setAssigned([]);
    const refused = attachments.attach("closed", "");
    await until("the request is sent", () => reports.length > 0);
    attachments.onRefusal({
      id: last()[0]!.id,
      code: "network_not_attachable",
      text: "not manually attachable",
    });
    await assert.rejects(refused, (error) => isCreelError(error, "network_not_attachable"));
    const full = attachments.attach("mesh", "");
    await until("the request is sent", () => last()[0]?.network === "mesh");
    assign("", "no address is left");
    await assert.rejects(full, /no address is left/);
    await until("no requests are left", () => last().length === 0);
  });
});
