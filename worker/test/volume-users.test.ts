import assert from "node:assert/strict";
import { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { SERVICE_LABEL } from "@creel/shared/task-template";
import { volumeWaitReason } from "../src/tasks/volumes.ts";

function user(id: string, service: string, started = 0, finished = 0, source = "media"): Container {
  const status = finished ? "exited" : started ? "running" : "created";
  return Container.fromPartial({
    id,
    spec: { labels: { [SERVICE_LABEL]: service }, mounts: [{ type: "volume", source, target: "/media" }] },
    state: { status, startedNanos: String(started), finishedNanos: String(finished) },
  });
}

describe("a new task whose volume a stopping task uses", () => {
  const waits = (service: string, ...others: Container[]): boolean =>
    volumeWaitReason("new", [user("new", "web"), user("stopping", service, 10), ...others], ({ id }) =>
      id === "stopping" ? id : "wanted",
    ) !== "";

  it("starts if that task is of another service with which it has shared the volume", () => {
    assert.ok(!waits("worker", user("old", "web", 5, 20)));
    assert.ok(!waits("worker", user("old", "web", 5)));
  });

  it("waits for its own service, and for one with which it has not shared the volume", () => {
    assert.ok(waits("web", user("old", "web", 5, 20)));
    assert.ok(waits("renamed"));
    assert.ok(waits("renamed", user("old", "web", 5, 9)));
    assert.ok(waits("worker", user("old", "web", 5, 20, "other")));
  });
});
