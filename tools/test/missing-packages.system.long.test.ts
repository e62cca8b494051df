import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { root } from "../src/root.ts";
import { PROVIDERS } from "../src/testing/providers.ts";

/** Whatever the script installs or removes stays in its mount namespace. The checkout has no packages, and the machine no docker. */
const PRIVATE_MACHINE = `mount -t tmpfs tmpfs build
  for dir in /usr /etc /var/lib /var/log /var/cache/apt; do
    mkdir -p build/layers$dir/upper build/layers$dir/work
    mount -t overlay -o lowerdir=$dir,upperdir=build/layers$dir/upper,workdir=build/layers$dir/work overlay $dir
  done
  hide() { for name; do while path=$(which "$name"); do rm "$path"; done; done; }
  hide docker
  set +e`;
const NO_APT = "hide apt-get";
const NO_KEYRING = "rm /usr/share/keyrings/debian-archive-keyring.gpg";
/** A client of the user's. Setup only asks it for its version. */
const OWN_DOCKER = `printf '#!/bin/sh\\necho Docker version 28.0.0\\n' > /usr/local/bin/docker; chmod +x /usr/local/bin/docker`;
const LAB_TEST = "e2e/test/services/flags.test";
const UNIT_TEST = "tools/test/version.test";

const node = (line: string): string => `"${process.execPath}" ${line}`;
/** Prints the files that would run, and the reasons for the others. */
const PLAN = node(`--input-type=module -e '
  import { whyUnavailable } from "./tools/src/testing/availability.ts";
  import { withoutSkipped } from "./tools/src/testing/skips.ts";
  import { stagesFor } from "./tools/src/testing/stages.ts";
  const { stages, skipped } = withoutSkipped(stagesFor(process.argv.slice(1)), whyUnavailable);
  for (const { files } of stages) console.log("runs", ...files);
  for (const { name, reason } of skipped) console.log("skips", name, reason);'`);

function onPrivateMachine(...lines: string[]): string {
  const script = ["exec 2>&1", PRIVATE_MACHINE, ...lines].join("\n");
  return spawnSync("unshare", ["--mount", "sh", "-ec", script], { cwd: root, encoding: "utf8" }).stdout;
}

// These tests remove Debian's tools, so they need a Debian machine.
if (PROVIDERS["debian-archive"].isAvailable())
  describe("the tests on another system than Debian", () => {
    it("skip a stage without apt and run the others, unless --no-skip is given", () => {
      const words = `${LAB_TEST} ${UNIT_TEST}`;
      const output = onPrivateMachine(
        NO_APT,
        node(`tools/test-packages.ts ${words}`),
        `${node(`tools/test.ts ${words}`)}; echo "first: $?"`,
        `${node(`tools/test.ts --no-skip ${words}`)}; echo "second: $?"`,
      );
      assert.match(output, /^Skipped, because docker is missing \(this machine has no apt.*\n {2}e2e: /m);
      assert.match(output, /^[1-9]\d* passed, 0 failed, 1 skipped\nfirst: 0$/m);
      assert.match(output, /^[1-9]\d* passed, 1 failed\nsecond: 1$/m);
    });

    it("use no docker client that is too old, and the machine's own if Debian's is out of reach", () => {
      const words = `${LAB_TEST} e2e/test/routes/dns.test`;
      const output = onPrivateMachine(
        node(`tools/test-packages.ts ${words}; rm -r build/servers/docker build/debian/docker-cli`),
        NO_KEYRING,
        node(`tools/test-packages.ts ${words}`),
        `${PLAN} ${words}`,
        OWN_DOCKER,
        node(`tools/test-packages.ts ${words}`),
        `${PLAN} ${words}`,
      );
      assert.match(output, /^skips e2e: services.* docker is missing \(apt has no client of version/m);
      assert.match(output, /^runs e2e\/test\/services\/flags/m);
      assert.match(output, /^skips e2e\/test\/routes\/dns.test.ts .*lacks Debian's keyring/m);
    });

    it("get the other tools and servers if a package does not exist", () => {
      const output = onPrivateMachine(
        "hide zsh fish nats-server; dpkg --purge --force-all zsh fish",
        `printf 'Package: fish docker-registry\\nPin: version *\\nPin-Priority: -1\\n' > /etc/apt/preferences.d/missing`,
        node("tools/test-packages.ts sandbox.system 'cargo test: integration'"),
        "zsh --version; build/debian/usr/sbin/nats-server -v",
      );
      assert.deepEqual(output.match(/(?<=^Warning: cannot get )\w+/gm)?.sort(), ["fish", "registry"], output);
      assert.match(output, /^zsh \d.*\nnats-server: v/m);
    });
  });
