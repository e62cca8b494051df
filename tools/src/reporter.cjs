// Mocha's reporter `spec`, with the test's file in each failure: the stacks of errors from sockets and timers do not name it.
const { reporters } = require("mocha");

module.exports = class extends reporters.Spec {
  constructor(runner, options) {
    super(runner, options);
    runner.on("fail", ({ file }, error) => {
      if (file && !error.stack?.includes(file)) error.stack += `\n    in ${file}`;
    });
  }
};
