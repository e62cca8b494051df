import assert from "node:assert/strict";
import { parseMount } from "../src/options/mounts.ts";

describe("--mount", () => {
  it("takes a volume's driver, options and labels, also with commas in quotes", () => {
    const text =
      'src=v,dst=/v,volume-opt=type=nfs,volume-driver=local,"volume-opt=o=addr=a,rw",volume-label=x=1';
    assert.deepEqual(parseMount(text).VolumeOptions, {
      DriverConfig: { Name: "local", Options: { type: "nfs", o: "addr=a,rw" } },
      Labels: { x: "1" },
    });
  });

  it("takes bind-recursive and consistency", () => {
    const options = (more: string) =>
      parseMount(`type=bind,src=/a,dst=/a,ro,consistency=cached,${more}`).BindOptions;
    assert.deepEqual(options("bind-recursive=disabled,bind-propagation=slave"), {
      NonRecursive: true,
      Propagation: "slave",
    });
    assert.deepEqual(options("bind-recursive=writable"), { ReadOnlyNonRecursive: true });
    assert.deepEqual(options("bind-recursive=readonly"), {
      ReadOnlyForceRecursive: true,
      Propagation: "rprivate",
    });
    assert.throws(
      () => options("bind-recursive=yes"),
      /must be one of enabled, disabled, writable, readonly/,
    );
  });
});
