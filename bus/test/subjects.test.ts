import assert from "node:assert/strict";
import { seededRandom } from "@creel/shared";
import { subjects, token, tokenName } from "../src/subjects.ts";

describe("subjects", () => {
  it("have names as single tokens", () => {
    assert.equal(subjects.events("c1", "service", "update"), "creel.c1.events.service.update");
    assert.equal(subjects.taskLogs("c1", "web", "2"), "creel.c1.logs.web.2");
    assert.equal(subjects.containerLogs("c1", "n1", "my.db"), "creel.c1.container-logs.n1.my%2Edb");
    assert.equal(subjects.stats("c1", "n1"), "creel.c1.stats.n1");
    assert.equal(subjects.events(undefined, "node"), "creel.*.events.node.*");
    assert.equal(
      subjects.events("c", "container", "exec_create: ls"),
      "creel.c.events.container.exec_create",
    );
  });

  it("never give two names the same token, nor one with a dot, wildcard or space", () => {
    const seed = Number(process.env.CREEL_TEST_SEED);
    const random = seededRandom(seed);
    const alphabet = ["a", "A", "1", ".", "*", ">", " ", "%", "2", "E", "é", "😀", "\n", "$", "-", "_"];
    const pick = () => alphabet[Math.floor(random.next() * alphabet.length)]!;
    const names = new Map<string, string>();
    for (let n = 0; n < 5000; n++) {
      const length = n % 50 === 0 ? 150 + (n % 7) : n % 6;
      const name = Array.from({ length }, pick).join("");
      const encoded = token(name);
      assert.match(encoded, /^[A-Za-z0-9_%-]{1,200}$/, `seed ${seed}: ${JSON.stringify(name)}`);
      assert.equal(names.get(encoded) ?? name, name, `seed ${seed}`);
      names.set(encoded, name);
      if (!encoded.includes("%%")) assert.equal(tokenName(encoded), name, `seed ${seed}`);
    }
    assert.equal(tokenName("of%zzanother"), "of%zzanother");
  });
});
