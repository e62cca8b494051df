// For `mocha --require`: runs suites and tests last to first, so that a test fails if it needs an earlier one.
function reverse(suite) {
  suite.tests.reverse();
  suite.suites.reverse().forEach(reverse);
}

exports.mochaHooks = {
  beforeAll() {
    reverse(this.test.parent);
  },
};
