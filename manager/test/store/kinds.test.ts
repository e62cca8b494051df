import assert from "node:assert/strict";
import { FEATURE_LEVEL } from "@creel/shared/features";
import { Entry } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { Network } from "@creel/shared/gen/cluster/v1/objects.ts";
import { ABSENT, defineKind, write } from "@creel/shared/kind";
import { changesOf, encodeSnapshot, Store } from "../../src/state/store/mod.ts";

const APPLES = defineKind("apple", Network);
const PEARS = defineKind("pear", Network);
const object = (id: string, vni = 0) => Network.fromPartial({ id, vni });

describe("stored kinds", () => {
  let store: Store;
  beforeEach(() => {
    store = new Store();
  });
  const apply = (...writes: ObjectWrite[]) => {
    const index = store.view().index + 1;
    return store.apply(Entry.decode(Entry.encode({ time: index, actions: [write(writes)] }).finish()), index);
  };

  it("store their objects separately, with versions, change sets and immutable views", () => {
    apply(APPLES.put(object("a", 1)), PEARS.put(object("a", 2)));
    const before = store.view();
    const changes = apply(APPLES.put(object("a", 3), 1), PEARS.remove("a"));
    assert.deepEqual(store.view().of(APPLES).get("a")?.meta, { version: 2, createdAt: 1, updatedAt: 2 });
    assert.deepEqual(store.view().of(PEARS).list(), []);
    assert.deepEqual([before.of(APPLES).get("a")?.vni, before.of(PEARS).get("a")?.vni], [1, 2]);
    const numbers = changesOf(APPLES, changes).map(({ before, after }) => [before?.vni, after?.vni]);
    assert.deepEqual(numbers, [[1, 3]]);
  });

  it("apply an action's writes atomically", () => {
    apply(APPLES.put(object("a"), ABSENT));
    for (const version of [ABSENT, 7]) {
      const { refusals } = apply(PEARS.put(object("b")), APPLES.put(object("a", 9), version));
      assert.equal(refusals[0]?.code, "out_of_sequence");
    }
    assert.deepEqual([store.view().of(PEARS).size, store.view().of(APPLES).get("a")?.vni], [0, 0]);
  });

  it("retain no more memory than their own bytes", () => {
    const changes = apply(APPLES.put(object("a", 1)));
    const value = [...changes.objects.values()][0]?.after?.value ?? assert.fail();
    assert.equal(value.buffer.byteLength, value.length);
  });

  it("are in snapshots and forks", () => {
    apply(APPLES.put(object("a", 1)));
    const fork = store.fork();
    const restored = new Store();
    restored.restore(encodeSnapshot(store.view()));
    const expected = store.view().of(APPLES).list();
    apply(APPLES.remove("a"));
    for (const copy of [fork, restored]) assert.deepEqual(copy.view().of(APPLES).list(), expected);
  });
});

describe("an entry of a newer release", () => {
  const known = write([APPLES.put(object("a"))]);
  for (const [name, entry] of Object.entries({
    "with an unknown action": { time: 1, actions: [known, { kind: undefined }] },
    "with a higher feature level": { time: 1, actions: [known], featureLevel: FEATURE_LEVEL + 1 },
  })) {
    it(`${name} is not applied, not even in part`, () => {
      const store = new Store();
      assert.throws(() => store.apply(entry, 1), /entry 1 .* newer release .* upgrade this manager/);
      assert.deepEqual([store.view().index, store.view().of(APPLES).size], [0, 0]);
    });
  }
});
