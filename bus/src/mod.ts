export { connectBus, describeError } from "./connection.ts";
export { type Message, split } from "./messages.ts";
export { shownServers } from "./options.ts";
export { type Received, readBus } from "./reader.ts";
export { ensureStream, type History, isDenied, isRejected, stores } from "./stream.ts";
export { matches, subjects, token, tokenName } from "./subjects.ts";
