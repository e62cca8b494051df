import { render } from "preact";
import { signIn } from "./api.ts";
import { App } from "./app.tsx";
import { watchCluster } from "./cluster.ts";

await signIn();
void watchCluster();
render(<App />, document.body);
// reloads when the URL of a new `creel dashboard` on the same port is pasted into this tab
addEventListener("hashchange", () => location.hash.startsWith("#token=") && location.reload());
