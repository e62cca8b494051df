// The seed of all random tests of a run is in CREEL_TEST_SEED. Draws and prints one if the variable is not set.
if (!process.env.CREEL_TEST_SEED) {
  process.env.CREEL_TEST_SEED = String(require("node:crypto").randomInt(1, 1e9));
  console.log(`CREEL_TEST_SEED=${process.env.CREEL_TEST_SEED}`);
}
