import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { program } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { NodeDockerd } from "../../src/servers/dockerd.ts";
import { DEADLINE_MS, until } from "../../src/wait.ts";

const image = "app:local";
const imageWith = (version: string): Promise<Buffer> =>
  busyboxImage(
    image,
    ["version", "installer", "demo/page"].map((name) => ({
      path: `www/${name}`,
      content: Buffer.from(version),
    })),
  );
const serving = (first = "true"): string[] => [
  "sh",
  "-c",
  `${first}; trap 'exit 0' TERM; busybox httpd -f -p 80 -h /www & wait`,
];
const server = { image, command: serving(), restart: "always" };
const yaml = (services: object, more: object = {}): string => JSON.stringify({ services, ...more });

/** Settings that Docker reports in another notation than the file has. */
const SETTINGS = {
  entrypoint: ["busybox", "env"],
  working_dir: "/www/",
  user: "0:0",
  hostname: "front",
  environment: { EMPTY: "", TEMPLATE: "{{ name }}" },
  labels: { team: "shop" },
  cap_add: ["net_admin"],
  cap_drop: ["MKNOD"],
  dns_search: ["shop.test"],
  extra_hosts: ["b.test:10.1.1.2", "a.test:10.1.1.1"],
  sysctls: { "net.core.somaxconn": "512" },
  ulimits: { nofile: { soft: 512, hard: 1024 } },
  stop_grace_period: "3s",
  stop_signal: "SIGTERM",
  logging: { driver: "json-file", options: { "max-size": "1m" } },
  deploy: {
    resources: { limits: { cpus: "0.5", memory: "64M", pids: 100 }, reservations: { memory: "16M" } },
  },
  healthcheck: { test: "true", interval: "2s" },
  secrets: ["token"],
  volumes: ["data:/data:ro", "/anonymous"],
  networks: { default: { aliases: ["www"] } },
};
const OBJECTS = { secrets: { token: { file: "./token" } }, volumes: { data: {} } };

describe("a project migrates as Docker runs it", function () {
  this.timeout(1_200_000);
  // the second node shows whether replicas start where their files are
  const fixture = useLab({ nodes: 2, managers: 1 });
  let dockerd: NodeDockerd;
  before(async () => {
    takeOffline(fixture.lab);
    dockerd = await new NodeDockerd(fixture.lab).start(await imageWith("1"));
  });
  afterEach(async () => {
    const ids = (await dockerd.ok("ps", "-aq")).match(/\w+/g);
    if (ids) await dockerd.ok("rm", "-f", ...ids);
  });

  /** The files are on the server and on a laptop. */
  function checkOut(name: string, files: Record<string, string>, onlyOnServer: Record<string, string> = {}) {
    const dir = join(fixture.lab.dir, "server", name);
    for (const [file, content] of Object.entries({ ...files, ...onlyOnServer })) {
      mkdirSync(dirname(join(dir, file)), { recursive: true });
      writeFileSync(join(dir, file), content);
    }
    const laptop = new Project(fixture.lab, name).write(files);
    const compose = (...args: string[]) => dockerd.ok("compose", "--project-directory", dir, ...args);
    const plan = async (...args: string[]): Promise<Record<"risks" | "blockers", string>> => {
      const { stdout, stderr } = await laptop.run(["plan", "up", "--from-docker", "--json", ...args]);
      assert.ok(stdout.includes("Risks"), stdout + stderr);
      const { Risks, Blockers } = JSON.parse(stdout);
      return { risks: Risks.join("\n"), blockers: Blockers.join("\n") };
    };
    return { dir, laptop, compose, plan };
  }

  it("with the files, env files and profiles that Compose was given", async () => {
    const web = { ...server, command: serving("echo $MODE > /www/mode"), ports: ["$ADDRESS:8010:80"] };
    const { dir, laptop, compose, plan } = checkOut(
      "flags",
      {
        "compose.yaml": yaml({ web }),
        "compose.prod.yaml": yaml({
          web: { environment: { TIER: "prod" } },
          extra: { ...server, profiles: ["extra"] },
        }),
        ".env": "MODE=sandbox\nADDRESS=0.0.0.0",
      },
      { "prod.env": "MODE=live\nADDRESS=127.0.0.1" },
    );
    await compose(
      `-f=${dir}/compose.yaml`,
      `-f=${dir}/compose.prod.yaml`,
      `--env-file=${dir}/prod.env`,
      "--profile=extra",
      "up",
      "-d",
    );
    assert.match(
      (await plan("-f", "compose.yaml", "--env-file", ".env")).risks,
      /flags_web differs from what Docker runs: ports \(127.0.0.1:8010:80\/tcp becomes 0.0.0.0:8010:80\/tcp\), command, environment.TIER$/m,
    );
    assert.match(
      await laptop.ok("up", "--from-docker"),
      /creel up -f compose.yaml -f compose.prod.yaml --env-file prod.env/,
    );
    assert.equal(await laptop.sh("web", "echo $(cat /www/mode) $TIER"), "live prod");
    assert.match(await laptop.ok("service", "ls"), /flags_extra .* 1\/1/);
    await assert.rejects(fetch(`http://${fixture.lab.node("node1").address}:8010/mode`));
    await laptop.ok("down", "--yes");
  });

  it("with each container's state, host name and files, and back [long]", async () => {
    const logged = { image, volumes: ["./runs:/runs"] };
    const { dir, laptop, compose } = checkOut("state", {
      "compose.yaml": yaml({
        seed: { ...logged, command: ["sh", "-c", "echo seed >> /runs/log"] },
        mailer: { ...logged, restart: "unless-stopped", command: serving("echo mailer >> /runs/log") },
        web: { ...server, depends_on: { seed: { condition: "service_completed_successfully" } } },
      }),
    });
    await compose("up", "-d", "--scale", "web=4");
    await dockerd.ok("stop", "state-mailer-1", "state-web-2");
    const runs = (): string[] => readFileSync(join(dir, "runs/log"), "utf8").trim().split("\n").sort();
    const inDocker = (script: string) =>
      Promise.all([1, 4, 3].map((n) => dockerd.ok("exec", `state-web-${n}`, "sh", "-c", script)));
    const inCreel = (script: string) =>
      Promise.all([1, 2, 3].map((n) => laptop.ok("exec", `state-web-${n}`, "sh", "-c", script)));
    const LOOK =
      "hostname; cat /records/*; busybox find /www /records | busybox sort | busybox xargs busybox stat -c '%n %u %a'";
    await inDocker(
      "mkdir /records; hostname > /records/old; chown 70 /records/old; rm -r /www/installer /www/demo; mkdir /www/demo",
    );
    const before = await inDocker(LOOK);

    assert.match(await laptop.ok("up", "--from-docker"), /copy the files that state-web-1 .*\/records\/old/);
    assert.deepEqual(await inCreel(LOOK), before);
    assert.match(await laptop.ok("service", "ls"), /state_web .* 3\/3/);
    assert.match(await laptop.ok("up", "--scale=web=3", "--scale=mailer=0"), /Nothing to change/);

    await inCreel("mv /records/old /records/new; echo more >> /records/new; rm /www/version");
    const after = await inCreel(LOOK);
    await laptop.ok("down", "--to-docker");
    assert.deepEqual(await inDocker(LOOK), after);
    assert.deepEqual((await dockerd.ok("ps", "--format={{.Names}}")).split("\n").sort(), [
      "state-web-1",
      "state-web-3",
      "state-web-4",
    ]);
    assert.deepEqual(runs(), ["mailer", "seed"]);
    const staged = readdirSync(join(fixture.lab.dir, "node1/data/backups/docker-layers"));
    assert.deepEqual(
      staged.filter((name) => name.startsWith("state_")),
      [],
    );
  });

  it("and a script that has finished on Creel does not run again in Docker [long]", async () => {
    const seed = { image, volumes: ["./runs:/runs"], command: ["sh", "-c", "echo seed >> /runs/log"] };
    const { dir, laptop, compose } = checkOut("seeded", { "compose.yaml": yaml({ seed, web: server }) });
    const runs = (): string => readFileSync(join(dir, "runs/log"), "utf8");
    await compose("up", "-d");
    await dockerd.ok("wait", "seeded-seed-1");
    await laptop.ok("up", "--from-docker");
    assert.equal(runs(), "seed\n");
    await laptop.ok("up");
    await until("it has run again", async () =>
      /Complete/.test(await laptop.ok("service", "ps", "seeded_seed")),
    );
    assert.match(await laptop.ok("down", "--to-docker", "--accept-risks"), /start web in Docker/);
    assert.equal(runs(), "seed\nseed\n");
  });

  it("and the plan names what differs, and nothing else [long]", async () => {
    const more = {
      tmpfs: ["/scratch"],
      shm_size: "32m",
      security_opt: ["no-new-privileges:true"],
      ports: ["0.0.0.0:8011:80/udp"],
      container_name: "front-1",
      group_add: ["70"],
      tty: true,
    };
    const idle = { image, command: "sleep 1000" };
    const { compose, plan } = checkOut("same", {
      token: "x",
      "compose.yaml": yaml(
        {
          web: { ...server, ...SETTINGS, ...more },
          beside: { ...idle, network_mode: "service:web", pid: "service:web", volumes_from: ["none"] },
          host: { ...idle, network_mode: "host", entrypoint: [], mem_limit: "32m", cpu_shares: 512 },
          none: {
            ...idle,
            network_mode: "none",
            read_only: true,
            volumes: ["data:/data"],
            restart: "on-failure:3",
          },
        },
        OBJECTS,
      ),
    });
    await compose("up", "-d", "--wait");
    assert.deepEqual(await plan(), { risks: "", blockers: "" });
    await dockerd.ok("network", "create", "by-hand");
    await dockerd.ok("network", "connect", "by-hand", "front-1");
    await dockerd.ok("update", "--cpus=1", "--restart=no", "front-1");
    assert.match(
      (await plan()).risks,
      /same_web differs from what Docker runs: deploy.resources.limits, networks, restart$/,
    );
  });

  it("and the plan finds no difference in an unchanged Swarm stack [long]", async () => {
    // the kernel may lack IPVS, which Swarm's virtual addresses need
    const web = {
      ...server,
      ...SETTINGS,
      environment: { SLOT: "{{.Task.Slot}}" },
      deploy: { ...SETTINGS.deploy, endpoint_mode: "dnsrr" },
    };
    const { dir, plan } = checkOut("swarm", {
      token: "x",
      "compose.yaml": yaml({ web }, { ...OBJECTS, version: "3.9" }),
    });
    const address = `${fixture.lab.node("node1").address}:2477`;
    await dockerd.ok(
      "swarm",
      "init",
      `--listen-addr=${address}`,
      `--advertise-addr=${address}`,
      "--data-path-port=4889",
      "--default-addr-pool=10.77.0.0/16",
      "--dispatcher-heartbeat=60s",
    );
    try {
      await dockerd.ok("stack", "deploy", "--resolve-image=never", "-c", join(dir, "compose.yaml"), "swarm");
      await until(
        "its task is healthy",
        async () => (await dockerd.ok("ps", "-qf", "health=healthy")) !== "",
        DEADLINE_MS,
        1_000,
      );
      assert.deepEqual(await plan(), { risks: "", blockers: "" });
    } finally {
      await dockerd.ok("swarm", "leave", "--force");
    }
  });

  it("unless it is unhealthy, and a mount of Docker's logs is a risk [long]", async () => {
    const logs = `${await dockerd.ok("info", "-f", "{{.DockerRootDir}}")}/containers`;
    const file = (healthcheck: object) => ({
      "compose.yaml": yaml({ web: { ...server, healthcheck, volumes: [`${logs}:/logs:ro`] } }),
    });
    const { laptop, compose, plan } = checkOut("sick", file({ test: "false", interval: "1s", retries: 1 }));
    await compose("up", "-d");
    const state = () =>
      dockerd.ok(
        "inspect",
        "-f",
        "{{.State.Health.Status}} {{.State.Status}} {{.State.StartedAt}}",
        "sick-web-1",
      );
    await until("Docker calls it unhealthy", async () => (await state()).startsWith("unhealthy"));
    const before = await state();
    assert.match(
      await laptop.fails("up", "--from-docker", "--accept-risks"),
      /nothing has changed.*sick-web-1 is unhealthy/s,
    );
    assert.equal(await state(), before);
    laptop.write(file({ disable: true }));
    const { risks, blockers } = await plan();
    assert.match(risks, /sick_web mounts \S+\/containers, which belongs to Docker/);
    assert.equal(blockers, "");
  });

  it("with its access to the host and to Docker's published ports [long]", async () => {
    const file = (host: string) => ({
      "compose.yaml": yaml({
        web: { ...server, extra_hosts: ["host.docker.internal:host-gateway", `bridge.test:${host}`] },
      }),
    });
    const { laptop, compose, plan } = checkOut("reach", file("host-gateway"));
    await compose("up", "-d");
    const [bridge = ""] = (
      await compose("exec", "web", "busybox", "grep", "bridge.test", "/etc/hosts")
    ).split(/\s/);
    await dockerd.ok("run", "-d", "-p", "8020:80", image, ...serving());
    for (const address of ["8021", `${bridge}:8022`])
      await dockerd.ok(
        "run",
        "-d",
        "--network=host",
        image,
        "busybox",
        "httpd",
        "-f",
        "-p",
        address,
        "-h",
        "/www",
      );
    const script = [
      "host.docker.internal:8020",
      `${fixture.lab.node("node1").address}:8020`,
      "host.docker.internal:8021",
      "bridge.test:8022",
    ]
      .map((address) => `busybox timeout 10 busybox wget -qO- http://${address}/version || echo ${address}`)
      .join(";");
    assert.equal(await compose("exec", "web", "sh", "-c", script), "1111");
    await until("the plan names the port", async () =>
      /no longer reach port 8022 of the host/.test((await plan()).risks),
    );
    await laptop.write(file(bridge)).ok("up", "--from-docker", "--accept-risks");
    assert.equal(await laptop.sh("web", script), "1111");
    await laptop.ok("down", "--yes");
  });

  it("and is an ordinary project afterwards [long]", async () => {
    const { dir, laptop, compose } = checkOut(
      "after",
      {
        "site.conf": "first",
        "compose.yaml": yaml({
          db: { ...server, volumes: ["./site.conf:/site.conf", "./uploads:/uploads"] },
        }),
      },
      { "uploads/photo": "photo" },
    );
    for (const args of [
      ["init", "-q"],
      ["add", "."],
    ])
      program("git", ["-C", laptop.dir, ...args]);
    await compose("up", "-d");
    await laptop.ok("up", "--from-docker");
    assert.match(await laptop.ok("up"), /Nothing to change/);

    const look = () => laptop.sh("db", "echo $(cat /site.conf) $(cat /uploads/photo) $(cat /www/version)");
    await laptop.write({ "site.conf": "second" }).ok("up");
    assert.equal(await look(), "second photo 1");
    await loadEverywhere(fixture.lab, [await imageWith("2")]);
    await laptop.ok("up");
    assert.equal(await look(), "second photo 2");
    await loadEverywhere(fixture.lab, [await imageWith("1")]);

    await dockerd.ok("run", "-d", "--name=resizer", "-v", `${dir}/uploads:/uploads`, image, "sleep", "1000");
    const isNamed = async () =>
      /second writer.*resizer.*uploads/s.test((await laptop.run(["status"])).stdout);
    await until("status names the container", isNamed, DEADLINE_MS, 3_000);

    await laptop.sh("db", "echo ' third' >> /site.conf");
    assert.doesNotMatch(await laptop.ok("down", "--to-docker", "--accept-risks"), /no mount for the data/);
    assert.equal(await compose("exec", "db", "cat", "/site.conf"), "second third");
  });
});
