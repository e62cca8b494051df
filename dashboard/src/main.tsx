import { render } from "preact";
import { signIn } from "./api.ts";
import { App } from "./app.tsx";
import { keepWatching } from "./cluster.ts";

await signIn();
void keepWatching();
render(<App />, document.body);
// reloads when the URL of a new `creel dashboard` on the same port is pasted into this tab
addEventListener("hashchange", () => location.hash.startsWith("#token=") && location.reload());
