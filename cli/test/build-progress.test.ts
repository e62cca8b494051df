import assert from "node:assert/strict";
import { BriefDisplay, PlainDisplay } from "../src/commands/build/progress.ts";

describe("the build output of creel up", () => {
  const ID = " ---> 0123456789ab";
  const CACHED = ["Step 1/4 : ARG A", "Step 2/4 : FROM a", ID, "Step 3/4 : RUN a", " ---> Using cache", ID];
  const END = ["Successfully built 0123456789ab", "Successfully tagged app:latest"];
  function shown(lines: string[], failed = false): string[] {
    const written: string[] = [];
    const display = new BriefDisplay(new PlainDisplay((text) => written.push(text.trimEnd())));
    for (const line of lines) display.message({ stream: `${line}\n` });
    display.end(failed);
    return written;
  }

  it("has only the warnings of a cached build", () => {
    assert.deepEqual(shown([...CACHED, ...END]), []);
    assert.deepEqual(shown([...CACHED.toSpliced(2, 0, "[Warning] x"), ...END]), ["[Warning] x"]);
  });

  it("has the steps that run, with all their output", () => {
    for (const step of [
      ["Step 4/4 : COPY . .", ID],
      ["Step 4/4 : RUN pip", " ---> Running in 1", "Successfully built wheel", ID],
    ])
      assert.deepEqual(shown([...CACHED, ...step, ...END]), step);
  });

  it("has a step that fails without output", () => {
    assert.deepEqual(shown([...CACHED, "Step 4/4 : FROM b"], true), ["Step 4/4 : FROM b"]);
  });
});
