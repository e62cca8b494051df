import assert from "node:assert/strict";
import { classifyMount, classifyPath, isCommonPath, sharedData } from "@creel/shared/mount-kinds";
import { readMounts } from "@creel/shared/mounts";

const bind = (source: string, readOnly = false) => ({ type: "bind", source, readOnly });
const volume = (source: string, volumeOptions = {}) => ({ type: "volume", source, volumeOptions });
const BOUND = { type: "none", o: "bind", device: "/srv/x/" };

describe("a mount's class", () => {
  it("follows from a host path", () => {
    const rows: Record<string, string[]> = {
      system: ["/var/run/docker.sock", "/srv/app.socket", "/proc", "/sys/fs", "/dev/null", "/etc/localtime"],
      "system written": ["/dev/ttyUSB0", "/var/run/postgresql", "/run", "/var/lib/docker/volumes"],
      configuration: ["/etc/hosts", "/usr/share/zoneinfo/Europe/Rome"],
      "configuration written": ["/", "/etc", "/etc/letsencrypt", "/srv/../etc/pihole"],
      "cache written": ["/tmp", "/var/log", "/var/log/nginx"],
      "data written": [
        "/srv/x",
        "/tmp/x",
        "/home",
        "/run/media/usb",
        "/etcd",
        "/var/lib/docker/appdata",
        "/var/lib/docker/volumes/a/_data",
      ],
    };
    for (const [expected, paths] of Object.entries(rows))
      for (const path of paths) {
        const { kind, isWritten } = classifyMount(bind(path));
        assert.equal(kind + (isWritten ? " written" : ""), expected, path);
      }
    assert.equal(classifyMount(bind("/srv/x", true)).kind, "configuration");
  });

  it("has the engine's facts about a volume, rather than the spec's", () => {
    const placeOf = (driver: string, options = {}) => {
      const { storage, place } = classifyMount(volume("v"), { driver, options });
      return `${storage} ${place}`;
    };
    assert.equal(placeOf("local"), "volume v");
    assert.equal(placeOf("local", BOUND), "path /srv/x");
    assert.equal(placeOf("local", { type: "nfs", o: "addr=nas", device: ":/x" }), "driver v");
    assert.equal(placeOf("rexray"), "driver v");
  });

  it("shows shared data under any spelling", () => {
    const shares = (a: ReturnType<typeof bind | typeof volume>, b: typeof a) =>
      sharedData([a], [b]).length > 0;
    assert.ok(shares(bind("/srv/x/db"), bind("/srv/x/")));
    assert.ok(shares(volume("v", BOUND), bind("/srv/x/db")));
    assert.ok(shares(volume("v", BOUND), volume("v")));
    assert.ok(!shares(bind("/srv/x"), bind("/srv/xy")));
    assert.ok(!shares(bind("/srv/x"), bind("/srv/x", true)));
    assert.ok(!shares(bind("/etc/localtime"), bind("/etc/localtime")));
  });

  it("protects no path that earlier backups cover", () => {
    const system =
      /^\/(proc|sys|dev|run|var\/run|lib\/modules|var\/lib\/(docker|creel)|etc\/(localtime|timezone))(\/|$)|\.sock(et)?$|^\/(|bin|boot|etc|home|lib|lib64|root|sbin|tmp|usr|var|var\/(lib|log|tmp))$/;
    const parents = [
      "",
      "/etc",
      "/lib",
      "/usr",
      "/usr/share",
      "/var",
      "/var/lib",
      "/var/log",
      "/tmp",
      "/home",
    ];
    const names = ["x", "hosts", "zoneinfo", "log", "lib", "run", "running", "docker", "dockerd", "modules"];
    for (const path of parents.flatMap((parent) =>
      names.flatMap((name) => [`${parent}/${name}`, `${parent}/${name}/x`]),
    ))
      assert.equal(classifyPath(path).isProtected ?? false, system.test(path), path);
  });

  it("lets stacks share the node's sockets, but not each other's", () => {
    assert.deepEqual(
      ["/var/run/docker.sock", "/etc/ssl", "/srv/shop/db.sock", "/var/log/shop"].map(isCommonPath),
      [true, true, false, false],
    );
  });
});

describe("the table of mounted file systems", () => {
  it("names ZFS datasets and btrfs subvolumes", () => {
    const mounts = readMounts(
      [
        "61 29 0:52 / /tank/db rw,noatime shared:33 - zfs tank/db rw,xattr,noacl",
        "62 29 0:33 /@data /data rw,relatime shared:34 - btrfs /dev/sdb rw,subvolid=257,subvol=/@data",
        "63 29 8:33 / /mnt rw,relatime shared:35 - ext4 /dev/sdc1 rw",
      ].join("\n"),
    );
    assert.deepEqual(
      mounts.map(({ subvolume }) => subvolume),
      ["tank/db", "/@data", undefined],
    );
  });
});
