const DEPLOY = "use creel up, which deploys the Compose file";
const perContainer = (verb: string): string => `use creel ${verb} CONTAINER on the container's node`;

/** The commands of Docker Compose that `creel compose` does not run, with their equivalents. */
export const EQUIVALENTS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    attach: "use creel logs -f SERVICE, or creel exec -it SERVICE sh",
    bridge: DEPLOY,
    build: "use creel up --build to build and deploy, or creel build DIRECTORY for one image",
    commit: perContainer("commit"),
    create: DEPLOY,
    events: "use creel events --filter type=service, or creel stack history",
    export: "use creel cp SERVICE:/ - for a tar archive",
    images: "use creel stack services, or creel stack config --images",
    kill: "use creel kill --signal SIGNAL SERVICE, or creel restart SERVICE",
    pause: "use creel compose stop SERVICE, or creel route maintenance on HOST",
    port: "use creel stack services to list published ports, or creel port-forward SERVICE PORT",
    publish: "use creel push IMAGE for images; Compose files cannot be published",
    pull: "use creel up --pull always to pull and deploy",
    push: "use creel push IMAGE; deployments need no registry",
    rm: "use creel down SERVICE",
    top: "use creel top SERVICE",
    unpause: "use creel compose start SERVICE, or creel route maintenance off HOST",
    volumes: "use creel volume ls --cluster",
    wait: "use creel job run JOB, which waits for the job to exit",
    watch: "run creel up after each change",
  }),
);
