import assert from "node:assert/strict";
import { Project } from "../src/clients/project.ts";
import { loadEverywhere, loadTestImages } from "../src/images/images.ts";
import { mailImage } from "../src/images/mail.ts";
import { useLab } from "../src/lab/fixture.ts";
import { eventually } from "../src/wait.ts";

/** Prints the server's response to a recipient in another domain. */
const RELAY = `const socket = require("net").connect(process.argv[2], process.argv[1]);
const lines = ["HELO visitor.test", "MAIL FROM:<a@visitor.test>", "RCPT TO:<b@elsewhere.test>"];
socket.on("data", (data) => lines.length ? socket.write(lines.shift() + "\\r\\n") : (console.log(String(data)), process.exit()));
setTimeout(() => process.exit(1), 20000);`;

const nginx = (server: string): string => `daemon off; events {} http { server { ${server} } }`;
const NGINX = "image: mail:1, command: nginx -c /nginx.conf, stop_signal: SIGKILL";
const on = (node: string): string => `deploy: {placement: {constraints: [node.hostname==${node}]}}`;

describe("Postfix and nginx, as Compose users run them", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });
  const exec = (node: string, ...argv: string[]): string => fixture.lab.exec(node, argv).stdout.trim();
  const get = (node: string, url: string): string => exec(node, "curl", "-gsm5", "-w", "%{http_code}", url);

  before(async () => {
    await loadTestImages(fixture.lab);
    await loadEverywhere(fixture.lab, [await mailImage()]);
    // addresses reserved for documentation, so neither private nor assigned to anyone
    for (const n of [1, 2])
      exec(
        `node${n}`,
        ...["sh", "-ec"],
        `echo 0 > /proc/sys/net/ipv6/conf/eth0/disable_ipv6; ip address add 2001:db8::${n}/64 dev eth0 nodad`,
      );
  });

  for (const hasIpv6 of [true, false])
    it(`do not take an IPv6 visitor for a neighbour, on a network ${hasIpv6 ? "with" : "without"} IPv6`, async () => {
      const mail = new Project(fixture.lab, `mail${hasIpv6 ? 6 : 4}`).write({
        "compose.yaml": `services:
  smtp: {image: "mail:1", ports: ["25:25", {published: 587, target: 25, mode: host}], ${on("node1")}}
  admin: {${NGINX}, ports: ["8080:80", "8081:81"], volumes: ["./nginx.conf:/nginx.conf:ro"], ${on("node2")}}
networks: {default: {enable_ipv6: ${hasIpv6}}}`,
        "nginx.conf": nginx(`listen 80; listen [::]:80; listen 81; add_header Seen $remote_addr always;
          allow 10.0.0.0/8; allow 172.16.0.0/12; allow 192.168.0.0/16; allow fc00::/7; deny all; root /etc; index services;`),
      });
      assert.match(await mail.ok("up"), /Published ports: .*\b25\/tcp on IPv4 and IPv6 \(mail._smtp\)/);
      const relay = (node: string, host: string, port: number): string =>
        exec(node, process.execPath, "-e", RELAY, host, String(port));
      for (const port of [25, 587]) {
        assert.match(relay("node1", "::1", port), /^250 /, "the node itself is trusted");
        assert.match(relay("node2", "2001:db8::1", port), /^554 .*Relay access denied/);
      }
      assert.match(relay("node1", "2001:db8::2", 25), /^554 /);
      const rejected = hasIpv6 ? /RCPT from unknown\[2001:db8::2\]/ : /RCPT from unknown\[240\./;
      await eventually("Postfix logs the visitor", async () =>
        assert.match(await mail.ok("stack", "logs", "smtp"), rejected),
      );

      assert.match(get("node1", "http://[::1]:8080/"), /200$/);
      for (const port of [8080, 8081]) {
        const seen = hasIpv6 && port === 8080 ? /^Seen: 2001:db8::2$/m : /^Seen: 240\./m;
        const headers = exec("node2", "curl", "-gsIm5", `http://[2001:db8::1]:${port}/`);
        assert.match(headers, /^HTTP\/1.1 403/);
        assert.match(headers, seen);
      }
      await mail.ok("down");
    });

  it("nginx finds a backend by its host name or its replica's name after a crash and an update", async () => {
    const compose = (node: string, ports = ""): string => `services:
  web: {image: whoami, hostname: app, environment: {NODE: ${node}}, ports: [${ports}], ${on(node)}}
  proxy: {${NGINX}, ports: ["8082:80"], volumes: ["./nginx.conf:/nginx.conf:ro"], depends_on: [web], ${on("node1")}}`;
    const shop = new Project(fixture.lab, "shop").write({
      "compose.yaml": compose("node2"),
      "nginx.conf": nginx(
        "listen 80; location /a/ { proxy_pass http://app:8080/env/; } location /b/ { proxy_pass http://shop-web-1:8080/env/; }",
      ),
    });
    const serves = (node: string): Promise<void> =>
      eventually("nginx reaches the backend", async () => {
        for (const path of ["a", "b"])
          assert.match(get("node1", `http://127.0.0.1:8082/${path}/NODE`), new RegExp(`^${node}\\s*200$`));
      });
    const tasksOf = (service: string): Promise<string> => shop.ok("service", "ps", "-q", `shop_${service}`);
    assert.doesNotMatch(await shop.ok("up"), /WARNING/);
    await serves("node2");
    const [proxy, web] = [await tasksOf("proxy"), await tasksOf("web")];

    const rest = fixture.lab.rest("node2");
    const [{ Id }] = await rest.get<[{ Id: string }]>("/containers/json");
    await rest.post(`/containers/${Id}/kill`);
    await eventually("it is restarted", async () => assert.notEqual(await tasksOf("web"), web));
    await serves("node2");
    for (const node of ["node1", "node2"]) {
      await shop.write({ "compose.yaml": compose(node) }).ok("up");
      await serves(node);
    }
    await shop.ok("service", "update", "--force", "--update-monitor=1ms", "shop_web");
    await serves("node2");
    assert.equal(await tasksOf("proxy"), proxy);

    // A published port would make start-first the default, which changes the address.
    const published = compose("node2", "8083:8080");
    assert.doesNotMatch(await shop.write({ "compose.yaml": published }).ok("up"), /whose address changes/);
    await serves("node2");
    const startFirst = published.replace("deploy: {", "deploy: {update_config: {order: start-first}, ");
    const plan = await shop.write({ "compose.yaml": startFirst }).ok("up", "--dry-run");
    assert.match(
      plan,
      /service proxy calls app, whose address changes with each update of web.*call web instead/,
    );
    await shop.ok("down");
  });

  it("`up` says what ipv4_address is, and interface_name leaves eth0 to the default route", async () => {
    const lan = new Project(fixture.lab, "lan").write({
      "compose.yaml": `services:
  box:
    image: busybox
    command: nc -ll -p 80 -e true
    stop_signal: SIGKILL
    ports: [{published: 8084, target: 80, mode: host}]
    networks: {default: {ipv4_address: 10.77.0.9, interface_name: lan0}}
networks: {default: {ipam: {config: [{subnet: 10.77.0.0/24}]}}}`,
    });
    assert.match(await lan.ok("up"), /service box: 10\.77\.0\.9 is its virtual IP.*cannot bind/);
    assert.doesNotMatch(await lan.ok("up"), /virtual IP/);
    assert.match(await lan.sh("box", "ip route"), /^default via \S+ dev eth0/m);
  });
});
