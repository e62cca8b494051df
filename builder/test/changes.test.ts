import assert from "node:assert/strict";
import { applyChanges, readImage, writeConfig } from "../src/mod.ts";

const applied = (changes: string[], config = {}) =>
  writeConfig(applyChanges(readImage({ config }).config, changes));

describe("--change", () => {
  it("takes each instruction that changes only the configuration", () => {
    const config = applied([
      'CMD ["/app", "-v"]',
      "entrypoint exec /entry $A",
      `ENV A=1 B="two words" C='$A' D=a\\ b E=\${A}x F=\${Z:-none}`,
      "ENV OLD style value\n# a comment\nENV A=2",
      "EXPOSE 80 53/udp 9000-9001",
      "WORKDIR /srv",
      "WORKDIR app/../web",
      "USER 10:20",
      'LABEL a=b "c d"="e f"',
      "VOLUME /data",
      'VOLUME ["/json"]',
      "STOPSIGNAL SIGINT",
      "ONBUILD RUN x",
      "HEALTHCHECK --interval=1m30s --retries=3 CMD curl -f localhost",
    ]);
    assert.deepEqual(config, {
      Cmd: ["/app", "-v"],
      Entrypoint: ["/bin/sh", "-c", "exec /entry $A"],
      Env: ["A=2", "B=two words", "C=$A", "D=a b", "E=x", "F=none", "OLD=style value"],
      ExposedPorts: { "53/udp": {}, "80/tcp": {}, "9000/tcp": {}, "9001/tcp": {} },
      WorkingDir: "/srv/web",
      User: "10:20",
      Labels: { a: "b", "c d": "e f" },
      Volumes: { "/data": {}, "/json": {} },
      StopSignal: "SIGINT",
      OnBuild: ["RUN x"],
      Healthcheck: { Test: ["CMD-SHELL", "curl -f localhost"], Interval: 90e9, Retries: 3 },
    });
  });

  it("uses the image's shell, and removes a command by an empty one", () => {
    const image = { Shell: ["/bin/ash", "-ec"], Cmd: ["old"], Entrypoint: ["old"] };
    assert.deepEqual(applied(["CMD new", "ENTRYPOINT"], image), {
      Shell: image.Shell,
      Cmd: ["/bin/ash", "-ec", "new"],
    });
    assert.deepEqual(applied(["", "CMD []"], image), { Shell: image.Shell, Entrypoint: ["old"] });
  });

  it("refuses what it cannot read", () => {
    for (const bad of [
      "RUN x",
      "FROM x",
      "ENV",
      "ENV A",
      "EXPOSE x",
      "EXPOSE 70000",
      "EXPOSE 80/foo",
      "USER",
      "USER $NONE",
      "LABEL a='b",
      "HEALTHCHECK x",
      "HEALTHCHECK --interval=3 CMD x",
      "HEALTHCHECK CMD",
      "WORKDIR",
      "VOLUME",
    ])
      assert.throws(() => applied([bad]), { code: "invalid_parameter" }, bad);
  });
});
