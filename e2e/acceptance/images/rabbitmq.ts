import { buildImage } from "../../../tools/src/image.ts";
import { distinct } from "../../src/database/programs.ts";
import { debianFiles, script, text } from "./debian.ts";

const ERLANG =
  "base asn1 crypto eldap ftp inets mnesia os-mon parsetools public-key runtime-tools snmp ssl syntax-tools tftp tools xmerl";

/** A stand-in for `rabbitmq:3-management`, from Debian. */
export function rabbitmqImage(): Promise<Buffer> {
  const user = { name: "rabbitmq", id: 999, home: "/var/lib/rabbitmq" };
  const packages = ["rabbitmq-server", ...ERLANG.split(" ").map((name) => `erlang-${name}`)];
  return buildImage({
    tag: "rabbitmq:3-management",
    files: distinct([
      ...debianFiles("bookworm", packages, [user]),
      text("etc/rabbitmq/enabled_plugins", "[rabbitmq_management].\n"),
      text("etc/rabbitmq/rabbitmq.conf", "loopback_users.guest = false\nlog.console = true\n"),
      script("usr/local/bin/docker-entrypoint.sh", 'chown -R rabbitmq "$HOME"\nexec gosu rabbitmq "$@"'),
      { path: "var/lib/rabbitmq/", owner: user.id },
      { path: "var/log/rabbitmq/", owner: user.id },
    ]),
    entrypoint: ["docker-entrypoint.sh"],
    cmd: ["/usr/lib/rabbitmq/bin/rabbitmq-server"],
    // one scheduler that never spins saves CPU time
    env: [
      `HOME=${user.home}`,
      "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none",
    ],
    volumes: [user.home],
    exposedPorts: ["5672/tcp", "15672/tcp"],
  });
}
