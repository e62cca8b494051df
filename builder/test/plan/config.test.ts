import { deepEqual, throws } from "node:assert/strict";
import type { ImageConfig } from "../../src/plan/image.ts";
import { type BaseImages, historyOf, planOf } from "./support.ts";

const bases: BaseImages = {
  app: {
    Cmd: ["serve"],
    Entrypoint: ["/entry"],
    Env: ["PATH=/bin", "LANG=C"],
    WorkingDir: "/srv",
    Shell: ["/bin/bash", "-c"],
    Labels: { from: "base" },
    User: "web",
    ExposedPorts: ["80/tcp"],
  },
};

/** Instructions after `FROM alpine` or the given base, what they change, and the history. */
const cases: [title: string, lines: string[], config: Partial<ImageConfig>, history: string[]][] = [
  [
    "ENV in both forms",
    ["ENV A=1 B='two words'", "ENV C see $B"],
    {
      Env: [
        "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "A=1",
        "B=two words",
        "C=see two words",
      ],
    },
    ["ENV A=1 B=two words", "ENV C=see two words"],
  ],
  [
    "ENV replaces a variable where it is",
    ["FROM app", "ENV PATH=/opt:$PATH"],
    { Env: ["PATH=/opt:/bin", "LANG=C"] },
    ["ENV PATH=/opt:/bin"],
  ],
  [
    "an instruction sees what was before it",
    ["ENV A=1", "ENV A=2 B=$A"],
    { Env: ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "A=2", "B=1"] },
    ["ENV A=1", "ENV A=2 B=1"],
  ],
  [
    "LABEL adds to inherited ones",
    ["FROM app", 'LABEL "a b"=c from=here'],
    { Labels: { from: "here", "a b": "c" } },
    ["LABEL a b=c from=here"],
  ],
  [
    "CMD in shell form takes the image's shell",
    ["FROM app", "CMD echo $HOME"],
    { Cmd: ["/bin/bash", "-c", "echo $HOME"], Entrypoint: ["/entry"] },
    ['CMD ["/bin/bash" "-c" "echo $HOME"]'],
  ],
  ["CMD in exec form", ['CMD ["a", "b\\"c"]'], { Cmd: ["a", 'b"c'] }, ['CMD ["a" "b\\"c"]']],
  [
    "ENTRYPOINT drops an inherited CMD",
    ["FROM app", 'ENTRYPOINT ["/x"]'],
    { Cmd: [], Entrypoint: ["/x"] },
    ['ENTRYPOINT ["/x"]'],
  ],
  [
    "ENTRYPOINT keeps a CMD of the same stage",
    ["FROM app", 'CMD ["y"]', 'ENTRYPOINT ["/x"]'],
    { Cmd: ["y"], Entrypoint: ["/x"] },
    ['CMD ["y"]', 'ENTRYPOINT ["/x"]'],
  ],
  [
    "SHELL changes later commands",
    ['SHELL ["/bin/zsh", "-ec"]', "CMD x"],
    { Shell: ["/bin/zsh", "-ec"], Cmd: ["/bin/zsh", "-ec", "x"] },
    ["SHELL [/bin/zsh -ec]", 'CMD ["/bin/zsh" "-ec" "x"]'],
  ],
  [
    "EXPOSE with ranges, protocols and variables",
    ["ENV P='81 82/udp'", "EXPOSE 80 $P 90-91/TCP"],
    { ExposedPorts: ["81/tcp", "82/udp", "80/tcp", "90/tcp", "91/tcp"] },
    ["ENV P=81 82/udp", "EXPOSE 81/tcp 82/udp 80/tcp 90/tcp 91/tcp"],
  ],
  [
    "VOLUME in both forms",
    ['VOLUME ["/a", "/b c"]', "VOLUME /d /e"],
    { Volumes: ["/a", "/b c", "/d", "/e"] },
    ["VOLUME [/a /b c]", "VOLUME [/d /e]"],
  ],
  [
    "USER and STOPSIGNAL",
    ["ARG U=1000", "USER $U:$U", "STOPSIGNAL SIGQUIT"],
    { User: "1000:1000", StopSignal: "SIGQUIT" },
    ["ARG U=1000", "USER 1000:1000", "STOPSIGNAL SIGQUIT"],
  ],
  [
    "WORKDIR is relative to the one before",
    ["FROM app", "WORKDIR a/../b", "WORKDIR /", "WORKDIR c"],
    { WorkingDir: "/c" },
    ["WORKDIR /srv/b *", "WORKDIR /", "WORKDIR /c *"],
  ],
  [
    "WORKDIR keeps an absolute path as it is written",
    ["WORKDIR /app/", "WORKDIR x/"],
    { WorkingDir: "/app/x" },
    ["WORKDIR /app/ *", "WORKDIR /app/x *"],
  ],
  [
    "HEALTHCHECK",
    ["HEALTHCHECK --interval=90s --timeout=1500ms --retries=2 CMD curl -f /"],
    { Healthcheck: { Test: ["CMD-SHELL", "curl -f /"], Interval: 90e9, Timeout: 1.5e9, Retries: 2 } },
    [
      "HEALTHCHECK {Test:[CMD-SHELL curl -f /] Interval:1m30s Timeout:1.5s StartPeriod:0s StartInterval:0s Retries:2}",
    ],
  ],
  [
    "HEALTHCHECK NONE",
    ["HEALTHCHECK NONE"],
    { Healthcheck: { Test: ["NONE"] } },
    ["HEALTHCHECK {Test:[NONE] Interval:0s Timeout:0s StartPeriod:0s StartInterval:0s Retries:0}"],
  ],
  [
    "ONBUILD is kept for children and has no history",
    ["ONBUILD RUN make", "ONBUILD COPY . ."],
    { OnBuild: ["RUN make", "COPY . ."] },
    [],
  ],
  [
    "RUN with arguments",
    ["ARG A=1", "ARG B", "ENV A=3", "RUN make $A"],
    {},
    ["ARG A=1", "ARG B", "ENV A=3", "RUN |2 A=3 B= /bin/sh -c make $A # buildkit *"],
  ],
  [
    "COPY with flags",
    ["WORKDIR /w", "COPY --chown=1:2 --chmod=644 a b c/"],
    {},
    ["WORKDIR /w *", "COPY --chown=1:2 --chmod=644 a b c/ # buildkit *"],
  ],
];

describe("the image's configuration", () => {
  for (const [title, lines, config, history] of cases) {
    it(title, () => {
      const plan = planOf(lines[0]!.startsWith("FROM") ? lines : ["FROM alpine", ...lines], {}, bases);
      const actual = Object.fromEntries(
        Object.keys(config).map((name) => [name, plan.image.config[name as keyof ImageConfig]]),
      );
      deepEqual(actual, config);
      deepEqual(historyOf(plan), history);
    });
  }

  it("has the author of MAINTAINER", () => {
    deepEqual(planOf(["FROM scratch", "MAINTAINER A B <a@b.example>"]).image.author, "A B <a@b.example>");
  });

  it("has the labels and the platform of the request", () => {
    const { image } = planOf(
      ["FROM app", "LABEL a=1"],
      { labels: { a: "2" }, platform: "linux/arm64/v8" },
      bases,
    );
    deepEqual(image.config.Labels, { from: "base", a: "2" });
    deepEqual(image.platform, { os: "linux", architecture: "arm64", variant: "" });
  });

  for (const [line, message] of [
    ["EXPOSE http", /invalid containerPort: http/],
    ["EXPOSE 80/xtp", /invalid proto: xtp/],
    ["STOPSIGNAL SIGFOO", /invalid signal: SIGFOO/],
    ["VOLUME $NOTHING", /can not be an empty string/],
    ["COPY --chmod=9 a b", /invalid chmod parameter/],
    ["COPY --link --chown=me a b", /numeric uid/],
    ["COPY https://example.com/x y", /source can't be a URL for COPY/],
    ["COPY git@example.com:x/y.git z", /source can't be a git ref for COPY/],
    ["ADD --checksum=sha256:aa a b", /checksum requires HTTP/],
    ["RUN --mount=type=tmpfs,target=/ x", /invalid mount target/],
  ] as const) {
    it(`refuses ${line}`, () => {
      throws(() => planOf(["FROM alpine", line]), message);
    });
  }
});
