// Replaces node:http in creeld's bundle. An ES import reads all of its exports, and `WebSocket` loads undici, which takes memory.
module.exports = process.getBuiltinModule("node:http");
