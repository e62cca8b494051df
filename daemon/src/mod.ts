export { type DaemonConfig, readConfig } from "./config/config.ts";
export { type Daemon, startDaemon } from "./daemon.ts";
