import { render } from "preact";
import { signIn } from "./api.ts";
import { App } from "./app.tsx";
import { keepWatching } from "./cluster.ts";

await signIn();
void keepWatching();
render(<App />, document.body);
// the address of a new `creel dashboard` on the same port, pasted into this tab
addEventListener("hashchange", () => location.hash.startsWith("#token=") && location.reload());
