import assert from "node:assert/strict";
import { Values } from "../../src/compose/convert/bind-mounts.ts";
import { deployedServices } from "../../src/compose/convert/deployment.ts";
import { stackSpecs } from "../../src/compose/convert/stack.ts";
import { dependenciesOf } from "../../src/compose/dependencies.ts";
import { projectName } from "../../src/compose/load.ts";
import { load, loadError, loadOne } from "./support.ts";

const service = (lines: string) => `services:\n  web:\n    image: a\n${lines.replace(/^/gm, "    ")}`;
const web = (lines: string, env = {}, more = {}) => loadOne(service(lines), env, more).model.services.web!;

describe("a compose file", () => {
  it("is read in its short forms", () => {
    assert.deepEqual(web('ports: ["80:8080", 90, "53:53/udp", "7000-7001:8000-8001"]').ports, [
      { mode: "ingress", target: 8080, published: 80, protocol: "tcp" },
      { mode: "ingress", target: 90, protocol: "tcp" },
      { mode: "ingress", target: 53, published: 53, protocol: "udp" },
      { mode: "ingress", target: 8000, published: 7000, protocol: "tcp" },
      { mode: "ingress", target: 8001, published: 7001, protocol: "tcp" },
    ]);
    assert.deepEqual(web("volumes: [./here:/there:ro, ~/x:/x, /anonymous]", { HOME: "/home/me" }).volumes, [
      { type: "bind", source: "/stack/here", target: "/there", read_only: true },
      { type: "bind", source: "/home/me/x", target: "/x" },
      { type: "volume", target: "/anonymous" },
    ]);
    assert.deepEqual(web("command: serve 'two words'").command, ["serve", "two words"]);
    assert.deepEqual(web("healthcheck: {test: check me}").healthcheck, { test: ["CMD-SHELL", "check me"] });
    assert.deepEqual(web("ulimits: {nofile: 5}").ulimits, { nofile: { soft: 5, hard: 5 } });
    assert.deepEqual(web("extra_hosts: ['a:1.2.3.4', 'b=::1', 'c:[::2]']").extra_hosts, [
      "a:1.2.3.4",
      "b:::1",
      "c:::2",
    ]);
    assert.deepEqual(web("tmpfs: /run").tmpfs, ["/run"]);
  });

  it("reports the position of a required key with an invalid value", () => {
    for (const [lines, key] of [
      ["env_file: [{path: {}}]", "env_file[0].path"],
      ["volumes: [{type: volume, target: 5}]", "volumes[0].target"],
      ["extends: {service: []}", "extends.service"],
    ] as const)
      assert.ok(
        loadError(service(lines)).includes(`services.web.${key}: must be a string`),
        loadError(service(lines)),
      );
  });

  it("may have cyclic service_started dependencies", () => {
    const { warnings } = loadOne("services:\n  a: {image: a, depends_on: [b]}\n  b: {image: a, links: [a]}");
    assert.match(warnings.join("\n"), /:2: services\.a\.depends_on\.b is ignored: b in turn depends on a/);
  });

  it("keeps scalars as written, and takes file modes as octal", () => {
    const { environment, secrets } = loadOne(
      `${service("environment: {VERSION: 1.10, ON: on, YES: true, NONE: , N: 0x10}\nsecrets: [{source: s, mode: 0440}, {source: s, target: t, mode: 0o400}]")}
secrets: {s: {external: true}}`,
    ).model.services.web!;
    assert.deepEqual(environment, { VERSION: "1.10", ON: "on", YES: "true", NONE: null, N: "0x10" });
    assert.deepEqual(
      secrets!.map(({ mode }) => mode),
      [0o440, 0o400],
    );
  });

  it("is read in every self-identifying encoding, and with any line endings", () => {
    const text = `${service('labels: {greeting: "Grüße"}')}\n    env_file: e.env\n`;
    const env = "NAME=Zoë\nB=2\n";
    const utf16 = (each: string) => Buffer.from(`\uFEFF${each}`, "utf16le");
    const forms: ((each: string) => string | Buffer)[] = [
      (each) => `\uFEFF${each}`,
      utf16,
      (each) => utf16(each).swap16(),
      (each) => each.replaceAll("\n", "\r\n"),
      (each) => each.replaceAll("\n", "\r"),
    ];
    for (const form of forms) {
      const { labels, environment } = load({ "a.yaml": form(text), "e.env": form(env) }).model.services.web!;
      assert.deepEqual([labels, environment], [{ greeting: "Grüße" }, { NAME: "Zoë", B: "2" }]);
    }
  });

  it("may have another encoding in comments, but not after a # in a value", () => {
    const loadLatin1 = (yaml: string, env: string) =>
      load({ "a.yaml": Buffer.from(yaml, "latin1"), "e.env": Buffer.from(env, "latin1") });
    const yaml = `# für\n${service("env_file: e.env # für")}\n`;
    const { environment } = loadLatin1(yaml, "# für\nA=1 # für\nB='2 #'# für\n").model.services.web!;
    assert.deepEqual(environment, { A: "1", B: "2 #" });
    for (const [env, position] of [
      ["A=1#ü", "1:5"],
      ["# ü\nA='1\n# ü'", "3:3"],
      ['A="\\" # ü"', "1:9"],
    ] as const)
      assert.throws(() => loadLatin1(yaml, env), {
        message: new RegExp(`e.env:${position}: .* not valid UTF-8`),
      });
    for (const [key, position] of [
      ["command: |\n      # ü", "5:13"],
      ["command: 'a # ü'", "4:19"],
    ] as const)
      assert.throws(() => loadLatin1(service(key), ""), {
        message: new RegExp(`^a.yaml:${position}: .* not valid UTF-8`),
      });
  });

  it("is rejected if it has a Markdown fence, unless that is in a value", () => {
    const text = service("command: |\n      ```\n      a\n      ```");
    assert.ok(load({ "a.yaml": text }).model.services.web);
    for (const [pasted, line] of [
      [`\`\`\`yaml\n${text}\n\`\`\`\n`, 1],
      [`${text}\n\`\`\`\n`, 8],
    ] as const)
      assert.throws(() => load({ "a.yaml": pasted }), {
        message: new RegExp(`^a.yaml:${line}:1: this line is a Markdown code fence[^\\n]*$`),
      });
  });

  it("is rejected, with the line, if it is binary or has invalid whitespace", () => {
    const latin1 = (text: string) => Buffer.from(text, "latin1");
    const files = {
      "a.yaml": latin1(service("labels: {a: Grüße}")),
      ".env": latin1("A=1\nB=é"),
      "e.env": "",
    };
    assert.throws(() => load(files), {
      message: /^\/stack\/\.env:2:3: .* not valid UTF-8: save .*\na\.yaml:4:19: .* not valid UTF-8/,
    });
    const envFile = { "a.yaml": service("env_file: e.env"), "e.env": latin1("#\nA=ü") };
    assert.throws(() => load(envFile), /\/stack\/e\.env:2:3: the text is not valid UTF-8/);
    for (const [text, position] of [
      ["services:\n  web:\n  \u00A0 image: a", "3:3"],
      ["services:\n\u00A0 web: {image: a}", "2:1"],
      ["services:\n  web:\n    image:\u00A0a", "3:11"],
      ["services:\n  web:\n    image: a\u00A0\n", "3:13"],
      ["services:\n  web:\n    image: a\n    ports:\n      -\u00A080:80", "5:8"],
      ["services:\n  web:\n    image:\u00A0a\n    ports: [80]", "3:11"],
    ] as const)
      assert.match(
        loadError(text),
        new RegExp(`^a\\.yaml:${position}: no-break space \\(U\\+00A0\\)`, "m"),
        text,
      );
    assert.deepEqual(web('labels: {a: "x\u00A0", b: x\u00A0y}').labels, { a: "x\u00A0", b: "x\u00A0y" });
    assert.match(
      loadError("services:\n  web:\n\timage: a\n  b: {}"),
      /^a\.yaml:3:1: tab in the indentation/m,
    );
  });

  it("supports anchors, merge keys and extension fields", () => {
    const { model } = loadOne(`
x-base: &base {image: a, labels: {x: "1"}}
x-more: &more {user: me}
services:
  one: {<<: *base, user: other}
  two:
    <<: [*base, *more]
    labels: {y: "2"}
    x-note: hi
`);
    assert.deepEqual(model.services.one, { image: "a", labels: { x: "1" }, user: "other" });
    assert.deepEqual(model.services.two, { image: "a", user: "me", labels: { y: "2" }, "x-note": "hi" });
    assert.deepEqual(model["x-more"], { user: "me" });
  });

  it("merges variables of env_file, shell and environment, the last with priority", () => {
    const env = web(
      "env_file: [one.env, {path: none.env, required: false}]\nenvironment: [B=own, SHELL_HAS, NOBODY_HAS]",
      { SHELL_HAS: "yes", A_NAME: "x" },
      { "one.env": "A='${A_NAME}'\nB=file\nC=\"${A_NAME} y\" # said\nexport D=${C}\nSHELL_HAS" },
    ).environment;
    assert.deepEqual(env, {
      A: "${A_NAME}",
      B: "own",
      C: "x y",
      D: "x y",
      SHELL_HAS: "yes",
      NOBODY_HAS: null,
    });
  });

  it("uses variables of .env, unless the shell sets them", () => {
    const files = { "a.yaml": "services: {web: {image: '$NAME:$TAG'}}", ".env": "NAME=dot\nTAG=dot" };
    assert.equal(load(files, { TAG: "shell" }).model.services.web!.image, "dot:shell");
  });

  it("selects what a named service requires, but not an optional dependency of another profile", () => {
    const text = `services:
  a: {image: a, depends_on: {b: {condition: service_started}, c: {condition: service_started, required: false}}}
  b: {image: b, profiles: [x]}
  c: {image: c, profiles: [x]}`;
    assert.deepEqual(Object.keys(load({ "a.yaml": text }, {}, { services: ["a"] }).model.services), [
      "a",
      "b",
    ]);
  });

  it("leaves out services of inactive profiles", () => {
    const text = "services: {a: {image: a}, b: {image: b, profiles: [debug]}}";
    assert.deepEqual(Object.keys(loadOne(text).model.services), ["a"]);
    const both = load({ "a.yaml": text }, {}, { profiles: ["debug"] });
    assert.deepEqual(Object.keys(both.model.services), ["a", "b"]);
  });

  it("warns about ignored keys, by line", () => {
    const { warnings } = loadOne(
      `services:
  web: {image: a, build: ., storage_opt: {size: 1g}, depends_on: [db, gone]}
  db: {image: $NOT_SET, build: {context: .}}`.replace("$NOT_SET", "a$NOT_SET"),
    );
    assert.deepEqual(warnings, [
      'The "NOT_SET" variable is not set. Defaulting to a blank string.',
      "a.yaml:2: services.web.storage_opt is ignored: Creel does not support it",
      "a.yaml:2: services.web.depends_on.gone is ignored: there is no such service",
    ]);
  });

  it("warns about a mount's labels, and about mapped ports on the host network", () => {
    const { warnings } = loadOne(`services:
  a: {image: a, volumes: [{type: volume, target: /data, volume: {labels: {a: b}}}]}
  b: {image: a, network_mode: host, ports: ["8080:80"]}
  c: {image: a, network_mode: host, ports: ["80:80"]}`);
    assert.deepEqual(
      warnings.map((text) => text.split(" ")[1]),
      ["services.a.volumes", "services.b.ports"],
    );
  });

  it("accepts cycles and modes that name unknown services, as earlier releases did, with warnings", () => {
    const { warnings, model } = loadOne(`services:
  a: {image: a, depends_on: {b: {condition: service_healthy}}}
  b: {image: a, network_mode: "service:a"}
  c: {image: a, network_mode: "service:vpn", pid: "service:d"}
  d: {image: a, pid: "service:c"}`);
    assert.deepEqual(
      warnings.map((text) => text.replace(/(ignored)[,:].*/, "$1")),
      [
        "a.yaml:2: services.a.depends_on.b is ignored",
        "a.yaml:4: services.c.network_mode is ignored",
        "a.yaml:4: services.c.pid is ignored",
        "a.yaml:5: services.d.pid is ignored",
      ],
    );
    const waits = Object.values(model.services).map((each) => [
      ...dependenciesOf(each, model.services).keys(),
    ]);
    assert.deepEqual(waits, [[], ["a"], [], []]);
  });

  it("accepts any value for the keys that are not validated, and warns about malformed ones", () => {
    const keys =
      `annotations attach blkio_config build cgroup cgroup_parent cgroupns_mode container_name cpu_count cpu_percent cpu_period
      cpu_rt_period cpu_rt_runtime depends_on develop device_cgroup_rules domainname expose external_links gpus links mac_address
      mem_swappiness network_mode oom_kill_disable post_start pre_start pre_stop pull_policy runtime storage_opt use_api_socket
      pull_refresh_after userns_mode uts`.split(/\s+/);
    const ofNetwork =
      "ipv4_address ipv6_address link_local_ips mac_address gw_priority interface_name priority".split(" ");
    for (const value of ["what?", "-7.5", "[[1]]", "[a, {b: c}]", "{a: {b: [c]}}", "true"]) {
      const all = (names: string[]) => names.map((name) => `${name}: ${value}`).join(", ");
      const stack = loadOne(
        `services: {a: {image: a, ${all(keys)}, networks: {default: {${all(ofNetwork)}}}}}`,
      );
      assert.equal(
        deployedServices(stackSpecs("s", stack), stack, ["a"], new Map(), new Values("s")).length,
        1,
      );
    }
    const { warnings, model } = loadOne(
      "services:\n  a: {image: a, links: [b, 'b c'], build: {targt: x}, pre_stop: [{command: ''}]}",
    );
    assert.deepEqual(model.services.a, { image: "a" });
    assert.deepEqual(warnings, [
      'a.yaml:2:28: services.a.links[1]: "b c" is not NAME or NAME:ALIAS (services.a.links is ignored)',
      "a.yaml:2:76: services.a.pre_stop[0].command: is empty (services.a.pre_stop is ignored)",
      "a.yaml:2:44: services.a.build.targt: unknown key; did you mean target? (services.a.build is ignored)",
    ]);
  });

  it("rejects a malformed build that is needed", () => {
    const error = /a\.yaml:1:\d+: services\.a\.build\.targt: unknown key/;
    assert.match(loadError("services: {a: {build: {targt: x}}}"), error);
    assert.throws(
      () => load({ "a.yaml": "services: {a: {image: a, build: {targt: x}}}" }, {}, { build: true }),
      error,
    );
  });

  it("determines the stack's name", () => {
    assert.equal(projectName(loadOne("name: shop\nservices: {a: {image: a}}")), "shop");
    assert.equal(projectName(loadOne("services: {a: {image: a}}")), "stack");
  });

  it("reads the data of secrets and configs", () => {
    const { contents } = loadOne(
      `services: {web: {image: a}}
secrets: {f: {file: ./data}, e: {environment: TOKEN}, x: {external: true}}
configs: {c: {content: "level=$LEVEL"}}`,
      { TOKEN: "t", LEVEL: "5" },
      { data: "bytes" },
    );
    assert.deepEqual(
      [...contents.secrets].map(([name, data]) => [name, data.toString()]),
      [
        ["f", "bytes"],
        ["e", "t"],
      ],
    );
    assert.equal(contents.configs.get("c")!.toString(), "level=5");
  });
});

describe("an invalid compose file", () => {
  const cases: [string, string, RegExp][] = [
    [
      "a key",
      service("prots: [80]"),
      /^a\.yaml:4:5: services\.web\.prots: unknown key; did you mean ports\?$/,
    ],
    ["a key at the top", "servics: {}", /a\.yaml:1:1: servics: unknown key; did you mean services\?/],
    [
      "a key below",
      service("deploy: {update_config: {paralelism: 1}}"),
      /4:30: services\.web\.deploy\.update_config\.paralelism: unknown key; did you mean parallelism\?/,
    ],
    ["a type", service("image: 5"), /not YAML: Map keys must be unique/],
    [
      "a number for a string",
      "services: {web: {image: 5}}",
      /1:25: services\.web\.image: must be a string, not 5; in quotes: "5"/,
    ],
    ["a list for a mapping", "services: [a]", /services: must be a mapping, not a list/],
    ["NaN replicas", service("deploy: {replicas: .nan}"), /replicas: must be a number/],
    [
      "negative replicas",
      service("deploy: {replicas: -1}"),
      /replicas: must be a whole number of at least 0, not -1/,
    ],
    ["half a replica", service("deploy: {replicas: 1.5}"), /must be a whole number/],
    ["a duration", service("stop_grace_period: soon"), /"soon" is not a duration/],
    ["an amount", service("deploy: {resources: {limits: {memory: lots}}}"), /"lots" is not a size in bytes/],
    ["cores", service("deploy: {resources: {limits: {cpus: -1}}}"), /"-1" is not a number of CPUs/],
    ["a mode", service("deploy: {mode: globl}"), /must be replicated or global .*did you mean global\?/],
    ["a port", service('ports: ["80:99999"]'), /ports\[0\]: "80:99999" is not a port/],
    ["ranges", service('ports: ["80-82:90-91"]'), /"80-82:90-91" is not a port; .*ranges of the same length/],
    ["a port twice", service('ports: ["80:1", "80:2"]'), /port 80\/tcp is published twice/],
    ["a volume", service("volumes: ['a:/b:c:d']"), /too many colons/],
    ["a volume's option", service("volumes: ['/a:/b:rx']"), /unknown option rx/],
    [
      "a volume that is not there",
      service("volumes: ['data:/b']"),
      /4:15: services\.web\.volumes\[0\]: undefined volume "data"/,
    ],
    [
      "a network that is not there",
      `${service("networks: [frnt]")}\nnetworks: {front: }`,
      /4:16: services\.web\.networks\.frnt: undefined network "frnt"; did you mean front\?/,
    ],
    ["a secret that is not there", service("secrets: [s]"), /undefined secret "s"/],
    ["no image", "services: {web: {user: app}}", /services\.web: needs an image, or build/],
    ["no services", "networks: {a: }", /at least one service is needed/],
    [
      "global replicas",
      service("deploy: {mode: global, replicas: 2}"),
      /can only be used with mode replicated/,
    ],
    [
      "test and disable",
      service("healthcheck: {test: a, disable: true}"),
      /test and disable cannot both be given/,
    ],
    [
      "a forbidden key",
      service("provider: {type: x}"),
      /provider: is not supported; a service of a stack needs an image/,
    ],
    [
      "a network of one machine",
      `${service("networks: [n]")}\nnetworks: {n: {driver: macvlan}}`,
      /driver: a macvlan network cannot span the cluster; leave/,
    ],
    ["no YAML", "services:\n  web: [", /a\.yaml:2:\d+: not YAML/],
    ["a tab", "services:\n\tweb: {image: a}", /^a\.yaml:2:1: tab in the indentation: use spaces/],
    ["not a mapping", "- a", /a\.yaml:1:1: a compose file must be a mapping/],
    ["nothing", "", /a compose file must be a mapping/],
    ["an alias without an anchor", "services: {web: *none}", /not YAML|anchor &none is not defined/],
    [
      "a variable",
      service("user: ${WHO:?name a user}"),
      /4:11: services\.web\.user: required variable WHO is missing a value: name a user/,
    ],
    ["a brace", service("user: ${WHO"), /a } is missing/],
    [
      "a secret's file",
      `${service("secrets: [s]")}\nsecrets: {s: {file: ./none}}`,
      /secrets\.s: cannot read \/stack\/none: no such file or directory/,
    ],
    [
      "a secret's variable",
      `${service("secrets: [s]")}\nsecrets: {s: {environment: NONE}}`,
      /the variable NONE is not set/,
    ],
    [
      "a secret of nothing",
      `${service("")}\nsecrets: {s: {}}`,
      /needs one of file, environment, content or external/,
    ],
    ["two sources", `${service("")}\nsecrets: {s: {file: a, content: b}}`, /only one of file and content/],
    [
      "external and file",
      `${service("")}\nsecrets: {s: {file: a, external: true}}`,
      /external and file cannot be combined/,
    ],
    [
      "an env_file",
      service("env_file: none.env"),
      /env_file: cannot read \/stack\/none\.env: no such file or directory/,
    ],
    ["a name", "services: {'a b': {image: a}}", /services\.a b: a name can contain only letters/],
    ["extends", service("extends: base"), /a\.yaml has no service base/],
    ["extends in a ring", "services: {a: {extends: b}, b: {extends: a}}", /a extends itself/],
  ];
  for (const [what, text, expected] of cases) {
    it(`reports the error's position: ${what}`, () => assert.match(loadError(text), expected));
  }

  it("reports all errors at once, sorted", () => {
    const lines = loadError(`services:\n  web:\n    image: 5\n    prots: []\n    tty: perhaps`).split("\n");
    assert.deepEqual(
      lines.map((line) => line.split(": ")[0]),
      ["a.yaml:3:12", "a.yaml:4:5", "a.yaml:5:10"],
    );
  });

  it("is limited: aliases of aliases, depth, size", () => {
    const bomb = ["a: &a [x,x,x,x,x,x,x,x,x,x]"];
    for (let i = 1; i < 12; i++) {
      const [name, before] = [String.fromCharCode(97 + i), String.fromCharCode(96 + i)];
      bomb.push(`${name}: &${name} [${`*${before},`.repeat(9)}*${before}]`);
    }
    assert.match(loadError(bomb.join("\n")), /more than 200000 values after its aliases are expanded/);
    assert.match(loadError("a: &a {b: *a}\nservices: {}"), /contains itself|not YAML/);
    assert.match(loadError(`services: ${"[".repeat(100)}${"]".repeat(100)}`), /nested deeper than 64 levels/);
    assert.match(loadError(`services: ${"[".repeat(20_000)}${"]".repeat(20_000)}`), /nested/);
    assert.match(loadError(`x-a: ${"a".repeat(5 << 20)}`), /larger than 4 MiB/);
  });

  it("reports data that is too large", () => {
    const text = `${service("")}\nsecrets: {s: {file: ./big}}`;
    assert.match(
      loadError(text, {}, { big: "x".repeat(512_001) }),
      /secrets\.s: the data has 512001 bytes: at most 512000/,
    );
  });
});

describe("the key expose", () => {
  it("gives the deployment its TCP ports", () => {
    const stack = loadOne(service('expose: [50051, 53/udp, 90-92/tcp, "0", x]'));
    const [web] = deployedServices(stackSpecs("s", stack), stack, ["web"], new Map(), new Values("s"));
    assert.deepEqual(web?.ExposedPorts, [50_051, 90, 91, 92]);
  });
});
