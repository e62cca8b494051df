import assert from "node:assert/strict";
import { type Cli, docker } from "../../src/clients/cli.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { setResolvConf, startDnsServer } from "../../src/lab/dns.ts";
import { useLab } from "../../src/lab/fixture.ts";

const RESOLV_CONF = "nameserver 127.0.0.53\noptions edns0 trust-ad\nsearch lan\n";

/** The addresses in the output of nslookup, without the server's. */
function addressesOf(output: string): string[] {
  return [...output.matchAll(/^Name:.*\nAddress: (\S+)/gm)].map(([, address]) => address!);
}

describe("names in containers", () => {
  const fixture = useLab({ nodes: 1, managers: 1, join: false });
  let cli: Cli;
  const lookUp = async (...command: string[]) => {
    // dnsmasq knows no IPv6 addresses, which nslookup reports as a failure
    const { stdout } = await cli.run([...command, "nslookup", "www.example.org"]);
    return addressesOf(stdout);
  };
  /** The addresses of a name, as a new container with these flags sees them. */
  const resolve = async (name: string, ...flags: string[]) =>
    addressesOf(
      // busybox tries only the search domains for names without a dot
      (await cli.run(["run", "--rm", "--dns-search", ".", ...flags, "busybox", "nslookup", name])).stdout,
    );

  before(async () => {
    const { lab } = fixture;
    // like a host with systemd-resolved
    startDnsServer(lab, "node1", "127.0.0.53", "203.0.113.53");
    startDnsServer(lab, "node1", "127.0.0.54", "203.0.113.54");
    setResolvConf(lab, "node1", RESOLV_CONF);
    cli = docker(lab);
    await loadTestImages(lab);
    await cli.ok("network", "create", "shop");
    await cli.ok(
      "run",
      "-d",
      "--name",
      "db",
      "--hostname",
      "store",
      "--network",
      "shop",
      "busybox",
      "sleep",
      "1000",
    );
  });
  afterEach(() => setResolvConf(fixture.lab, "node1", RESOLV_CONF));

  it("are also the container's host name, and all names with the network's", async () => {
    const address = await cli.ok("inspect", "-f", "{{.NetworkSettings.Networks.shop.IPAddress}}", "db");
    for (const name of ["db", "store", "db.shop", "store.shop", "DB.Shop"])
      assert.deepEqual(await resolve(name, "--network", "shop"), [address], name);
    assert.deepEqual(await resolve("db.shop"), [], "from another network");
  });

  it("of external hosts are resolved by the host's DNS servers, also on loopback, and after a change", async () => {
    for (const network of ["bridge", "shop"])
      assert.deepEqual(await resolve("www.example.org", "--network", network), ["203.0.113.53"], network);
    const search = await cli.ok("run", "--rm", "busybox", "cat", "/etc/resolv.conf");
    assert.match(search, /^nameserver 127\.0\.0\.11\nsearch lan\noptions edns0 trust-ad$/m);
    setResolvConf(fixture.lab, "node1", "nameserver 127.0.0.54\n");
    assert.deepEqual(await lookUp("exec", "db"), ["203.0.113.54"]);
  });

  it("of external hosts are resolved by the servers of --dns", async () => {
    const gateway = "{{(index .IPAM.Config 0).Gateway}}";
    const address = await cli.ok("network", "inspect", "-f", gateway, "shop");
    startDnsServer(fixture.lab, "node1", address, "203.0.113.1");
    assert.deepEqual(await resolve("www.example.org", "--network", "shop", "--dns", address), [
      "203.0.113.1",
    ]);
    await cli.ok(
      "run",
      "-d",
      "--name",
      "own",
      "--dns",
      "127.0.0.1",
      "--network",
      "shop",
      "busybox",
      "sleep",
      "1000",
    );
    const netns = `/proc/${await cli.ok("inspect", "-f", "{{.State.Pid}}", "own")}/ns/net`;
    startDnsServer(fixture.lab, "node1", "127.0.0.1", "203.0.113.2", netns);
    assert.deepEqual(await lookUp("exec", "own"), ["203.0.113.2"]);
  });
});
